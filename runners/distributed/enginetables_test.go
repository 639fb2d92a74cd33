package distributed_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
)

// versionsOfARow returns a table whose only row has the given values, one after the other.
func versionsOfARow(p *model.Pipeline, values ...int) model.PCollection[model.KV[string, int]] {
	var positions []int
	for i := range values {
		positions = append(positions, i)
	}
	timed := transforms.WithTimestamps(transforms.CreateList(p, positions), func(i int) model.Timestamp { return model.Timestamp(i) })
	return transforms.Table(transforms.Map(timed, func(i int) model.KV[string, int] { return model.KVOf("row", values[i]) }))
}

// netSum returns the sum of the current values of a table.
func netSum(rows model.PCollection[int]) *atomic.Int64 {
	sum := new(atomic.Int64)
	transforms.ForEach(transforms.Changes(rows), func(c transforms.Change[int]) { sum.Add(int64(c.New - c.Old)) })
	return sum
}

// hundredDividedBy withholds the rows for which it fails, as SQL does.
func hundredDividedBy(rows model.PCollection[model.KV[string, int]]) model.PCollection[int] {
	quotients := transforms.FilterMap(rows, func(row *model.KV[string, int], out *int) bool {
		if row.Value == 0 {
			panic(usercode.Failure{Err: errors.New("division by zero")})
		}
		*out = 100 / row.Value
		return true
	})
	plan.Annotate(quotients.Collection().Producer, plan.WithholdsFailures{})
	return quotients
}

func TestARowFailsTheJobOnlyIfItIsNotCorrected(t *testing.T) {
	var corrected model.Pipeline
	sum := netSum(hundredDividedBy(versionsOfARow(&corrected, 0, 4)))
	run(t, &corrected)
	if sum.Load() != 25 {
		t.Errorf("the result is %d, want 25", sum.Load())
	}

	var uncorrected model.Pipeline
	netSum(hundredDividedBy(versionsOfARow(&uncorrected, 4, 0)))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	_, err := distributed.Runner{Endpoint: endpoint(t), KeyGroups: 3}.Run(ctx, &uncorrected)
	if err == nil || !strings.Contains(err.Error(), "division by zero; the input has ended") {
		t.Errorf("the job ended with %v", err)
	}
}

// The table passes two more shuffles than the partners, so its changes usually find all of them, and are sent in parts.
func TestARowWithManyPartnersChanges(t *testing.T) {
	const partners = 40_000
	var p model.Pipeline
	ones := make([]model.KV[string, int], partners)
	for i := range ones {
		ones[i] = model.KVOf("row", 1)
	}
	table := transforms.Reshuffle(versionsOfARow(&p, 2, 3))
	asTable := table.Collection().Windowing.Strategy
	products := transforms.Join(transforms.Window(transforms.CreateList(&p, ones), asTable), table, func(_ string, a, b int) int { return a * b })
	sum := netSum(transforms.CombineGlobally(products, transforms.Sum))
	run(t, &p)
	if sum.Load() != 3*partners {
		t.Errorf("the sum is %d, want %d", sum.Load(), 3*partners)
	}
}
