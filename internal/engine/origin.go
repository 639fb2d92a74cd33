package engine

import "github.com/millrace/millrace/internal/state/backend"

// The origin of an element is the key group of the key that produced it. Elements with the same origin stay in one
// task and in order.
//
// Elements that wait in a task for a side input or an asynchronous call are checkpointed under the key group that
// produced them. After rescaling, the task that restores such an element is therefore the same task that receives later
// elements from that key group. Otherwise a retraction could overtake the element that it retracts.

// originKeyGroup returns the origin key group of the element that the task emits. If no key is known, it is the first key group
// of the task.
func (t *Task) originKeyGroup() int {
	if t.originOverride != 0 {
		return t.originOverride - 1
	}
	if t.hooks.OutputKey != nil {
		if keys, k := t.hooks.OutputKey(); keys != nil {
			if hash := backend.HashOf(keys, k); hash != 0 {
				return backend.KeyGroup(hash, t.cfg.KeyGroups)
			}
		}
	}
	return t.firstKeyGroup
}

// setOriginKeyGroup overrides the origin key group of emitted elements until clearOriginKeyGroup is called.
func (t *Task) setOriginKeyGroup(group int) { t.originOverride = group + 1 }

func (t *Task) clearOriginKeyGroup() { t.originOverride = 0 }

func (c *Config) firstKeyGroup() int {
	if first, end := backend.OwnedGroups(c.KeyGroups, c.Index, c.Of); first < end {
		return first
	}
	return 0
}

// OriginKeyGroup returns the origin of o's current input element: the key group that produced it.
func (o *Op) OriginKeyGroup() int { return o.task.originKeyGroup() }

// SetOriginKeyGroup sets the origin key group of the buffered elements that o emits next. The caller must pass the result to
// RestoreOriginKeyGroup afterwards.
func (o *Op) SetOriginKeyGroup(origin int) (before int) {
	before = o.task.originOverride
	o.task.setOriginKeyGroup(origin)
	return before
}

// RestoreOriginKeyGroup undoes SetOriginKeyGroup.
func (o *Op) RestoreOriginKeyGroup(before int) { o.task.originOverride = before }

// ClearOriginKeyGroup undoes all calls of SetOriginKeyGroup.
func (o *Op) ClearOriginKeyGroup() { o.task.clearOriginKeyGroup() }

// FirstKeyGroup returns the key group under which the task stores state without a key.
func (o *Op) FirstKeyGroup() int { return o.task.firstKeyGroup }
