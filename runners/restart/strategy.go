// Package restart defines the strategies by which the direct runner and the Kafka runner restart a failed job.
//
// Invariant: a strategy is a stateless value, and [Parse] accepts the output of its String method.
package restart

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A Strategy decides whether and when a failed job restarts from its last checkpoint, in the same process. It is one
// of [None], [FixedDelay], [ExponentialDelay] and [FailureRate].
//
// A job restarts after an error or panic in a source, a sink, a checkpoint or user code. It does not restart if the
// pipeline or its state is rejected, or if the job is cancelled or stopped. Nor does it restart if it fails before it
// has read an element or restored a checkpoint, for example because a path does not exist. A restart would not help in
// these cases.
type Strategy interface {
	fmt.Stringer
	validate() error
	newDecider() Decider
}

// None fails the job at its first failure.
type None struct{}

// FixedDelay restarts a job after a fixed delay, at most Attempts times over the job's lifetime.
type FixedDelay struct {
	Attempts int // 0 means no limit
	Delay    time.Duration
}

// ExponentialDelay restarts a job with exponential backoff, so a short outage costs little time and a long one
// causes few restarts.
type ExponentialDelay struct {
	// Initial is the first delay; 0 means 1 s. Each later delay is Factor times the one
	// before, up to Max. A zero Factor means 2, and a zero Max means a minute.
	Initial, Max time.Duration
	Factor       float64
	// Jitter is the maximum fraction by which each delay is randomly changed, so that jobs that failed together do not
	// restart together. It must be less than 1; 0 disables jitter.
	Jitter float64
	// ResetAfter is how long a job must run without failure before the delay and the attempts are reset; 0 means
	// 10 min.
	ResetAfter time.Duration
	// Attempts is the maximum number of consecutive restarts; 0 means no limit.
	Attempts int
	// AwaitOutages makes an unbounded job wait without limit while the server of a source or sink is unavailable. Such
	// failures do not count as Attempts. Network errors are recognized, and any other error with a method
	// Unavailable() bool that returns true. A failure of a server that has never worked at its current address ends the
	// job instead, because the address is probably wrong.
	AwaitOutages bool
}

// FailureRate restarts a job as long as it fails at most Failures times in any interval of length Within.
type FailureRate struct {
	Failures      int
	Within, Delay time.Duration
}

// Default returns the default strategy for jobs with durable state. The delay starts at one second and doubles up to a
// minute. After ten consecutive restarts, which take about five minutes, the job fails. Restarts are limited because a
// process supervisor can detect an exit, but not a job that restarts forever inside the process. The limit does not
// apply to outages, which a new process would not end.
func Default() Strategy {
	return ExponentialDelay{Jitter: 0.1, Attempts: 10, AwaitOutages: true}.withDefaults()
}

func (e ExponentialDelay) withDefaults() ExponentialDelay {
	if e.Initial == 0 {
		e.Initial = time.Second
	}
	if e.Max == 0 {
		e.Max = max(time.Minute, e.Initial)
	}
	if e.Factor == 0 {
		e.Factor = 2
	}
	if e.ResetAfter == 0 {
		e.ResetAfter = 10 * time.Minute
	}
	return e
}

func (None) String() string { return "none" }

func (f FixedDelay) String() string {
	return fmt.Sprintf("fixed,attempts=%d,delay=%v", f.Attempts, f.Delay)
}

func (e ExponentialDelay) String() string {
	e = e.withDefaults()
	text := fmt.Sprintf("exponential,initial=%v,max=%v,factor=%v,jitter=%v,reset=%v,attempts=%d", e.Initial, e.Max, e.Factor, e.Jitter, e.ResetAfter, e.Attempts)
	if e.AwaitOutages {
		text += ",await-outages=true"
	}
	return text
}

func (f FailureRate) String() string {
	return fmt.Sprintf("rate,failures=%d,within=%v,delay=%v", f.Failures, f.Within, f.Delay)
}

func (None) validate() error { return nil }

func (f FixedDelay) validate() error {
	switch {
	case f.Attempts < 0 || f.Delay < 0:
		return fmt.Errorf("%v: attempts and delay must not be negative", f)
	case f.Attempts == 0 && f.Delay == 0:
		return fmt.Errorf("%v: set attempts or delay; otherwise a job that always fails restarts forever and keeps a core busy", f)
	}
	return nil
}

func (e ExponentialDelay) validate() error {
	switch d := e.withDefaults(); {
	case d.Initial < 0 || d.ResetAfter < 0 || d.Attempts < 0:
		return fmt.Errorf("%v: initial, reset and attempts must not be negative", e)
	case d.Max < d.Initial:
		return fmt.Errorf("%v: max must be at least initial", e)
	case !(d.Factor >= 1 && d.Factor <= 1000):
		return fmt.Errorf("%v: factor must be from 1 to 1000", e)
	case !(d.Jitter >= 0 && d.Jitter < 1):
		return fmt.Errorf("%v: jitter must be a fraction, from 0 up to 1", e)
	}
	return nil
}

func (f FailureRate) validate() error {
	if f.Failures < 1 || f.Within <= 0 || f.Delay < 0 {
		return fmt.Errorf("%v: failures must be at least 1, the within setting must be positive, and delay must not be negative", f)
	}
	return nil
}

// Parse parses the String form of a strategy: the name "none", "fixed", "exponential"
// or "rate", then settings in any order, all separated by commas:
//
//	fixed,attempts=3,delay=10s
//	exponential,initial=1s,max=1m,factor=2,jitter=0.1,reset=10m,attempts=10,await-outages=true
//	rate,failures=3,within=5m,delay=10s
func Parse(s string) (Strategy, error) {
	name, rest, hasFields := strings.Cut(s, ",")
	fixed := FixedDelay{Attempts: 3, Delay: 10 * time.Second}
	var exponential ExponentialDelay
	rate := FailureRate{Failures: 3, Within: 5 * time.Minute, Delay: 10 * time.Second}
	var r func() Strategy
	var set map[string]any
	switch name {
	case "none":
		r = func() Strategy { return None{} }
	case "fixed":
		r = func() Strategy { return fixed }
		set = map[string]any{"attempts": &fixed.Attempts, "delay": &fixed.Delay}
	case "exponential":
		r = func() Strategy { return exponential.withDefaults() }
		set = map[string]any{
			"initial": &exponential.Initial, "max": &exponential.Max, "factor": &exponential.Factor,
			"jitter": &exponential.Jitter, "reset": &exponential.ResetAfter, "attempts": &exponential.Attempts,
			"await-outages": &exponential.AwaitOutages,
		}
	case "rate":
		r = func() Strategy { return rate }
		set = map[string]any{"failures": &rate.Failures, "within": &rate.Within, "delay": &rate.Delay}
	default:
		return nil, fmt.Errorf("unknown restart strategy %q, allowed: none, fixed, exponential, rate", name)
	}
	for field := range strings.SplitSeq(rest, ",") {
		if !hasFields {
			break
		}
		if err := setField(set, field); err != nil {
			return nil, fmt.Errorf("restart strategy %q: %w", s, err)
		}
	}
	if err := r().validate(); err != nil {
		return nil, err
	}
	return r(), nil
}

func setField(set map[string]any, field string) (err error) {
	name, value, _ := strings.Cut(field, "=")
	example := ""
	switch p := set[name].(type) {
	case *int:
		*p, err = strconv.Atoi(value)
		example = "3"
	case *bool:
		*p, err = strconv.ParseBool(value)
		example = "true"
	case *float64:
		*p, err = strconv.ParseFloat(value, 64)
		example = "1.5"
	case *time.Duration:
		*p, err = time.ParseDuration(value)
		example = "10s"
	default:
		return fmt.Errorf("unknown setting %q", name)
	}
	if err != nil {
		return fmt.Errorf("%s is %q; it takes a value such as %s", name, value, example)
	}
	return nil
}
