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

// OwnerOfGroup returns the index of the task that owns a key group, given n tasks. Each task owns a contiguous range.
func OwnerOfGroup(group, groups, n int) int { return group * n / groups }

// OwnedGroups returns the range of key groups that the task with the given index owns, given n tasks.
func OwnedGroups(groups, index, n int) (lo, hi int) {
	return (index*groups + n - 1) / n, ((index+1)*groups + n - 1) / n
}
