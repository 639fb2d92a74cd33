package wholejobs

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// mapOrders returns a job that prints the results of a function, and a script that sends it one order.
func mapOrders[T any](f func(Order) T) (func(*model.Pipeline) error, func(*streamtest.Job)) {
	build := func(p *model.Pipeline) error {
		orders := message.Read(p, kafkaio.Source(topicNamed("orders")), message.Options[Order]{}, model.Name("orders"))
		transforms.Print(transforms.Map(orders, f, model.Name("describe")), model.Name("out"))
		return nil
	}
	return build, func(job *streamtest.Job) {
		streamtest.ReplaceSink[T](job, "out")
		streamtest.ReplaceRawSource(job, "orders", 1).Send(0, order("north", 5, 11))
	}
}

func testOf[T any](f func(Order) T, opts ...streamtest.Option) func(testing.TB) {
	build, script := mapOrders(f)
	return func(t testing.TB) { streamtest.RunJob(t, build, script, opts...) }
}

func TestAFakeThatCountsCallsNeedsConsent(t *testing.T) {
	calls := 0
	count := func(Order) string {
		calls++
		return fmt.Sprint(calls)
	}
	build, script := mapOrders(count)
	streamtest.RunJob(t, build, script, streamtest.SkipChecks("the fake counts its calls"))
	if calls != 1 {
		t.Errorf("got %d calls, want 1", calls)
	}

	wantFailure(t, testOf(count), "describe: the results differ", "streamtest.CheckVariations", "streamtest.SkipChecks(")
	wantFailure(t, testOf(count, streamtest.SkipChecks(" ")), "needs a reason")
	wantFailure(t, testOf(count, streamtest.SkipChecks("only variations"), streamtest.CheckVariations()), "the results differ")
	testOf(count, streamtest.CheckVariations("describe"))(t)
}

// A laterFailure is a test that fails by an assertion of its own.
type laterFailure struct {
	*testing.T
	hasFailed bool
	log       strings.Builder
}

func (f *laterFailure) Failed() bool    { return f.hasFailed }
func (f *laterFailure) Log(args ...any) { fmt.Fprintln(&f.log, args...) }

func TestAFailureAfterTheChecksSaysHowToSkipThem(t *testing.T) {
	f := new(laterFailure)
	t.Run("counts calls", func(t *testing.T) {
		f.T = t
		calls := 0
		testOf(func(o Order) string { calls++; return o.Shop })(f)
		f.hasFailed = calls != 1
	})
	if !strings.Contains(f.log.String(), "streamtest.SkipChecks(") {
		t.Errorf("got the log %q", f.log.String())
	}
}

func TestExplicitChecksDoNotRunTwice(t *testing.T) {
	callsWith := func(opts ...streamtest.Option) (calls int) {
		testOf(func(o Order) string { calls++; return o.Shop }, opts...)(t)
		return calls
	}
	if explicit, implicit := callsWith(streamtest.CheckContracts(), streamtest.CheckVariations()), callsWith(); explicit != implicit {
		t.Errorf("got %d calls with the options, and %d without", explicit, implicit)
	}
}

func TestContractsAreCheckedByDefault(t *testing.T) {
	var reused []string
	build, _ := mapOrders(func(o Order) []string {
		reused = append(reused[:0], o.Shop)
		return reused
	})
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			streamtest.ReplaceSink[[]string](job, "out")
			streamtest.ReplaceRawSource(job, "orders", 1).Send(0, order("north", 5, 9), order("south", 5, 9))
		})
	}, "describe", "emitted")
}

func TestTheMachinesZoneIsVaried(t *testing.T) {
	tokyo := time.FixedZone("Tokyo", 9*60*60)
	for name, c := range map[string]struct {
		format  func(time.Time) string
		isLocal bool
	}{
		"the date": {func(at time.Time) string { return at.Format(time.DateOnly) }, true},
		"the hour": {func(at time.Time) string { return fmt.Sprint(at.UTC().Local().Hour()) }, true},
		"midnight": {func(at time.Time) string {
			return fmt.Sprint(time.Date(at.Year(), 1, 1, 0, 0, 0, 0, time.Local).Unix())
		}, true},
		"UTC":           {func(at time.Time) string { return at.UTC().Format(time.DateTime) }, false},
		"a chosen zone": {func(at time.Time) string { return at.In(tokyo).Format(time.DateTime) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test := testOf(func(o Order) string { return c.format(time.UnixMilli(o.Millis)) })
			if c.isLocal {
				wantFailure(t, test, "checks_test.go:", "describe: the results differ on a machine in the time zone", "call UTC")
			} else {
				test(t)
			}
		})
	}

	t.Run("an instant", func(t *testing.T) {
		testOf(func(o Order) Total { return Total{Hour: time.UnixMilli(o.Millis)} })(t)
	})
	machine := time.Local
	t.Run("a parallel test keeps its zone", func(t *testing.T) {
		t.Parallel()
		for start := time.Now(); time.Since(start) < 200*time.Millisecond; {
			if time.Local != machine {
				t.Fatalf("the zone has changed to %v", time.Local)
			}
		}
	})
}

func TestTheZoneIsVariedWhileATestWaitsForTheJob(t *testing.T) {
	var job sync.WaitGroup
	job.Go(func() {
		wantFailure(t, testOf(func(o Order) string { return time.UnixMilli(o.Millis).Format(time.Kitchen) }), "time zone")
	})
	job.Wait()
}

func TestTheVariationsApplyAPreset(t *testing.T) {
	// Only a member's orders reach the mistake.
	build := func(p *model.Pipeline) error {
		isMember := state.NewValue[bool]("member")
		count := 0
		number := func(_ context.Context, e *transforms.Keyed[string, int64], out transforms.Output[string]) error {
			if isMember.Get(e) {
				count++
				out.Emit(fmt.Sprint(count))
			}
			return nil
		}
		transforms.Print(transforms.DoKeyed(readAmounts(p), []state.Cell{isMember}, number, model.Name("number")), model.Name("out"))
		return nil
	}
	test := func(t testing.TB, members ...string) {
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			streamtest.ReplaceSink[string](job, "out")
			orders := streamtest.ReplaceRawSource(job, "orders", 1)
			isMember := state.NewValue[bool]("member")

			orders.Send(0, order("north", 5, 0))
			streamtest.StateOf[string](job, "number", isMember).Preset(func(_ string, s state.Scope) { isMember.Set(s, true) }, members...)
			orders.Send(0, order("north", 5, 1), order("north", 5, 2))
		})
	}
	test(t, "south")
	wantFailure(t, func(t testing.TB) { test(t, "north") }, "number: the results differ with a restart after")
}

func TestARandomResultIsNotBlamedOnAVariation(t *testing.T) {
	// Like the order of a small map, the result is the same in most runs.
	calls := 0
	sometimes := func(Order) string {
		calls++
		return fmt.Sprint(calls%6 == 0)
	}
	wantFailure(t, testOf(sometimes), "describe: the results differ when the same script runs again")
}

func TestStateThatExpiresDuringAnOutage(t *testing.T) {
	testWith := func(expiry state.Option) func(testing.TB) {
		build := func(p *model.Pipeline) error {
			sum := state.NewValue[int64]("sum", expiry)
			add := func(_ context.Context, e *transforms.Keyed[string, int64], out transforms.Output[string]) error {
				sum.Set(e, sum.Get(e)+e.Value)
				out.Emit(fmt.Sprint(e.Key, sum.Get(e)))
				return nil
			}
			ordered := transforms.OrderByTime(readAmounts(p), nil)
			transforms.Print(transforms.DoKeyed(ordered, []state.Cell{sum}, add, model.Name("sum")), model.Name("out"))
			return nil
		}
		return func(t testing.TB) {
			streamtest.RunJob(t, build, func(job *streamtest.Job) {
				streamtest.ReplaceSink[string](job, "out")
				orders := streamtest.ReplaceRawSource(job, "orders", 1)

				// The orders of the south advance the watermark past those of the north.
				orders.Send(0, order("north", 5, 0), order("south", 1, 1))
				job.Elapse(time.Hour)
				orders.Send(0, order("north", 5, 2), order("south", 1, 3), order("east", 1, 4))
				job.Elapse(24 * time.Hour)
			})
		}
	}
	testWith(state.ExpireAfterEventTime(12 * time.Hour))(t)
	wantFailure(t, testWith(state.ExpireAfterProcessingTime(12*time.Hour)), "sum: the results differ", "one backlog", "use event time")
}

func TestAFailureSaysThatEventTimesAreThoseSinceTheRestart(t *testing.T) {
	build, _ := mapOrders(func(o Order) string { return o.Shop })
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			out := streamtest.ReplaceSink[string](job, "out")
			orders := streamtest.ReplaceRawSource(job, "orders", 1)
			orders.Send(0, order("north", 5, 9))
			job.Restart()
			orders.Send(0, order("south", 5, 10))
			out.Want(t)
		})
	}, "2 records, event times from", "since the restart")
}
