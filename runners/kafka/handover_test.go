package kafka_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// This file tests that a key's pending work continues on another worker. The kill test covers windows, joins and
// tables.

// timerResettingDoFn is a DoFn that keeps resetting each key's timer until ring is set.
type timerResettingDoFn struct {
	timer   state.ProcessingTimer
	ring    *atomic.Bool
	snoozes *atomic.Int64
}

func (d timerResettingDoFn) Cells() []state.Cell { return []state.Cell{d.timer} }

func (d timerResettingDoFn) Process(_ context.Context, e *transforms.Keyed[int64, int64], _ transforms.Output[string]) error {
	d.timer.SetAfter(e, 0)
	return nil
}

func (d timerResettingDoFn) OnTimer(_ context.Context, f *transforms.Firing[int64], out transforms.Output[string]) error {
	if d.ring.Load() {
		out.Emit(fmt.Sprint(f.Key))
		return nil
	}
	d.snoozes.Add(1)
	d.timer.SetAfter(f, 10*time.Millisecond)
	return nil
}

func (timerResettingDoFn) OnWindowExpiration(context.Context, *transforms.Firing[int64], transforms.Output[string]) error {
	return nil
}

func TestTimersInProcessingTimeFireOnceInTheNextMember(t *testing.T) {
	w := newKafkaTestEnv(t)
	d := timerResettingDoFn{state.NewProcessingTimer("timer"), new(atomic.Bool), new(atomic.Int64)}
	w.build = func(p *model.Pipeline) {
		transforms.Write(transforms.ParDoKeyed(transforms.KeyBy(transforms.Read(p, w.feed), func(n int64) int64 { return n }), d), w.ledger)
	}
	w.feed.release(2)
	a := w.start(nil)
	w.until("timers fire", func() bool { return d.snoozes.Load() > 50 })
	a.stop()
	d.ring.Store(true)
	b := w.start(nil)
	want := []string{"0", "1", "2", "3", "4", "5", "6", "7"}
	w.until("all keys ring", func() bool { return len(w.ledger.lines()) >= len(want) })
	if b.stop(); !slices.Equal(w.ledger.lines(), want) {
		t.Errorf("these timers produced output: %v", w.ledger.lines())
	}
}

// sequences matches, for each key, a number from the first ten seconds followed by a number at least a minute later.
func sequences(p *model.Pipeline, f *feed) model.PCollection[string] {
	type match = transforms.Match[int64]
	keyed := transforms.KeyBy(transforms.Read(p, f), func(n int64) int64 { return n % 28 }) // each key has one split, so there are no ties
	pattern := transforms.Pattern[int64]{Within: 10 * time.Minute, Overlapping: true, Steps: []transforms.Step[int64]{
		{Name: "early", Where: func(n int64, _ match) bool { return n < 100*splits }},
		{Name: "late", Where: func(n int64, sofar match) bool { return n >= sofar.Last("early")+600*splits }},
	}}
	return transforms.MatchPattern(keyed, pattern, func(_ int64, m match) string { return fmt.Sprint(m.Last("early"), " ", m.Last("late")) })
}

func TestMatchesThatHaveBegunContinueInOtherMembers(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.feed.each = 800
	w.runs(sequences)
	a := w.start(nil)
	w.reads(620)
	b := w.start(nil)
	b.has(groups / 2)
	w.reads(650)
	a.stop()
	w.finishAs(sequences, b)
}

// The worker is stopped just as more input arrives.
func TestNothingIsProcessedTwiceAfterAStop(t *testing.T) {
	const each = 500
	const total = (splits-1)*each + 10 // the last split has ten numbers
	w := newKafkaTestEnv(t)
	var calls, effects atomic.Int64
	w.build = func(p *model.Pipeline) {
		called := transforms.Async(transforms.Read(p, w.feed), transforms.Calls{AtOnce: 8}, func(_ context.Context, n int64) (int64, error) {
			calls.Add(1)
			return n, nil
		})
		shuffled := transforms.Reshuffle(called)
		transforms.ForEach(shuffled, func(int64) { effects.Add(1) })
		transforms.Write(transforms.Map(shuffled, func(n int64) string { return fmt.Sprint(n) }), w.ledger)
	}
	w.feed.release(each / 2)
	a := w.start(nil)
	w.until("the first elements arrive", func() bool { return effects.Load() > 0 })
	w.feed.release(each)
	a.stop()
	b := w.start(nil)
	w.until("all elements are committed", func() bool { return len(w.ledger.lines()) >= total })
	if b.stop(); calls.Load() != total || effects.Load() != total {
		t.Errorf("%d calls and %d side effects for %d elements", calls.Load(), effects.Load(), total)
	}
}
