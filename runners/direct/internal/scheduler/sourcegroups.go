package scheduler

import (
	"errors"
	"math"
)

// This file is the part of a source task in the protocol of package sourcegroup.

// readHeldInput emits the input that a member of a source group has received before the group was held. The other
// members do the same, so the barrier or the end of the input follows the same transaction in all of them.
func (t *task) readHeldInput(o stepInput) error {
	endsInput := o.stopping || o.draining
	if t.groupMember == nil || t.Source().OpenSplitCount() == 0 || o.barrierToInject == 0 && !(endsInput && o.readSource) {
		return nil
	}

	// The hold at the end of the input is never released.
	if endsInput {
		t.groupMember.Hold()
	}
	if _, err := t.Source().Poll(math.MaxInt32, math.MaxInt32); err != nil || endsInput {
		return err
	}
	if !t.groupMember.Release() {
		return errors.New("internal error: a source has not emitted the input that precedes a checkpoint")
	}
	return nil
}
