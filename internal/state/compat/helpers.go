package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file recognizes the helper transforms that the library adds to a pipeline. A checkpoint of an earlier release may
// lack them although the user has changed nothing.

// isHelperOfEarlierRelease reports whether n is a helper transform that may be missing from the checkpoint only because
// an earlier release of Millrace did not add it.
func (u *Upgrade) isHelperOfEarlierRelease(n *model.Node) bool {
	owners, _ := u.plan.Pipeline.Owners(n)
	return (!u.hasDigests() || MayStartEmpty(n)) && u.isNew(n) && n.Traits.KeepsTable && slices.ContainsFunc(owners, func(name string) bool {
		_, known := u.savedTransforms[name]
		return known
	})
}

// isFedByNewHelper reports whether one of the origins of an input is such a helper.
func (u *Upgrade) isFedByNewHelper(in *Input) bool {
	return slices.ContainsFunc(in.Origins, func(c *model.Collection) bool { return u.isHelperOfEarlierRelease(c.Producer) })
}

// MayStartEmpty reports whether n is the helper of sqlio.Mirror, which early checkpoints lack although they record all
// consumers. The helper forwards every change, so without the earlier rows it only fails to restore those rows.
func MayStartEmpty(n *model.Node) bool { return n.Traits.ForwardsChanges && feedsMirrorKey(n) }

// feedsMirrorKey reports whether a nearest consumer of n is a sink that identifies rows by a key of its own.
func feedsMirrorKey(n *model.Node) bool {
	return slices.ContainsFunc(n.Outputs[0].Consumers, func(c model.Consumer) bool {
		return mirrorKeyOf(c.Node) != nil || !isConsumer(c.Node) && feedsMirrorKey(c.Node)
	})
}

// An OptionalState is the function of a keyed transform that forwards a stream, and whose output is valid even if its state
// starts empty. Such a transform is part of the paths to its consumers, so adding it leaves them with the same origins.
type OptionalState interface{ StateIsOptional() }

func hasOptionalState(n *model.Node) bool {
	for _, fn := range plan.FunctionsOf(n) {
		if _, ok := fn.(OptionalState); ok {
			return true
		}
	}
	return false
}
