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
		return &sortedMapIterator{m: m, keys: keys[lo:hi], pos: -1, steps: steps}
	}
}

type sortedMapIterator struct {
	m     map[string][]byte
	keys  []string
	pos   int
	steps *int
}

func (e *sortedMapIterator) Next() bool { return e.moveTo(e.pos + 1) }

func (e *sortedMapIterator) Seek(key []byte) bool {
	n, _ := slices.BinarySearch(e.keys[e.pos+1:], string(key))
	return e.moveTo(e.pos + 1 + n)
}

func (e *sortedMapIterator) moveTo(at int) bool {
	e.pos = at
	if e.steps != nil {
		*e.steps++
	}
	return at < len(e.keys)
}

func (e *sortedMapIterator) Key() []byte   { return []byte(e.keys[e.pos]) }
func (e *sortedMapIterator) Value() []byte { return e.m[e.keys[e.pos]] }
func (e *sortedMapIterator) Close() error  { return nil }

// NeverCanceled is a cancellation check for Load that never cancels.
func NeverCanceled() error { return nil }
