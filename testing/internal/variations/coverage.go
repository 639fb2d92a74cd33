package variations

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/canonical"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/contracts"
)

// A kind names a group of variations in messages. It completes "not checked with".
type kind string

const (
	backlogKind kind = "a backlog"
	promptKind  kind = "early watermarks"
	restartKind kind = "restarts"
	orderKind   kind = "other orders"
	tasksKind   kind = "several tasks"
)

// A check is the comparison of one transform, by its ID, in the variations of one kind.
type check struct {
	node int
	kind kind
}

// A coverage has, for each check, the transform that has prevented it in all variations so far, or nil.
type coverage map[check]*model.Node

// needsCheck reports whether variations of kind k can find a mistake in the user's code in n. A function without state can
// only keep a variable, which a restart shows.
func needsCheck(n *model.Node, k kind) bool {
	if n.Class == model.Source || len(n.Outputs) == 0 || !contracts.HasUserFunction(n) {
		return false
	}
	isKeyed := n.Kind == "DoKeyed" || n.Kind == "ParDoKeyed"
	readsGroups := !canonical.IsData(n.Inputs[0].Type)
	return k == restartKind || isKeyed || readsGroups || n.Traits.AwaitsWindows
}

// recordCoverage records the checks that one variation has made or omitted.
func (c *checker) recordCoverage(k kind, exempt exemptions) {
	for _, n := range c.baseline.pipeline.Nodes() {
		if k == "" || !needsCheck(n, k) {
			continue
		}
		id := check{n.ID, k}
		if obstacle, isKnown := c.coverage[id]; !isKnown || obstacle != nil {
			c.coverage[id] = c.obstacleTo(n, exempt[n])
		}
	}
}

// obstacleTo returns the nearest cause of the exemption of n. It returns nil if there is none, or the user has consented.
func (c *checker) obstacleTo(n *model.Node, causes map[*model.Node]bool) (nearest *model.Node) {
	if c.isExcepted(n) {
		return nil
	}
	for cause := range causes {
		if c.isExcepted(cause) {
			return nil
		}

		// A transform that differs by its own definition has no results to check. A reader of a side input does.
		if (cause != n || n.Traits.LooksUp) && (nearest == nil || cause.ID > nearest.ID) {
			nearest = cause
		}
	}
	return nearest
}

// checkCoverage returns an error for the first transform that a whole kind of variations has not compared.
func (c *checker) checkCoverage() error {
	missing := slices.DeleteFunc(slices.Collect(maps.Keys(c.coverage)), func(id check) bool { return c.coverage[id] == nil })
	if len(missing) == 0 {
		return nil
	}
	slices.SortFunc(missing, func(a, b check) int { return cmp.Or(a.node-b.node, cmp.Compare(a.kind, b.kind)) })

	var kinds []string
	for _, id := range missing {
		if id.node == missing[0].node {
			kinds = append(kinds, string(id.kind))
		}
	}
	p := c.baseline.pipeline
	n := p.Nodes()[slices.IndexFunc(p.Nodes(), func(n *model.Node) bool { return n.ID == missing[0].node })]
	obstacle := c.coverage[missing[0]]
	name := contracts.NameOf(p, obstacle)
	return fmt.Errorf("%v: %s: not checked with %s, because the results of %s at %v then differ by definition (docs/concepts/pace.md); to accept this, pass that name, as in CheckVariations(%q), and test the function in a pipeline of its own",
		n.Site, contracts.NameOf(p, n), strings.Join(kinds, " or "), name, obstacle.Site, name)
}
