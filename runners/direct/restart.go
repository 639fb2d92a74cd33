package direct

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/checkpoint"
	"github.com/millrace/millrace/internal/drive"
	"github.com/millrace/millrace/internal/plural"
	"github.com/millrace/millrace/internal/reports"
	"github.com/millrace/millrace/internal/shipping"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct/internal/saves"
)

// A RestartsError is the error of a run that failed again after restarts, and is not
// started again.
type RestartsError struct {
	// Restarts is how often the run was started again. It failed once more than that.
	Restarts int
	// Elapsed is the time from the first failure to the last one.
	Elapsed time.Duration
	// Why says why the run is not started again.
	Why string
	// Failures are the first lines of the run's errors, the most frequent first.
	Failures []FailureCount
	// Err is the last failure.
	Err error
}

// A FailureCount is how often a run failed with an error of that text.
type FailureCount struct {
	Text  string
	Count int
}

func (e *RestartsError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "the run failed %s in %v and is not started again: %s; its failures:", plural.Of(e.Restarts+1, "time"), e.Elapsed.Round(time.Millisecond), e.Why)
	for _, f := range e.Failures {
		fmt.Fprintf(&b, "\n  %s: %s", plural.Of(f.Count, "time"), f.Text)
	}
	fmt.Fprintf(&b, "\nthe last one:\n%v", e.Err)
	return b.String()
}

func (e *RestartsError) Unwrap() error { return e.Err }

// mendable reports whether another attempt might not fail with err.
func mendable(err error) bool {
	var p model.PermanentError
	if saves.Refused(err) || errors.As(err, &p) && p.Permanent() {
		return false
	}
	for _, refused := range []error{
		source.ErrChanged,
		checkpoint.ErrLocked, checkpoint.ErrForeign, checkpoint.ErrNewer, checkpoint.ErrBroken, checkpoint.ErrKeyGroups, checkpoint.ErrDamaged,
	} {
		if errors.Is(err, refused) {
			return false
		}
	}
	return !shipping.Refused(err)
}

// failures has the failures of one call of Run.
type failures struct {
	host     drive.Host
	decide   decider
	restarts int
	first    time.Time
	counts   map[string]int    // by first line
	last     string            // of those that a restart followed
	recent   []runners.Failure // the newest first
}

// judge says how long to wait before the next attempt after err, or why there is none.
func (f *failures) judge(err error, ran time.Duration) (delay time.Duration, why string) {
	f.count(err)
	if !mendable(err) {
		return 0, "no restart mends the last one"
	}
	return f.decide(f.host.Now(), ran)
}

// count notes a failure for the list that giveUp makes.
func (f *failures) count(err error) {
	if f.first.IsZero() {
		f.first = f.host.Now()
	}
	text, _, _ := strings.Cut(err.Error(), "\n")
	f.counts[text]++
	f.recent = reports.NoteFailure(f.recent, err, f.host.Now())
}

// giveUp returns err, together with the failures before it.
func (f *failures) giveUp(err error, why string) error {
	if f.restarts == 0 {
		return err
	}
	e := &RestartsError{Restarts: f.restarts, Elapsed: f.host.Now().Sub(f.first), Why: why, Err: err}
	for _, text := range slices.Sorted(maps.Keys(f.counts)) {
		e.Failures = append(e.Failures, FailureCount{text, f.counts[text]})
	}
	slices.SortStableFunc(e.Failures, func(a, b FailureCount) int { return b.Count - a.Count })
	return e
}

func (f *failures) list() []runners.Failure { return slices.Clone(f.recent) }

func (f *failures) report() runners.RestartReport {
	return runners.RestartReport{Restarts: f.restarts, LastFailure: f.last}
}

// A decider says after each failure how long to wait before the next attempt, or why there
// is none. The attempt failed at now, after it had run for ran.
type decider func(now time.Time, ran time.Duration) (delay time.Duration, why string)

// Delays returns what r decides after each failure, or what is wrong with r. Why is "" if there is another attempt.
//
// Not for users.
func Delays(r Restart) (decide func(now time.Time, ran time.Duration) (delay time.Duration, why string), err error) {
	return r.begin(), r.validate()
}

func (NoRestart) begin() decider {
	return func(time.Time, time.Duration) (time.Duration, string) {
		return 0, "its strategy is " + NoRestart{}.String()
	}
}

func usedUp(restarts int, which string) string {
	if restarts == 1 {
		return "the one restart " + which + " is used up"
	}
	return fmt.Sprintf("the %d restarts %s are used up", restarts, which)
}

func (f FixedDelay) begin() decider {
	left := f.Attempts
	return func(time.Time, time.Duration) (time.Duration, string) {
		if f.Attempts > 0 && left == 0 {
			return 0, usedUp(f.Attempts, fmt.Sprintf("of %v", f))
		}
		left--
		return f.Delay, ""
	}
}

func (e ExponentialDelay) begin() decider {
	e = e.withDefaults()
	delay, left := e.Initial, e.Attempts
	return func(_ time.Time, ran time.Duration) (time.Duration, string) {
		if ran >= e.ResetAfter {
			delay, left = e.Initial, e.Attempts
		}
		if e.Attempts > 0 && left == 0 {
			return 0, usedUp(e.Attempts, fmt.Sprintf("in a row of %v", e))
		}
		left--
		d := jittered(delay, e.Jitter, rand.Float64())
		delay = time.Duration(min(float64(delay)*e.Factor, float64(e.Max)))
		return d, ""
	}
}

// jittered changes d by up to the fraction jitter of it. r is a random number from 0 up to 1.
func jittered(d time.Duration, jitter, r float64) time.Duration {
	return time.Duration(math.Round(float64(d) * (1 + jitter*(2*r-1))))
}

func (f FailureRate) begin() decider {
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
