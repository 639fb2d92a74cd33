package blocks_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// jobVersion returns a version of a job whose state cell has type S.
func jobVersion[S any](t *testing.T, change func(*S)) *blocks.Job {
	t.Helper()
	var p model.Pipeline
	cell := state.NewValue[S]("cell")
	transforms.DoKeyed(transforms.Create(&p, model.KVOf("ann", 1)), []state.Cell{cell}, func(_ context.Context, e *transforms.Keyed[string, int], _ transforms.Output[int]) error {
		s := cell.Get(e)
		change(&s)
		cell.Set(e, s)
		return nil
	}, model.Name("visits"))
	j, err := blocks.NewJob(&p, 1)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// runJobVersion runs one element through that version, and returns the extended log.
func runJobVersion[S any](t *testing.T, log []byte, change func(*S)) []byte {
	t.Helper()
	j := jobVersion(t, change)
	task, err := j.Open(t.Context(), 1, 0, log)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range read(t, j) {
		if err := task.ProcessBlock(b.Data); err != nil {
			t.Fatal(err)
		}
	}
	result, err := task.FinishBundle()
	if err := errors.Join(err, task.Close()); err != nil {
		t.Fatal(err)
	}
	return slices.Concat(log, result.Log)
}

func TestASavepointKeepsTheValuesOfRenamedFields(t *testing.T) {
	type before struct{ A, B int }
	type swapped struct {
		A int `millrace:"was=B"`
		B int `millrace:"was=A"`
	}
	var seen []swapped
	log := runJobVersion(t, nil, func(s *before) { *s = before{10, 20} })
	for range 2 {
		log = runJobVersion(t, log, func(s *swapped) { seen = append(seen, *s); s.A++ })
	}
	if want := []swapped{{20, 10}, {21, 10}}; !slices.Equal(seen, want) {
		t.Errorf("got %v, want %v", seen, want)
	}
}

func TestASavepointIsRefusedIfAFieldIsRenamedWithoutATag(t *testing.T) {
	type before struct{ Count, Total int }
	type after struct{ Count, Sum int }
	log := runJobVersion(t, nil, func(s *before) { s.Total = 10 })
	j := jobVersion(t, func(*after) {})
	if _, err := j.Open(t.Context(), 1, 0, log); err == nil || !strings.Contains(err.Error(), "was=Total") {
		t.Fatalf("got the error %v", err)
	}

	j.AllowDropped = true
	task, err := j.Open(t.Context(), 1, 0, log)
	if err != nil {
		t.Fatal(err)
	}
	if err := task.Close(); err != nil {
		t.Fatal(err)
	}
}
