package variations

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/oneline"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/contracts"
)

// A difference has the final results of one transform in two runs.
type difference struct {
	node             *model.Node
	scripted, varied []element
	// example is a result that one run has more often than the other.
	example element
}

// A comparison searches upstream from the ends of a pipeline. It stops at a collection that is equal in both runs, because the
// messages within a composite transform may differ without any effect.
type comparison struct {
	scripted, varied *results
	exempt           exemptions
	// differs has the result of visit.
	differs map[*model.Collection]bool
	causes  []*difference
}

// compare returns the transforms whose results differ although their inputs do not, in the order of the pipeline.
func compare(scripted, varied *results, exempt exemptions) []*difference {
	c := &comparison{scripted: scripted, varied: varied, exempt: exempt, differs: map[*model.Collection]bool{}}
	for _, n := range scripted.pipeline.Nodes() {
		if slices.ContainsFunc(n.Outputs, func(out *model.Collection) bool { return len(out.Consumers) > 0 }) {
			continue
		}
		inputsDiffer := c.visitInputs(n)
		if rows, hasKeys := scripted.rowsOf(n); hasKeys && !inputsDiffer && !c.exempt.has(n) {
			variedRows, _ := varied.rowsOf(n)
			if d := differenceOf(n, rows, variedRows); d != nil {
				c.causes = append(c.causes, d)
			}
		}
	}
	slices.SortStableFunc(c.causes, func(a, b *difference) int { return a.node.ID - b.node.ID })
	return c.causes
}

func (c *comparison) visitInputs(n *model.Node) (anyDiffers bool) {
	for _, in := range n.Inputs {
		if _, isVisited := c.differs[in]; !isVisited {
			c.differs[in] = c.visit(in)
		}
		anyDiffers = anyDiffers || c.differs[in]
	}
	return anyDiffers
}

// visit reports whether a collection differs. If its final results are unknown, its inputs stand for it.
func (c *comparison) visit(out *model.Collection) bool {
	n := out.Producer
	if !hasKnownResults(out) || c.exempt.has(n) {
		return c.visitInputs(n)
	}
	d := differenceOf(n, c.scripted.elements[out.ID], c.varied.elements[out.ID])
	if d != nil && !c.visitInputs(n) {
		c.causes = append(c.causes, d)
	}
	return d != nil
}

// messageType matches the types that only pass between the parts of a built-in transform.
var messageType = regexp.MustCompile(`millrace/internal/transforms/|millrace/transforms\.[a-z]`)

func hasKnownResults(c *model.Collection) bool {
	hasUntracedPanes := hasAccumulatingPanes(c) && paneOrigin(c) == nil
	return !hasUntracedPanes && canRead(c.Type) && !messageType.MatchString(c.Type.PkgPath()+"."+c.Type.Name())
}

func differenceOf(n *model.Node, scripted, varied []element) *difference {
	a, b := countFinal(scripted), countFinal(varied)
	for _, e := range slices.Concat(scripted, varied) {
		if a[e.result] != b[e.result] {
			return &difference{node: n, scripted: scripted, varied: varied, example: e}
		}
	}
	return nil
}

// countFinal counts the elements that are neither retracted nor replaced.
func countFinal(elements []element) map[result]int {
	counts := map[result]int{}
	for _, e := range elements {
		switch {
		case e.pane != nil && e.pane.isReplaced:
		case e.isRetraction:
			counts[e.result]--
		default:
			counts[e.result]++
		}
	}
	return counts
}

func (d *difference) report(p *model.Pipeline, v variation) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%v: %s: the results differ %s\n", d.node.Site, contracts.NameOf(p, d.node), v.circumstance)
	fmt.Fprintf(&b, "  key:         %s\n", oneline.Escape(d.example.key))
	if d.example.window != model.GlobalWindow {
		fmt.Fprintf(&b, "  window:      %v\n", d.example.window)
	}
	fmt.Fprintf(&b, "  as scripted: %s\n", d.describe(d.scripted, d.varied))
	fmt.Fprintf(&b, "  as varied:   %s\n", d.describe(d.varied, d.scripted))

	remedy := v.remedy
	if len(d.node.Outputs) == 0 && v.changes != 0 {
		remedy = sinkRemedy
	}
	fmt.Fprintf(&b, "  usual cause: %s", remedy)
	return errors.New(b.String())
}

// describe lists one run's results for the key of the example. Those that the other run lacks come first.
func (d *difference) describe(own, other []element) string {
	const maxShown = 6
	counts, otherCounts := countFinal(own), countFinal(other)
	var differing, common []string
	for _, e := range own {
		count := counts[e.result]
		if e.key != d.example.key || e.window != d.example.window || count == 0 {
			continue
		}
		delete(counts, e.result)
		text := oneline.Escape(e.shown)
		if count < 0 {
			text += " (retracted, but never emitted)"
		} else if count > 1 {
			text += fmt.Sprintf(" (%d times)", count)
		}
		if count != otherCounts[e.result] {
			differing = append(differing, text)
		} else {
			common = append(common, text)
		}
	}

	texts := append(differing, common...)
	if len(texts) > maxShown {
		texts = append(texts[:maxShown], fmt.Sprintf("and %d more", len(texts)-maxShown))
	}
	return cmp.Or(strings.Join(texts, "\n               "), "nothing")
}
