package restart

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A Decider applies a strategy to the successive failures of one job. It is called with the time of a failure and the
// duration of the failed attempt. It returns the delay before the next attempt, or the reason why the job must not
// restart.
type Decider func(now time.Time, ran time.Duration) (delay time.Duration, reason string)

// NewDecider returns a Decider for strategy s with no recorded failures. It returns an error if s is invalid. It is
// intended for use by runners.
func NewDecider(s Strategy) (Decider, error) { return s.newDecider(), s.validate() }

// IsPermanent reports whether a restart cannot fix err on any runner: it is a [model.PermanentError], or the input has
// changed. Runners add errors of their own.
func IsPermanent(err error) bool {
	var p model.PermanentError
	return errors.As(err, &p) && p.Permanent() || errors.Is(err, source.ErrChanged)
}

func (None) newDecider() Decider {
	return func(time.Time, time.Duration) (time.Duration, string) {
		return 0, "its strategy is " + None{}.String()
	}
}

func restartsExhaustedMessage(restarts int, qualifier string) string {
	if restarts == 1 {
		return "the one restart " + qualifier + " is used up"
	}
	return fmt.Sprintf("the %d restarts %s are used up", restarts, qualifier)
}

func (f FixedDelay) newDecider() Decider {
	left := f.Attempts
	return func(time.Time, time.Duration) (time.Duration, string) {
		if f.Attempts > 0 && left == 0 {
			return 0, restartsExhaustedMessage(f.Attempts, fmt.Sprintf("of %v", f))
		}
		left--
		return f.Delay, ""
	}
}

func (e ExponentialDelay) newDecider() Decider {
	e = e.withDefaults()
	delay, left := e.Initial, e.Attempts
	return func(_ time.Time, uptime time.Duration) (time.Duration, string) {
		if uptime >= e.ResetAfter {
			delay, left = e.Initial, e.Attempts
		}
		if e.Attempts > 0 && left == 0 {
			return 0, restartsExhaustedMessage(e.Attempts, fmt.Sprintf("in a row of %v", e))
		}
		left--
		d := applyJitter(delay, e.Jitter, rand.Float64())
		delay = time.Duration(min(float64(delay)*e.Factor, float64(e.Max)))
		return d, ""
	}
}

// applyJitter randomly changes d by up to the fraction jitter, given a random number r in [0, 1).
func applyJitter(d time.Duration, jitter, r float64) time.Duration {
	return time.Duration(math.Round(float64(d) * (1 + jitter*(2*r-1))))
}

func (f FailureRate) newDecider() Decider {
	var recent []time.Time
	return func(now time.Time, _ time.Duration) (time.Duration, string) {
		recent = slices.DeleteFunc(recent, func(t time.Time) bool { return now.Sub(t) >= f.Within })
		recent = append(recent, now)
		if len(recent) > f.Failures {
			return 0, fmt.Sprintf("it failed more often than %v allows", f)
		}
		return f.Delay, ""
	}
}
