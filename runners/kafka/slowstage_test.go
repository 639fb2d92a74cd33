package kafka_test

import (
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestASlowStageAfterAShuffleCommitsAndStops(t *testing.T) {
	w := newKafkaTestEnv(t)
	var want []string
	for i := range 4000 {
		want = append(want, strconv.Itoa(i))
	}
	var fast atomic.Bool
	defer fast.Store(true)
	var calls atomic.Int64
	w.build = func(p *model.Pipeline) {
		w.write(transforms.Map(transforms.Reshuffle(transforms.CreateList(p, want)), func(s string) string {
			if calls.Add(1); !fast.Load() {
				time.Sleep(400 * time.Millisecond)
			}
			return s
		}))
	}
	m := w.start(nil)
	w.until("results are committed", func() bool { return len(w.ledger.lines()) > 0 })
	m.stop()
	fast.Store(true)
	_, err := w.start(nil).wait()
	w.must(err)
	sorted := slices.Sorted(slices.Values(want))
	if !slices.Equal(w.ledger.lines(), sorted) || !slices.Equal(w.results(), sorted) || calls.Load() != int64(len(want)) {
		t.Errorf("%d elements gave %d calls, %d lines and %d records", len(want), calls.Load(), len(w.ledger.lines()), len(w.results()))
	}
}
