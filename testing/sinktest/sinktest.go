// Package sinktest checks that a sink does what package sink demands: readers see nothing
// before it is committed, and then see each element once, however often the process dies.
// Exactly-once depends on this, and a run without failures hardly tests it.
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
// Check writes to many places, one after another. In each of them, several processes follow
// each other, as they do when a run fails and is started again. They die before they prepare,
// between prepare and commit, or after a commit that nobody has noted yet. The next one goes on
// from the last checkpoint, with more writers or fewer.
//
// A process that dies here cannot end the goroutines that the sink has started. If these still
// send what was written before, let Write wait for them in the test.
//
// Use it in addition to a connector's own tests, which know its options and errors.
//
// The invariant: a sink is always checked in the same way. Random choices have fixed seeds.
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

// A Place is where a sink writes to.
type Place[T any] struct {
	// Sink makes a sink that writes there, as a new process does. The sinks that it makes share
	// nothing else.
	Sink func() sink.Sink[T]
	// Read returns the elements that readers see there, in any order.
	Read func() ([]T, error)
}

// An Option adjusts a [Check].
type Option func(*options)

type options struct {
	places  int
	zombies bool
}

// Places sets how many places are written to. The default is 40. Use fewer if the medium is slow.
func Places(n int) Option { return func(o *options) { o.places = n } }

// Zombies lets processes go on writing after the next one has begun. Use it if the sink keeps
// them out, as a database can. The direct runner locks its state directory, and so has no zombies.
func Zombies() Option { return func(o *options) { o.zombies = true } }

// Check writes elements through the sink of each place, and fails t if the sink breaks a
// promise. No two elements may be equal ([reflect.DeepEqual]). Some tens of them are enough.
// Place returns another place in each call, and nothing is there yet.
//
// If a sink says that it repeats ([sink.Repeating]), Check only looks for lost elements. A writer that is a
// [sink.AllWriter] gets some elements by WriteAll, and the others by Write.
func Check[T any](t testing.TB, elements []T, place func(testing.TB) Place[T], opts ...Option) {
	t.Helper()
	if err := verify(t.Context(), elements, func() Place[T] { return place(t) }, opts...); err != nil {
		t.Errorf("sinktest: %v", err)
	}
}

// verify is Check, but returns the first broken promise.
func verify[T any](ctx context.Context, elements []T, place func() Place[T], opts ...Option) error {
	return checkPlaces(ctx, boxed(elements), func() untypedPlace { return untyped(place()) }, opts)
}

func checkPlaces(ctx context.Context, elements []any, place func() untypedPlace, opts []Option) error {
	o := options{places: 40}
	for _, opt := range opts {
		opt(&o)
	}
	for seed := range uint64(o.places) {
		c := &checker{
			options: o, place: place(), elements: elements, rng: rand.New(rand.NewPCG(seed, 0)),
			owner: fmt.Sprintf("%016x", rand.Uint64()), // of no other run that writes to the same medium
		}
		err := c.check(ctx)
		if buried := c.bury(ctx); err == nil {
			err = buried
		}
		if err != nil {
			return fmt.Errorf("%w\nThis is what was done in place %d:\n  %s", err, seed, strings.Join(c.story, "\n  "))
		}
	}
	return nil
}

// A checker checks a sink in one place.
type checker struct {
	options
	place    untypedPlace
	elements []any
	rng      *rand.Rand
	owner    string
	saved    checkpoint
	dead     []*process
	story    []string // for whoever must find the fault
}

// A checkpoint is what the next process knows of those before it.
type checkpoint struct {
	id       uint64             // 0 if there is none
	elements int                // how many elements were written before it
	prepared []sink.Committable // that may not be committed yet
}

func (c *checker) tell(format string, args ...any) {
	c.story = append(c.story, fmt.Sprintf(format, args...))
}

// check lets processes follow each other until all elements are written.
func (c *checker) check(ctx context.Context) error {
	if v, ok := c.place.sink().untypedSink.(sink.Validator); ok {
		if err := v.Validate(); err != nil {
			return fmt.Errorf("validating: %w", err)
		}
	}
	if c.rng.IntN(8) == 0 {
		return c.withoutCheckpoints(ctx)
	}
	const mostDeaths = 5
	for deaths := c.rng.IntN(mostDeaths + 1); ; deaths-- {
		ended, err := c.process(ctx, deaths > 0)
		if err != nil {
			return err
		}
		if ended {
			return c.sees(len(c.elements), "at the end")
		}
	}
}

// withoutCheckpoints writes all elements in a run that has no state directory.
func (c *checker) withoutCheckpoints(ctx context.Context) error {
	c.owner = ""
	for _, fails := range []bool{true, false} {
		p, err := c.start(ctx)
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
			c.tell("its readers may see elements before a commit")
			return errors.Join(p.commit(ctx, prepared), p.close(), c.sees(len(c.elements), "at the end"))
		}
		if fails {
			c.tell("the run fails, and its output is removed")
			if err := errors.Join(p.close(), p.abort(ctx, prepared), c.sees(0, "after Abort")); err != nil {
				return err
			}
			continue
		}
		if err := errors.Join(p.close(), c.sees(0, "before Commit"), p.commit(ctx, prepared)); err != nil {
			return err
		}
	}
	return c.sees(len(c.elements), "at the end")
}

// sees checks that readers see the first n elements, once each, and no others.
func (c *checker) sees(n int, when string) error {
	got, err := c.place.read()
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
		return fmt.Errorf("%s, readers see %+v, which is no element", when, v)
	}
	r, ok := c.place.sink().untypedSink.(sink.Repeating)
	repeats := ok && r.Repeats() != ""
	for i, seen := range times {
		v := c.elements[i]
		switch {
		case i < n && seen == 0:
			return fmt.Errorf("%s, readers do not see %+v, which is committed", when, v)
		case repeats:
		case i >= n && seen > 0:
			return fmt.Errorf("%s, readers see %+v, which is not committed", when, v)
		case seen > 1:
			return fmt.Errorf("%s, readers see %+v %d times", when, v, seen)
		}
	}
	return nil
}
