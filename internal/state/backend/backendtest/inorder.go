package backendtest

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
)

// SortedEntries returns a function that iterates over key ranges of m in order, as Load requires. If the counter
// argument is not nil, it is incremented for each entry visited.
func SortedEntries(m map[string][]byte, steps *int) func(start, end []byte) backend.Entries {
	keys := slices.Sorted(maps.Keys(m))
	return func(start, end []byte) backend.Entries {
		lo, _ := slices.BinarySearch(keys, string(start))
		hi, _ := slices.BinarySearch(keys, string(end))
		return &sortedMapIterator{m: m, keys: keys[lo:hi], at: -1, steps: steps}
	}
}

type sortedMapIterator struct {
	m     map[string][]byte
	keys  []string
	at    int
	steps *int
}

func (e *sortedMapIterator) Next() bool { return e.moveTo(e.at + 1) }

func (e *sortedMapIterator) Seek(key []byte) bool {
	n, _ := slices.BinarySearch(e.keys[e.at+1:], string(key))
	return e.moveTo(e.at + 1 + n)
}

func (e *sortedMapIterator) moveTo(at int) bool {
	e.at = at
	if e.steps != nil {
		*e.steps++
	}
	return at < len(e.keys)
}

func (e *sortedMapIterator) Key() []byte   { return []byte(e.keys[e.at]) }
func (e *sortedMapIterator) Value() []byte { return e.m[e.keys[e.at]] }
func (e *sortedMapIterator) Close() error  { return nil }

// NeverCanceled is a cancellation check for Load that never cancels.
func NeverCanceled() error { return nil }
