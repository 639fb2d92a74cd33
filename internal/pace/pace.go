// Package pace identifies the transforms whose final results depend, by definition, on how their input arrives. Tests that
// compare runs use it to tell these differences from mistakes.
//
// The final results of a transform are its elements, without those that a retraction or a later Accumulating pane of the
// same window has replaced. They do not include pane numbers, or the timestamps of a table's rows.
//
// Invariant: the rules are the rows of the table in docs/concepts/pace.md.
package pace

import (
	"strings"

	"github.com/millrace/millrace/model"
)

// Kinds is a set of circumstances on which results can depend.
type Kinds uint8

const (
	// Pace is the timing of elements relative to watermarks, processing time and checkpoints.
	Pace Kinds = 1 << iota
	// Order is the arrival order of elements. It also varies with the number of tasks.
	Order
	// Clock is the date and time at which the job runs.
	Clock
)

func (k Kinds) String() string {
	var names []string
	for bit, name := range []string{"pace", "order", "clock"} {
		if k&(1<<bit) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// Dependence returns the circumstances on which the final results of n depend, for input that is not late. It does not
// include those of upstream transforms, or of a user's function. It does include a side input that the function reads.
func Dependence(n *model.Node) Kinds { return dependence(n, true) }

// DependenceWithoutSides is like [Dependence], if no side input of n changes.
func DependenceWithoutSides(n *model.Node) Kinds { return dependence(n, false) }

func dependence(n *model.Node, sidesChange bool) (k Kinds) {
	for _, r := range rules {
		if r.matches(n) && (sidesChange || !r.needsChangingSide) {
			k |= r.kinds
		}
	}
	return k
}

// MayChange reports whether main elements can read a side input before it has its final contents.
func MayChange(side *model.Collection) bool { return firesEarly(side.Windowing.Strategy.Trigger) }

// OnlyTies reports whether n depends on the [Order] only among elements with equal timestamps.
func OnlyTies(n *model.Node) bool {
	for _, r := range rules {
		if r.kinds&Order != 0 && !r.onlyTies && r.matches(n) {
			return false
		}
	}
	return Dependence(n)&Order != 0
}
