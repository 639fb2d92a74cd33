package variations

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/pace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/contracts"
)

// exemptions has the transforms whose results may differ in a variation. The values are the causes: the transform itself, or
// those upstream.
type exemptions map[*model.Node]map[*model.Node]bool

func (e exemptions) has(n *model.Node) bool { return len(e[n]) > 0 }

func (c *checker) isExcepted(n *model.Node) bool {
	return contracts.IsNamed(c.baseline.pipeline, n, c.Except...)
}

// exemptions returns the transforms that differ by definition or by the user's intent, and those that inherit such a difference.
func (c *checker) exemptions(varied *results, changes pace.Kinds) exemptions {
	causes := exemptions{}
	for _, n := range c.baseline.pipeline.Nodes() {
		causes[n] = map[*model.Node]bool{}
		isSame := hasSameOutput(n, c.baseline, varied)

		readsChange := c.queriesChangingTable(n)
		for port, in := range n.Inputs {
			if n.Traits.LooksUp && port > 0 {
				mayDiffer := causes.has(in.Producer) || changes != 0 && pace.MayChange(in)
				if isSame || !mayDiffer || isConstant(n, in, c.baseline, varied) {
					continue
				}
				readsChange = true
			}
			maps.Copy(causes[n], causes[in.Producer])
		}

		// A composite such as a foreign-key join turns its own changelog into a table again.
		if n.Traits.KeepsTable && len(n.Outputs) > 0 && n.Outputs[0].Windowing.TakenBack != nil {
			maps.DeleteFunc(causes[n], func(cause *model.Node, _ bool) bool { return cause.Traits.EmitsChanges && cause.Site == n.Site })
		}

		dependence := pace.DependenceWithoutSides(n)
		if pace.OnlyTies(n) && !slices.ContainsFunc(n.Inputs, c.baseline.hasTies) {
			dependence &^= pace.Order
		}
		switch {
		case isSame && causes.has(n) && absorbsDifference(n, c.baseline, varied, changes):
			clear(causes[n])
		case !isSame && (c.isExcepted(n) || dependence&changes != 0 || readsChange || emitsLoads(n)):
			causes[n][n] = true
		}
	}
	return causes
}

// absorbsDifference reports whether the consumers of n, which has emitted the same elements, can be compared again. A built-in
// consumer may depend on their order, and is exempt only in a variation of the order.
func absorbsDifference(n *model.Node, a, b *results, changes pace.Kinds) bool {
	return !slices.ContainsFunc(n.Outputs, func(out *model.Collection) bool {
		first, second := a.elements[out.ID], b.elements[out.ID]
		isReordered := changes&pace.Order == 0 && !slices.EqualFunc(first, second, isSameUpdate)
		return isReordered || differenceOf(n, first, second) != nil
	})
}

// hasSameOutput reports whether the consumers of n are known to have received the same elements, with the same timestamps.
func hasSameOutput(n *model.Node, a, b *results) bool {
	type emission struct {
		result
		port         int
		timestamp    model.Timestamp
		isRetraction bool
	}
	count := func(r *results) map[emission]int {
		counts := map[emission]int{}
		for port, out := range n.Outputs {
			for _, e := range r.elements[out.ID] {
				counts[emission{e.result, port, e.timestamp, e.isRetraction}]++
			}
		}
		return counts
	}
	isUnknown := func(out *model.Collection) bool { return !canRead(out.Type) }
	return len(n.Outputs) > 0 && !slices.ContainsFunc(n.Outputs, isUnknown) && maps.Equal(count(a), count(b))
}
