package backend

import "math/bits"

// DefaultKeyGroups is the number of key groups that keys are hashed to. A key group is the unit
// of state, timers, checkpoint and rescaling. The number is fixed for the life of the state.
const DefaultKeyGroups = 128

// KeyGroup returns the group of a key with the given hash. It uses the hash's high bits;
// an [Index] uses the low ones.
func KeyGroup(hash uint64, groups int) int {
	hi, _ := bits.Mul64(hash, uint64(groups))
	return int(hi)
}

// HashWithinGroup returns a hash in the key group of the given one, which is otherwise determined by the random bits. The
// entries of one key thus stay in one task, but do not collide in its hash tables. The Store may be nil.
func (d *Store) HashWithinGroup(hash, random uint64) uint64 {
	if d == nil {
		return random
	}

	// This inverts KeyGroup. The set bit keeps the division from rounding down into the previous group.
	group := KeyGroup(hash, d.keyGroupCount)
	within, _ := bits.Div64(uint64(group), random|1<<32, uint64(d.keyGroupCount))
	return within
}

// OwnerOfGroup returns the index of the task that owns a key group, given n tasks. Each task owns a contiguous range.
func OwnerOfGroup(group, groups, n int) int { return group * n / groups }

// OwnedGroups returns the range of key groups that the task with the given index owns, given n tasks.
func OwnedGroups(groups, index, n int) (lo, hi int) {
	return (index*groups + n - 1) / n, ((index+1)*groups + n - 1) / n
}
