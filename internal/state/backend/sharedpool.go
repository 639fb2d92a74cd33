package backend

import "crypto/sha256"

// On a distributed runner, each key group has a task that saves its own copy of shared state, because key groups commit and
// move independently. This file lets the tasks of a process keep equal entries of those copies in memory only once.

// A Pool holds the immutable values that the tasks of a process have in common. It is safe for concurrent use.
type Pool interface {
	// Intern returns the value with the given digest. If there is none, it adds and returns the candidate.
	Intern(digest [sha256.Size]byte, candidate *Pooled) *Pooled
}

// A Pooled is a value in a [Pool]. It stays there as long as a task refers to the Pooled.
type Pooled struct{ Value any }

// SaveOwnCopy makes a task without [Peers] save its shared state in chunks, and pool the saved entries. It must be called
// before any state is loaded.
func (d *Store) SaveOwnCopy(pool Pool) { d.pool = pool }

// Intern returns the pooled value for the entries [from, to), which candidate holds.
//
// The entries are encoded again even if they have just been loaded. Equal stored bytes may have different schemas.
func (c *BroadcastStateTracker) Intern(from, to int, candidate *Pooled) *Pooled {
	t := c.cells
	encoded, err := t.appendPacked(append(t.shared.value[:0], t.state.prefix...), c.value.Pack(from, to))
	if err != nil { // saving the entries reports the error
		return candidate
	}
	if to-from == 1 { // a whole pane is too large to keep as scratch space
		t.shared.value = encoded
	}
	return t.state.pool.Intern(sha256.Sum256(encoded), candidate)
}

// poolChunk offers a chunk that has just been saved or loaded to the pool, if there is one.
func (c *BroadcastStateTracker) poolChunk(first int) {
	if c != nil && c.cells.state.pool != nil {
		c.value.Pool(first)
	}
}
