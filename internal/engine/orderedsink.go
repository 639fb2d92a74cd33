package engine

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// An OrderedSink needs the elements of each origin key group in one shard and in order, although they are all inserts.
type OrderedSink interface{ NeedsOrder() }

// feedsOrderedSink reports whether the reshuffle n distributes elements to the shards of an OrderedSink.
func feedsOrderedSink(n *model.Node) bool {
	return slices.ContainsFunc(n.Outputs[0].Consumers, func(c model.Consumer) bool {
		spec, isSink := c.Node.Spec.(interface{ Writes() any })
		if !isSink {
			return false
		}
		_, isOrdered := spec.Writes().(OrderedSink)
		return isOrdered
	})
}
