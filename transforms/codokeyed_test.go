package transforms_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A callJournal emits the calls of a key in their order, when its window expires. Each left element sets a timer for two
// seconds later. It fails on a negative number and panics on the word "panic".
type callJournal struct {
	calls state.Bag[string]
	timer state.EventTimer
}

func newCallJournal() callJournal {
	return callJournal{state.NewBag[string]("calls"), state.NewEventTimer("timer")}
}

func (j callJournal) Cells() []state.Cell { return []state.Cell{j.calls, j.timer} }

func (j callJournal) ProcessLeft(_ context.Context, e *transforms.Keyed[string, int], _ transforms.Output[string]) error {
	if e.Value < 0 {
		return errors.New("negative number")
	}
	j.calls.Add(e, fmt.Sprint(e.Value))
	j.timer.Set(e, e.Timestamp.Add(2*time.Second))
	return nil
}

func (j callJournal) ProcessRight(_ context.Context, e *transforms.Keyed[string, string], _ transforms.Output[string]) error {
	if e.Value == "panic" {
		panic("unknown word")
	}
	j.calls.Add(e, e.Value)
	return nil
}

func (j callJournal) OnTimer(_ context.Context, f *transforms.Firing[string], _ transforms.Output[string]) error {
	j.calls.Add(f, "timer")
	return nil
}

func (j callJournal) OnWindowExpiration(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	out.Emit(f.Key + ": " + strings.Join(slices.Collect(j.calls.All(f)), " "))
	return nil
}

// A twoInputScript has a left input of numbers and a right input of words.
type twoInputScript struct {
	model.Pipeline
	*streamtest.Script
	numbers *streamtest.Stream[model.KV[string, int]]
	words   *streamtest.Stream[model.KV[string, string]]
}

func newTwoInputScript() *twoInputScript {
	s := &twoInputScript{}
	s.Script = streamtest.NewScript(&s.Pipeline)
	s.numbers = streamtest.Input[model.KV[string, int]](s.Script, "numbers")
	s.words = streamtest.Input[model.KV[string, string]](s.Script, "words")
	return s
}

func (s *twoInputScript) journalInTimeOrder() model.PCollection[string] {
	return transforms.CoParDoKeyed(transforms.OrderByTime(s.numbers.Collection(), nil), transforms.OrderByTime(s.words.Collection(), nil), newCallJournal())
}

func afterSeconds(n int) model.Timestamp { return streamtest.At(time.Duration(n) * time.Second) }

func TestCoParDoKeyedSharesStateAndTimersBetweenItsInputs(t *testing.T) {
	s := newTwoInputScript()
	s.words.Add(afterSeconds(9), model.KVOf("a", "early"), model.KVOf("b", "alone"))
	s.numbers.Add(afterSeconds(1), model.KVOf("a", 1))
	s.numbers.Watermark(afterSeconds(5))
	s.words.Add(afterSeconds(4), model.KVOf("a", "before"))
	s.words.Watermark(afterSeconds(5)) // only now have both watermarks passed the timer
	s.words.Add(afterSeconds(6), model.KVOf("a", "after"))
	s.End()

	journal := transforms.CoParDoKeyed(s.numbers.Collection(), s.words.Collection(), newCallJournal())
	streamtest.Collect(t, journal).Want(t, "a: early 1 before timer after", "b: alone")
}

func TestCoParDoKeyedMergesOrderedInputsLikeASort(t *testing.T) {
	type arrival struct{ second, input, number int }
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := newTwoInputScript()
		var arrivals []arrival
		var watermarks [2]int
		for number := range 25 {
			input := random.IntN(2)
			watermarks[input] += random.IntN(2)
			a := arrival{watermarks[input] + random.IntN(4), input, number}
			arrivals = append(arrivals, a)
			if input == 0 {
				s.numbers.Watermark(afterSeconds(watermarks[0])).Add(afterSeconds(a.second), model.KVOf("k", number))
			} else {
				s.words.Watermark(afterSeconds(watermarks[1])).Add(afterSeconds(a.second), model.KVOf("k", fmt.Sprint("w", number)))
			}
		}
		s.End()

		slices.SortStableFunc(arrivals, func(a, b arrival) int { return cmp.Or(a.second-b.second, a.input-b.input) })
		want := "k:"
		timer := 0
		for _, a := range arrivals {
			if timer > 0 && timer <= a.second {
				want += " timer"
				timer = 0
			}
			if a.input == 0 {
				want += fmt.Sprint(" ", a.number)
				timer = a.second + 2
			} else {
				want += fmt.Sprint(" w", a.number)
			}
		}
		if timer > 0 {
			want += " timer"
		}

		streamtest.Collect(t, s.journalInTimeOrder()).Want(t, want)
	}
}

func TestCoParDoKeyedCollectsTheLateElementsOfEachInput(t *testing.T) {
	for _, isOrdered := range []bool{false, true} {
		s := newTwoInputScript()
		s.numbers.Add(afterSeconds(1), model.KVOf("a", 1))
		s.Watermark(afterSeconds(70))
		s.numbers.Add(afterSeconds(2), model.KVOf("a", 2))
		s.words.Add(afterSeconds(3), model.KVOf("a", "late"))
		s.End()

		numbers := s.numbers.Collection()
		words := s.words.Collection()
		if isOrdered {
			numbers = transforms.OrderByTime(numbers, nil)
			words = transforms.OrderByTime(words, nil)
		}
		minutes := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}
		var lateNumbers model.LateData[model.KV[string, int]]
		var lateWords model.LateData[model.KV[string, string]]
		journal := transforms.CoParDoKeyed(transforms.Window(numbers, minutes), transforms.Window(words, minutes), newCallJournal(), lateWords.To(), lateNumbers.To())
		droppedNumbers := streamtest.CaptureDropped(lateNumbers.Collection())
		droppedWords := streamtest.CaptureDropped(lateWords.Collection())

		streamtest.Collect(t, journal).Want(t, "a: 1 timer")
		droppedNumbers.WantDropped(t, streamtest.Expired(streamtest.Between(0, time.Minute), model.KVOf("a", 2)))
		droppedWords.WantDropped(t, streamtest.Expired(streamtest.Between(0, time.Minute), model.KVOf("a", "late")))
	}
}

func TestErrorsOfCoParDoKeyedShowTheUsersElement(t *testing.T) {
	wantFailure := func(s *twoInputScript, cause, element string) {
		t.Helper()
		s.End()
		s.journalInTimeOrder()
		got := streamtest.WantErrorAs[*model.UserError](t, &s.Pipeline)
		if got.Transform != "CoParDoKeyed" || got.Key != "a" || got.Element != element || got.Err.Error() != cause {
			t.Errorf("got %v, want %q for the element %q", got, cause, element)
		}
	}

	s := newTwoInputScript()
	s.numbers.Add(afterSeconds(1), model.KVOf("a", -1))
	wantFailure(s, "negative number", "a: -1")

	s = newTwoInputScript()
	s.words.Add(afterSeconds(1), model.KVOf("a", "panic"))
	wantFailure(s, "unknown word", "a: panic")
}

// A taskBalance adds its left elements to a key's balance and subtracts the right ones. Each task has an instance, which adds the
// number of its calls to the total when it is closed.
type taskBalance struct {
	balance state.Value[int]
	calls   int
	total   *int
}

func (b *taskBalance) Cells() []state.Cell { return []state.Cell{b.balance} }

func (b *taskBalance) Instance() transforms.KeyedCoDoFn[int, int, int, int] {
	return &taskBalance{balance: b.balance, total: b.total}
}

func (b *taskBalance) ProcessLeft(_ context.Context, e *transforms.Keyed[int, int], out transforms.Output[int]) error {
	b.calls++
	b.balance.Set(e, b.balance.Get(e)+e.Value)
	out.Emit(b.balance.Get(e))
	return nil
}

func (b *taskBalance) ProcessRight(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
	b.calls++
	b.balance.Set(e, b.balance.Get(e)-e.Value)
	return nil
}

func (b *taskBalance) Close() error {
	*b.total += b.calls
	return nil
}

func TestCoParDoKeyedDoesNotAllocatePerElement(t *testing.T) {
	for _, isOrdered := range []bool{false, true} {
		allocations := func(n int) float64 {
			var p model.Pipeline
			values := make([]model.KV[int, int], n)
			for i := range values {
				values[i] = model.KVOf(i%20, 1000+i)
			}
			in := transforms.WithTimestamps(transforms.Create(&p, values...), func(kv model.KV[int, int]) model.Timestamp { return model.Timestamp(kv.Value) })
			if isOrdered {
				in = transforms.OrderByTime(in, nil)
			}
			fn := &taskBalance{balance: state.NewValue[int]("balance"), total: new(int)}
			transforms.CoParDoKeyed(in, in, fn)

			return testing.AllocsPerRun(1, func() {
				*fn.total = 0
				_, err := direct.Runner{Parallelism: 1, Logger: slog.New(slog.DiscardHandler)}.Run(t.Context(), &p)
				if err != nil || *fn.total != 2*n || fn.calls != 0 {
					t.Fatalf("got %v, after %d calls of instances and %d of the original", err, *fn.total, fn.calls)
				}
			})
		}
		const n = 50_000
		if more := allocations(2*n) - allocations(n); more > n/10 { // allow for growing buffers and for allocations per scheduling step
			t.Errorf("ordered: %t: %d more elements in each input cost %v more allocations", isOrdered, n, more)
		}
	}
}
