package plan

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// Monotone marks a transform that retracts a result only if an element of its input is retracted, as an inner join does.
type Monotone struct{}

func (Monotone) isAnnotation() {}

// OnlyInserts reports whether a running job never retracts an element of c, even if the type of c allows that. An upgrade
// may still send retractions, to correct a sink.
func OnlyInserts(c *model.Collection) bool {
	if !mayRetract(c) {
		return true
	}
	n := c.Producer
	forwardsRetractions := n.Class == model.Fused && slices.ContainsFunc(n.Inputs, mayRetract)
	if !forwardsRetractions && annotationsOf[Monotone](n) == nil {
		return false
	}
	return !slices.ContainsFunc(n.Inputs, func(in *model.Collection) bool { return !OnlyInserts(in) })
}

func mayRetract(c *model.Collection) bool { return c.Windowing.TakenBack != nil }
