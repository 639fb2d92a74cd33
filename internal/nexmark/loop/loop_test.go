package loop

import (
	"context"
	"errors"
	"flag"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/nexmark/oracle"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/testing/nexmark"
)

var full = flag.Bool("full", false, "also run the long streams with every worker count")

// loops lists all loop implementations and the query that each computes.
var loops = []struct {
	name  string
	query nexmark.Query
	run   func(context.Context, nexmark.Config) (nexmark.Result, error)
}{
	{"q1", nexmark.Q1, runner(nexmark.Q1)},
	{"q5", nexmark.Q5, runner(nexmark.Q5)},
	{"q5shuffle", nexmark.Q5, Q5Shuffle},
	{"q6", nexmark.Q6, runner(nexmark.Q6)},
	{"q8", nexmark.Q8, runner(nexmark.Q8)},
	{"q9", nexmark.Q9, runner(nexmark.Q9)},
	{"q11", nexmark.Q11, runner(nexmark.Q11)},
	{"q20", nexmark.Q20, runner(nexmark.Q20)},
	{"within", nexmark.Within, runner(nexmark.Within)},
}

func runner(q nexmark.Query) func(context.Context, nexmark.Config) (nexmark.Result, error) {
	return func(ctx context.Context, c nexmark.Config) (nexmark.Result, error) { return Run(ctx, q, c) }
}

// Implementations in several other systems and languages produce the same results.
func TestKnownResults(t *testing.T) {
	want := map[nexmark.Query]map[int64]string{
		nexmark.Q1: {
			100_000:   "count=92000 sum=4187291012487",
			2_000_000: "count=1840000 sum=83529511845509",
		},
		nexmark.Q5: {
			100_000:   "count=9 sumCount=7280 sumAuction=33300",
			2_000_000: "count=104 sumCount=86082 sumAuction=6338700",
		},
		nexmark.Q8: {
			100_000:   "count=6000 sumId=11229815",
			2_000_000: "count=112838 sumId=2350940370",
		},
		nexmark.Within: {
			100_000:   "count=2089 sum=209816382590",
			2_000_000: "count=845178 sum=84501716949434",
		},
	}
	for _, l := range loops {
		for events, want := range want[l.query] {
			if events > 100_000 && !thorough.Full() {
				continue
			}
			got, err := l.run(t.Context(), nexmark.Config{Events: events, Parallelism: 2})
			if err != nil || got.Checksum() != want {
				t.Errorf("%s of %d events: got %q, %v, want %q", l.name, events, got.Checksum(), err, want)
			}
		}
	}
}

// The result does not depend on how the events are divided among the workers, even if some workers get no events or
// only one kind of event. It is also correct for any stream length.
func TestAgreesWithOracle(t *testing.T) {
	for _, l := range loops {
		for _, events := range []int64{1, 4, 5, 49, 51, 19_999, 20_000, 20_001, 100_001, 234_567} {
			if thorough.Quick() && events > 20_001 {
				continue
			}
			want, err := oracle.Compute(l.query, events)
			if err != nil {
				t.Fatal(err)
			}
			parallelisms := []int{1, 2, 3, 7, 50, 64}
			if events > 20_001 && !*full || !thorough.Full() {
				parallelisms = []int{3, 50}
			}
			for _, p := range parallelisms {
				got, err := l.run(t.Context(), nexmark.Config{Events: events, Parallelism: p})
				if err != nil || got != want {
					t.Errorf("%s of %d events, parallelism %d: got %q, %v, want %q",
						l.name, events, p, got.Checksum(), err, want.Checksum())
				}
			}
		}
	}
}

// The generator never emits a bid after a ten-second pause of the same bidder, so comparing with the oracle does not
// cover this case.
func TestAPauseOfTheWholeGapEndsASession(t *testing.T) {
	open := map[int64]session{1: {2, 0, 500}, 2: {2, 0, 500}}
	slice := map[int64]session{1: {1, 10_499, 10_499}, 2: {1, 10_500, 10_500}}
	ended := map[int64]session{}
	q11ContinueSessions(open, slice, func(bidder int64, s session) { ended[bidder] = s })
	if !maps.Equal(ended, map[int64]session{2: {2, 0, 500}}) || !maps.Equal(slice, map[int64]session{1: {3, 0, 10_499}, 2: {1, 10_500, 10_500}}) {
		t.Errorf("ended: %v, open: %v", ended, slice)
	}
}

func TestCancel(t *testing.T) {
	for _, l := range loops {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(10*time.Millisecond, cancel)
		// Request far more events than can be processed before the cancellation.
		_, err := l.run(ctx, nexmark.Config{Events: 1 << 36, Parallelism: 2})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got error %v, want %v", l.name, err, context.Canceled)
		}
	}
}

func TestErrors(t *testing.T) {
	one := nexmark.Config{Events: 1, Parallelism: 1}
	if _, err := Run(t.Context(), "q4", one); err == nil || !strings.Contains(err.Error(), `"q4"`) {
		t.Errorf("unknown query: got error %v", err)
	}
	for _, l := range loops {
		if _, err := l.run(t.Context(), nexmark.Config{Events: 1}); err == nil {
			t.Errorf("%s: no error for parallelism 0", l.name)
		}
	}
}
