package inspect

import (
	"bytes"
	"container/heap"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A Summary holds the entry count, window count and size of a state.
type Summary struct {
	// Entries counts the keys. If the state is stored by window, a key counts once in each window.
	Entries int64
	// Windows is 0 if the state is stored by key.
	Windows int64
	// Bytes is the size before compression, without indexes.
	Bytes int64
}

// Summarize scans the state without decoding it. Its memory does not depend on the size of the state or of a key.
func (s *State) Summarize() (sum Summary, err error) {
	var last model.Window
	err = s.Scan(0, backend.DefaultKeyGroups, nil, true, func(e *backend.StoredEntry) error {
		if sum.Entries, sum.Bytes = sum.Entries+1, sum.Bytes+e.Bytes; e.Window != last {
			sum.Windows, last = sum.Windows+1, e.Window
		}
		return nil
	})
	return sum, s.WrapError(err)
}

// A LargeKey is the size of a key, or of one of its windows if the state is stored by window.
type LargeKey struct {
	State  *State
	Key    []byte
	Window model.Window
	Bytes  int64
}

// LargestKeys returns the n largest entries of the keyed states, largest first. It holds no more than n in memory.
func LargestKeys(states []*State, n int) ([]LargeKey, error) {
	var h largeKeyMinHeap
	for _, s := range states {
		if !s.Keyed() || n <= 0 {
			continue
		}
		if err := s.Scan(0, backend.DefaultKeyGroups, nil, true, func(e *backend.StoredEntry) error {
			if len(h) == n && e.Bytes > h[0].Bytes {
				heap.Pop(&h)
			}
			if len(h) < n {
				heap.Push(&h, LargeKey{s, bytes.Clone(e.Key), e.Window, e.Bytes})
			}
			return nil
		}); err != nil {
			return nil, s.WrapError(err)
		}
	}
	var keys []LargeKey
	for len(h) > 0 {
		keys = append(keys, heap.Pop(&h).(LargeKey))
	}
	slices.Reverse(keys)
	return keys, nil
}

type largeKeyMinHeap []LargeKey

func (h largeKeyMinHeap) Len() int           { return len(h) }
func (h largeKeyMinHeap) Less(i, j int) bool { return h[i].Bytes < h[j].Bytes }
func (h largeKeyMinHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *largeKeyMinHeap) Push(k any)        { *h = append(*h, k.(LargeKey)) }

func (h *largeKeyMinHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
