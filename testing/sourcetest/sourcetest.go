// Package sourcetest checks that a source meets the contract of package source. The splits must contain each element
// exactly once, and reading must resume correctly from every position. The watermark must never regress or pass
// unread elements. Dynamic splitting must not lose elements. A source that discovers splits must distinguish new
// splits from known ones. The Fill method of a [source.Filler] must return the same elements as Read. Exactly-once
// processing depends on this contract, which failure-free tests barely exercise.
//
//	func TestMySource(t *testing.T) {
//		sourcetest.Check(t, mySource, []string{"what", "it", "holds"})
//	}
//
// Check complements a connector's own tests of parsing and errors. Its running time is quadratic in the number of
// elements, so use a few dozen elements in several splits.
//
// Invariant: the checks are deterministic, because random choices use fixed seeds.
package sourcetest

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// An Option configures [Check].
type Option func(*options)

type options struct {
	now               time.Time
	allowLateElements bool
}

// Now sets the processing time passed to a source.Clocked reader. The default is one hour after the epoch.
func Now(t time.Time) Option { return func(o *options) { o.now = t } }

// SomeAreLate allows elements with timestamps earlier than the watermark. Use it if some elements violate the
// source's watermark heuristic.
func SomeAreLate() Option { return func(o *options) { o.allowLateElements = true } }

// Check reads src in many ways and fails t if src violates its contract. The want argument lists the elements of src
// in any order; they are compared with [reflect.DeepEqual].
//
// A bounded source is read to its end, even if it pauses. An unbounded source is read until all splits are idle, so
// a source that is never idle cannot be checked. A source.Clocked reader is also read until it is idle, because its
// clock does not advance.
func Check[T any](t testing.TB, src source.Source[T], want []T, opts ...Option) {
	t.Helper()
	if err := verify(src, want, opts...); err != nil {
		t.Errorf("sourcetest: %v", err)
	}
}

// verify is like Check, but returns the first contract violation.
func verify[T any](src source.Source[T], want []T, opts ...Option) error {
	return check(src, untypedOpenFuncOf(src), toAnySlice(want), opts)
}

func check(src untypedSource, open untypedOpenFunc, want []any, opts []Option) error {
	o := options{now: time.Unix(3600, 0)}
	for _, opt := range opts {
		opt(&o)
	}
	c := &checker{src: src, opener: open, options: o, now: model.TimestampOf(o.now), maxElements: len(want) + 1}
	if v, ok := source.As[source.Validator](src); ok {
		if err := v.Validate(); err != nil {
			return fmt.Errorf("validating: %w", err)
		}
	}
	var checked []source.Split
	for _, hint := range []int{1, 2, 3, 7} {
		splits, err := c.listSplits(hint)
		if err != nil {
			return fmt.Errorf("listing splits with hint %d: %w", hint, err)
		}
		if err := c.checkCoverage(splits, want); err != nil {
			return fmt.Errorf("with hint %d, in %s: %w", hint, plural.Format(len(splits), "split"), err)
		}

		// Many sources ignore the hint. The checks are deterministic, so they would repeat the same calls.
		if checked != nil && reflect.DeepEqual(splits, checked) {
			continue
		}
		checked = slices.Clone(splits)

		for _, s := range splits {
			if err := c.checkSplit(s); err != nil {
				return fmt.Errorf("split %q of %d: %w", s.ID, len(splits), err)
			}
		}
		if err := c.checkConcurrent(splits, want); err != nil {
			return fmt.Errorf("with hint %d, %s read concurrently: %w", hint, plural.Format(len(splits), "split"), err)
		}
		if err := c.checkRandomSplitAndResume(splits, want); err != nil {
			return fmt.Errorf("with hint %d, in %s: %w", hint, plural.Format(len(splits), "split"), err)
		}
		if err := c.checkSplitDiscovery(splits); err != nil {
			return fmt.Errorf("with hint %d: %w", hint, err)
		}
	}
	return nil
}

// A checker checks one source.
type checker struct {
	options
	src         untypedSource
	opener      untypedOpenFunc
	now         model.Timestamp
	maxElements int // maximum number of elements per reader
}

// An element is an emitted value and its timestamp.
type element struct {
	Value any
	At    model.Timestamp
}

func (c *checker) listSplits(hint int) ([]source.Split, error) {
	splits, err := c.src.Splits(ctx, hint)
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, s := range splits {
		if seen[s.ID] {
			return nil, fmt.Errorf("two splits have the ID %q; IDs must be unique to identify splits after a restart", s.ID)
		}
		seen[s.ID] = true
	}
	return splits, nil
}

// checkCoverage checks that the splits together contain exactly the elements of want.
func (c *checker) checkCoverage(splits []source.Split, want []any) error {
	var got []any
	for _, s := range splits {
		elements, err := c.readAll(s)
		if err != nil {
			return fmt.Errorf("split %q: %w", s.ID, err)
		}
		for _, e := range elements {
			got = append(got, e.Value)
		}
	}
	return checkSameElements(want, got)
}

// readAll returns all elements of a split.
func (c *checker) readAll(s source.Split) ([]element, error) {
	r, err := c.openReader(s)
	if err != nil {
		return nil, err
	}
	if err := r.readRemaining(); err != nil {
		return nil, err
	}
	return r.elementsRead, r.close()
}

// checkSameElements returns an error unless the two slices contain the same elements, in any order.
func checkSameElements(want, got []any) error {
	used := make([]bool, len(got))
next:
	for _, w := range want {
		for i, g := range got {
			if !used[i] && reflect.DeepEqual(w, g) {
				used[i] = true
				continue next
			}
		}
		return fmt.Errorf("the element %+v is missing or occurs too few times: got %d elements, want %d", w, len(got), len(want))
	}
	for i, g := range got {
		if !used[i] {
			return fmt.Errorf("the element %+v is unexpected or duplicated: got %d elements, want %d", g, len(got), len(want))
		}
	}
	return nil
}
