package restart

import (
	"strings"
	"testing"
	"time"
)

func TestDelaysOfEachStrategy(t *testing.T) {
	type failure struct {
		ran  time.Duration
		want string // the delay, or a substring of the reason for not restarting
	}
	s, m := time.Second, time.Minute
	for strategy, failures := range map[string][]failure{
		"none":                      {{0, "its strategy is none"}},
		"fixed,attempts=2,delay=5s": {{0, "5s"}, {100 * time.Hour, "5s"}, {0, "used up"}},
		"fixed,attempts=0,delay=5s": {{0, "5s"}, {0, "5s"}, {0, "5s"}, {0, "5s"}},
		"exponential,initial=1s,max=5s,factor=2,reset=10m,attempts=5": {
			{0, "1s"}, {s, "2s"}, {s, "4s"}, {s, "5s"}, {9 * m, "5s"}, {s, "used up"},
		},
		"exponential,initial=1s,factor=3,reset=10m": {{0, "1s"}, {s, "3s"}, {10 * m, "1s"}, {0, "3s"}, {0, "9s"}, {0, "27s"}, {0, "1m0s"}, {0, "1m0s"}},
		"rate,failures=2,within=10m,delay=1s":       {{0, "1s"}, {6 * m, "1s"}, {6 * m, "1s"}, {6 * m, "1s"}, {s, "more often"}},
	} {
		t.Run(strategy, func(t *testing.T) {
			r, err := Parse(strategy)
			if err != nil {
				t.Fatal(err)
			}
			decide, now := r.newDecider(), time.Unix(0, 0)
			for i, f := range failures {
				now = now.Add(f.ran)
				delay, why := decide(now, f.ran)
				got := why
				if why == "" {
					got = delay.String()
					now = now.Add(delay)
				}
				if !strings.Contains(got, f.want) {
					t.Errorf("failure %d: %q, want %q", i+1, got, f.want)
				}
			}
		})
	}
}

func TestJitterIsWithinItsFraction(t *testing.T) {
	for r, want := range map[float64]time.Duration{0: 900 * time.Millisecond, 0.5: time.Second, 0.999999999: 1100 * time.Millisecond} {
		if got := applyJitter(time.Second, 0.1, r); (got - want).Abs() > time.Microsecond {
			t.Errorf("at %v it is %v, want %v", r, got, want)
		}
	}
}

func TestStrategiesAreReadAsTheyArePrinted(t *testing.T) {
	for _, r := range []Strategy{
		None{}, FixedDelay{Attempts: 3, Delay: time.Second}, Default(),
		FailureRate{Failures: 1, Within: time.Hour, Delay: time.Second},
	} {
		if got, err := Parse(r.String()); got != r || err != nil {
			t.Errorf("%q is read as %v: %v", r, got, err)
		}
		if err := r.validate(); err != nil {
			t.Error(err)
		}
	}
	for text, want := range map[string]string{
		"often":                         `unknown restart strategy "often", allowed: none, fixed, exponential, rate`,
		"none,attempts=1":               `unknown setting "attempts"`,
		"fixed,attempts=many":           `attempts is "many"; it takes a value such as 3`,
		"fixed,delay=10":                `delay is "10"; it takes a value such as 10s`,
		"fixed,":                        `unknown setting ""`,
		"fixed,attempts=0,delay=0s":     "set attempts or delay",
		"fixed,attempts=-1":             "must not be negative",
		"exponential,jitter=1":          "jitter must be a fraction",
		"exponential,factor=0.5":        "factor must be from 1",
		"exponential,initial=1h,max=1s": "max must be at least initial",
		"rate,failures=0":               "failures must be at least 1",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
