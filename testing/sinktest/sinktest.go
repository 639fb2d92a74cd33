// Package sinktest checks that a sink meets the contract of package sink: output is invisible until it is committed,
// and each element then appears exactly once, regardless of crashes. Exactly-once delivery depends on this contract,
// which failure-free tests barely exercise.
//
//	func TestMySink(t *testing.T) {
//		sinktest.Check(t, orders, func(t testing.TB) sinktest.Place[Order] {
//			table := newTable(t)
//			return sinktest.Place[Order]{
//				Sink: func() sink.Sink[Order] { return mySink(table.Name) },
//				Read: table.Orders,
//			}
//		})
//	}
//
// Check writes to a series of fresh destinations. For each, it simulates a job that crashes and restarts several
// times: before Prepare, between Prepare and Commit, or after a commit that has not been recorded yet. Each restart
// resumes from the last checkpoint, possibly with a different number of writers.
//
// A simulated crash cannot stop goroutines that the sink started. If they send data asynchronously, make Write wait
// for them in the test.
//
// Check complements a connector's own tests of its options and errors.
//
// Invariant: the checks are deterministic, because random choices use fixed seeds.
package sinktest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/model/sink"
)

// A Place is a destination that a sink writes to, such as a table or a directory.
type Place[T any] struct {
	// Sink creates a sink for the destination, as a new process would. Sinks from different calls must share nothing but
	// the destination.
	Sink func() sink.Sink[T]
	// Read returns the elements visible to readers of the destination, in any order.
	Read func() ([]T, error)
}

// An Option configures [Check].
type Option func(*options)

type options struct {
	numDestinations    int
	checkZombieWriters bool
}

// Places sets the number of destinations to test. The default is 40. Use fewer if the storage is slow.
func Places(n int) Option { return func(o *options) { o.numDestinations = n } }

// Zombies lets a process keep writing after its successor has started. Use it if the sink fences old writers, as a
// database can. The direct runner has no zombies, because it locks its state directory.
func Zombies() Option { return func(o *options) { o.checkZombieWriters = true } }

// Check writes elements to a series of destinations and fails t if the sink violates its contract. The elements must
// be distinct according to [reflect.DeepEqual]; a few dozen are enough. Each call to newPlace must return a new, empty
// destination.
//
// For an at-least-once sink ([sink.Repeating]), Check tests only for lost elements. A [sink.AllWriter] receives some
// elements through WriteAll and the rest through Write.
func Check[T any](t testing.TB, elements []T, newPlace func(testing.TB) Place[T], opts ...Option) {
	t.Helper()
	if err := verify(t.Context(), elements, func() Place[T] { return newPlace(t) }, opts...); err != nil {
		t.Errorf("sinktest: %v", err)
	}
}

// verify is like Check, but returns the first contract violation.
func verify[T any](ctx context.Context, elements []T, newPlace func() Place[T], opts ...Option) error {
	return checkDestinations(ctx, toAnySlice(elements), func() untypedDestination { return toUntypedDestination(newPlace()) }, opts)
}

func checkDestinations(ctx context.Context, elements []any, newDestination func() untypedDestination, opts []Option) error {
	o := options{numDestinations: 40}
	for _, opt := range opts {
		opt(&o)
	}
	for seed := range uint64(o.numDestinations) {
		c := &checker{
			options: o, destination: newDestination(), elements: elements, rng: rand.New(rand.NewPCG(seed, 0)),
			owner: fmt.Sprintf("%016x", rand.Uint64()), // unique among jobs that share the storage
		}
		err := c.check(ctx)
		if closeErr := c.closeCrashedWriters(ctx); err == nil {
			err = closeErr
		}
		if err != nil {
			return fmt.Errorf("%w\nevents for destination %d:\n  %s", err, seed, strings.Join(c.log, "\n  "))
		}
	}
	return nil
}

// A checker checks a sink against one destination.
type checker struct {
	options
	destination     untypedDestination
	elements        []any
	rng             *rand.Rand
	owner           string
	lastCheckpoint  checkpoint
	crashedAttempts []*simulatedAttempt
	log             []string // event log for failure messages
}

// A checkpoint is the durable state from which the next process resumes.
type checkpoint struct {
	id              uint64             // 0 if no checkpoint has been taken
	elementsWritten int                // number of elements written before the checkpoint
	prepared        []sink.Committable // possibly not committed yet
}

func (c *checker) logf(format string, args ...any) {
	c.log = append(c.log, fmt.Sprintf(format, args...))
}

// check runs successive processes until all elements are written.
func (c *checker) check(ctx context.Context) error {
	if v, ok := c.destination.newSink().untypedSink.(sink.Validator); ok {
		if err := v.Validate(); err != nil {
			return fmt.Errorf("validating: %w", err)
		}
	}
	if c.rng.IntN(8) == 0 {
		return c.writeWithoutCheckpoints(ctx)
	}
	const maxCrashes = 5
	for crashes := c.rng.IntN(maxCrashes + 1); ; crashes-- {
		ended, err := c.runAttempt(ctx, crashes > 0)
		if err != nil {
			return err
		}
		if ended {
			return c.checkVisible(len(c.elements), "at the end")
		}
	}
}

// writeWithoutCheckpoints writes all elements as a job without a state directory would.
func (c *checker) writeWithoutCheckpoints(ctx context.Context) error {
	c.owner = ""
	for _, shouldFail := range []bool{true, false} {
		p, err := c.startAttempt(ctx)
		if err != nil {
			return err
		}
		if err := p.write(ctx, c.elements); err != nil {
			return err
		}
		prepared, err := p.prepare(ctx)
		if err != nil {
			return err
		}
		if i, ok := p.sink.untypedSink.(sink.Immediate); ok && i.Immediate() {
			c.logf("the sink may expose elements before a commit")
			return errors.Join(p.commit(ctx, prepared), p.close(), c.checkVisible(len(c.elements), "at the end"))
		}
		if shouldFail {
			c.logf("the job fails; its output is aborted")
			if err := errors.Join(p.close(), p.abort(ctx, prepared), c.checkVisible(0, "after Abort")); err != nil {
				return err
			}
			continue
		}
		if err := errors.Join(p.close(), c.checkVisible(0, "before Commit"), p.commit(ctx, prepared)); err != nil {
			return err
		}
	}
	return c.checkVisible(len(c.elements), "at the end")
}

// checkVisible checks that readers see exactly the first n elements, once each.
func (c *checker) checkVisible(n int, when string) error {
	got, err := c.destination.read()
	if err != nil {
		return fmt.Errorf("reading %s: %w", when, err)
	}
	times := make([]int, len(c.elements))
next:
	for _, v := range got {
		for i := range c.elements {
			if reflect.DeepEqual(v, c.elements[i]) {
				times[i]++
				continue next
			}
		}
		return fmt.Errorf("%s, readers see %+v, which is not an input element", when, v)
	}
	r, ok := c.destination.newSink().untypedSink.(sink.Repeating)
	repeats := ok && r.Repeats() != ""
	for i, count := range times {
		v := c.elements[i]
		switch {
		case i < n && count == 0:
			return fmt.Errorf("%s, readers do not see %+v, which is committed", when, v)
		case repeats:
		case i >= n && count > 0:
			return fmt.Errorf("%s, readers see %+v, which is not committed", when, v)
		case count > 1:
			return fmt.Errorf("%s, readers see %+v %d times", when, v, count)
		}
	}
	return nil
}
