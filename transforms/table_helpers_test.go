package transforms_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// quotes returns prices for one stock, one second apart.
func quotes(p *model.Pipeline) model.PCollection[model.KV[string, int]] {
	at := model.Timestamp(0)
	inOrder := transforms.WithTimestamps(transforms.Create(p, 31, 33, 18), func(int) model.Timestamp { at += second; return at })
	return transforms.KeyBy(inOrder, func(int) string { return "mill" })
}

// printUpdate prints a table element prefixed with "+", or with "-" if it is a retraction.
func printUpdate(_ context.Context, e model.Element[model.KV[string, int]]) error {
	sign := "+"
	if e.Pane.Retraction {
		sign = "-"
	}
	_, err := fmt.Println(sign, e.Value)
	return err
}

// runExample runs p with a parallelism of 1, so that the output order is deterministic.
func runExample(p *model.Pipeline) {
	if _, err := (direct.Runner{Parallelism: 1}).Run(context.Background(), p); err != nil {
		fmt.Println(err)
	}
}

// peopleAndPlaces returns a new script with two tables whose rows can be deleted.
func peopleAndPlaces(p *model.Pipeline) (s *streamtest.Script, people, places *streamtest.Stream[upsert], l, r orders) {
	s = streamtest.NewScript(p)
	people, places = streamtest.Input[upsert](s, "people"), streamtest.Input[upsert](s, "places")
	return s, people, places, transforms.UpsertTable(people.Collection(), time.Hour), transforms.UpsertTable(places.Collection(), time.Hour)
}
