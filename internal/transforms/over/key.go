package over

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// An overKey is the per-key state of CombineOver.
type overKey[V, A, O any] struct {
	// Elements is in timestamp order, and ends with the elements still waiting for the watermark. Earlier elements are kept
	// while they may contribute to another result or be corrected.
	Elements []overElement[V]
	// Passed is the number of elements that the watermark has passed.
	Passed int
	// Results holds the result of each element that the watermark has passed. It is empty without a Lateness.
	Results []overResult[O]
	Fold    foldedKey[V, A]
}

// Key is the exported name of a stored type.
type Key[V, A, O any] = overKey[V, A, O]

type overElement[V any] struct {
	At    model.Timestamp
	Value V
}

// An overResult is the CombineOver result of one element. The Said field is the number of panes emitted for the
// element. It stays 0 if there is no Lateness, because results are then never corrected.
type overResult[O any] struct {
	Said   int64
	Result O
}

// indexAtOrAfter returns the index of the first element at or after a time.
func (k *overKey[V, A, O]) indexAtOrAfter(at model.Timestamp) int {
	i, end := 0, len(k.Elements)
	if end > 0 && k.Elements[end-1].At < at { // most elements come in order
		return end
	}
	for i < end {
		if mid := (i + end) / 2; k.Elements[mid].At < at {
			i = mid + 1
		} else {
			end = mid
		}
	}
	return i
}

// insert adds an element after those with the same timestamp, and returns its index.
func (k *overKey[V, A, O]) insert(at model.Timestamp, v *V) int {
	i := k.indexAtOrAfter(at + 1)
	if e := (overElement[V]{at, *v}); i == len(k.Elements) {
		k.Elements = append(k.Elements, e)
	} else {
		k.Elements = slices.Insert(k.Elements, i, e)
	}
	return i
}

// removeFirst removes the first n elements.
func (k *overKey[V, A, O]) removeFirst(n int) {
	k.Elements = dropFirstN(k.Elements, n)
	k.Results = dropFirstN(k.Results, min(n, len(k.Results)))
	k.Passed -= n
	k.Fold.First = max(0, k.Fold.First-n)
}

// dropFirstN removes the first n elements of s. It normally reslices s. It copies the remaining elements only if there
// are at most n of them, or if reslicing would retain much more memory than they need.
func dropFirstN[T any](s []T, n int) []T {
	rest := s[n:]
	maxCap := 4*len(rest) + 1024
	switch {
	case n == 0:
		return s
	case len(rest) > n && cap(rest) <= maxCap:
		clear(s[:n])
		return rest
	case len(rest) <= n && cap(s) <= maxCap:
		copy(s, rest)
		clear(s[len(rest):])
		return s[:len(rest)]
	}
	return append(make([]T, 0, len(rest)+len(rest)/4), rest...)
}
