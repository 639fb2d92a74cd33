package checkpoint

import (
	"encoding/binary"
	"iter"
)

// Changes is a task's state delta since the last checkpoint. The range deletions in Drops, each [start, end), apply
// first, then the deletions in DeletedKeys, then Puts. The slices are valid only during iteration.
type Changes interface {
	Drops() iter.Seq2[[]byte, []byte]
	DeletedKeys() iter.Seq[[]byte]
	Puts() iter.Seq2[[]byte, []byte]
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
