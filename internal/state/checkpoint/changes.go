package checkpoint

import (
	"encoding/binary"
	"iter"
)

// Changes is a task's state delta since the last checkpoint. The range deletions in Drops, each [start, end), apply
// first, then the deletions in DeletedKeys, then Puts. The slices are valid only during iteration.
//
// If the implementation has a Format method, the next
// checkpoint and all later ones use at least the manifest format version that the method returns.
type Changes interface {
	Drops() iter.Seq2[[]byte, []byte]
	DeletedKeys() iter.Seq[[]byte]
	Puts() iter.Seq2[[]byte, []byte]
}

// requireFormat raises the store's format version to the one that c requires.
func (s *Store) requireFormat(c Changes) {
	if c, ok := c.(interface{ Format() int }); ok {
		s.minFormatVersion = max(s.minFormatVersion, c.Format())
	}
}

// A DroppedState is the [Changes] that delete all entries of the state cell or ledger with this ID.
type DroppedState uint32

// Drops implements [Changes].
func (d DroppedState) Drops() iter.Seq2[[]byte, []byte] {
	return func(yield func(start, end []byte) bool) {
		yield(binary.BigEndian.AppendUint32(nil, uint32(d)), binary.BigEndian.AppendUint32(nil, uint32(d)+1))
	}
}

// DeletedKeys implements [Changes].
func (DroppedState) DeletedKeys() iter.Seq[[]byte] { return func(func([]byte) bool) {} }

// Puts implements [Changes].
func (DroppedState) Puts() iter.Seq2[[]byte, []byte] { return func(func(_, _ []byte) bool) {} }
