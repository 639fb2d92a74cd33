package engine

import "github.com/millrace/millrace/model"

// needsEventTimes reports whether the timestamps assigned by src are used for event-time windowing.
func needsEventTimes(src *model.Node) bool {
	seen := map[*model.Node]bool{}
	var needs func(n *model.Node) bool
	needs = func(n *model.Node) bool {
		if seen[n] || n.Traits.Retimes {
			return false
		}
		seen[n] = true
		for _, out := range n.Outputs {
			if !out.Late && !IsGlobalWindowFn(out.Windowing.Strategy.Windows) {
				return true
			}
			for _, c := range out.Consumers {
				if needs(c.Node) {
					return true
				}
			}
		}
		return false
	}
	return needs(src)
}
