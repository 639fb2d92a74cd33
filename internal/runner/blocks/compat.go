package blocks

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model"
)

// This file lets a runner check the compatibility of two pipeline versions before it reads any state log.

// A Compatibility is the result of checking a stage's compatibility with its saved state.
type Compatibility struct {
	// Identity is the encoded logIdentity (transform, windowing and schemas) that describes the state after this pipeline
	// has restored it.
	Identity []byte
	// Rejected is the reason why the state cannot be restored, or "". Individual Upgrades may also be rejected.
	Rejected string
	Upgrades []schema.Upgrade
	// Dropped lists the saved state cells that the pipeline no longer declares.
	Dropped []string
}

// CheckCompatibility checks whether a stage can restore its saved state. savedIdentity is the Identity that this
// method returned for the earlier pipeline version, or nil.
func (j *Job) CheckCompatibility(stage int, savedIdentity []byte) (f Compatibility, err error) {
	var previous *logIdentity
	if savedIdentity != nil {
		if previous, err = decodeIdentity(savedIdentity); err != nil {
			return f, err
		}
	}
	t, now, err := j.newRestorableTask(context.Background(), j.Plan.Stages[stage], 0, previous, nil)
	if err != nil {
		return f, err
	}
	f.Identity, f.Upgrades = now.encode(), t.store.Upgrades()
	switch {
	case previous == nil:
	case previous.Kind != now.Kind:
		f.Rejected = fmt.Sprintf("it was a %s, and is now a %s", previous.Kind, now.Kind)
	case previous.Windows != now.Windows:
		f.Rejected = fmt.Sprintf("its windows were %s, and are now %s", previous.Windows, now.Windows)
	case previous.checkStateNotSwapped(now) != nil:
		f.Rejected = "it has no name, and the saved state may be that of another transform of its kind"
	default:
		f.Dropped = previous.cellsMissingFrom(now)
	}
	return f, t.Close()
}

// InputCoders returns the coder of each input of a stage. A source has none.
func (j *Job) InputCoders(stage int) (list []engine.BatchCoder) {
	if n := j.Plan.Stages[stage].Head; n.Class == model.Exchange {
		for i := range n.Inputs {
			list = append(list, j.ports[portKey{n, i}].coder)
		}
	}
	return list
}
