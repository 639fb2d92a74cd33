package upgrades

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// unverifiableOps are the operations whose results a replay of the stored rows cannot always reproduce.
var unverifiableOps = []string{"clock filter", "clock map", "counter", "ignore retractions", "read pane", "side input", "windows"}

func (n node) buildUnverifiable(w *world, name string, a rows) (out rows) {
	switch n.Op {
	case "clock filter":
		return transforms.Filter(a, func(r row) bool { return (r.Value+w.today.Load())%(n.Coef+2) != 0 })
	case "clock map":
		return mapRows(a, func(r row) row { return model.KVOf(r.Key, r.Value+n.Coef*w.today.Load()) }, transforms.KeepsKeys())
	case "counter":
		return stamped(a, &w.counter, transforms.KeepsKeys())
	case "ignore retractions":
		return withoutRetractions(a)
	case "read pane":
		return transforms.MapElement(a, func(e model.Element[row]) row {
			if e.Pane.Retraction {
				return model.KVOf[int64, int64](e.Value.Key, 0)
			}
			return model.KVOf(e.Value.Key, e.Value.Value+n.Coef)
		}, model.WithRetractions(), transforms.KeepsKeys())
	case "side input":
		side := transforms.AsSingleton(transforms.CreateList(a.Pipeline(), []int64{2}, model.Name(name+" factor")))
		return transforms.MapWith(a, side, func(r row, f int64) row { return model.KVOf(r.Key, r.Value*f+n.Coef) }, model.Name(name))
	case "windows":
		return transforms.Window(sum(transforms.Window(a, hourlyRetracting), name), tableWindows)
	}
	return out
}

// upstream returns the node i and the nodes that feed it.
func (p pipeline) upstream(i int) []int {
	all := []int{i}
	if i < len(sourceOps) {
		return all
	}
	all = append(all, p.upstream(p[i].In[0])...)
	if slices.Contains([]string{"flatten", "join", "left join", "full join", "semi join", "anti join", "foreign key", "left foreign key"}, p[i].Op) {
		all = append(all, p.upstream(p[i].In[1])...)
	}
	return all
}

func (p pipeline) dependsOn(i int, ops ...string) bool {
	return slices.ContainsFunc(p.upstream(i), func(j int) bool { return slices.Contains(ops, p[j].Op) })
}

func (p pipeline) sinks() (all []int) {
	for i, n := range p {
		if isSink(n) && n.Op != "removed" {
			all = append(all, i)
		}
	}
	return all
}

// A trial takes a pipeline with unverifiable operations through edits and restarts.
type trial struct {
	*world
	r *rand.Rand
	p pipeline
	// named holds the nodes that a plan or report has named.
	named   map[int]bool
	history strings.Builder
	// firstAdded is the first node that the latest accepted edit has added, or that the pipeline has if there was none.
	firstAdded int
}

// The guarantees of docs/operations/rebuilds.md hold for functions that read the clock, the pane or a counter, and for
// side inputs and windows:
//
//   - An unchanged program always starts, and the start never makes a sink less right.
//   - After an edit, each result equals that of a run from scratch, or it or a transform upstream of it has been named.
//   - A mirror that is moved or rekeyed equals its table in the end, or the job asks to empty the table.
func TestResultsAreRightOrNamed(t *testing.T) { forEachSeed(t, checkGuarantees) }

func checkGuarantees(t *testing.T, r *rand.Rand) {
	x := &trial{world: newWorld(t), r: r, named: map[int]bool{}}
	x.runner.Checkpoints.AllowDropped = true
	for _, op := range sourceOps {
		x.p = append(x.p, node{Op: op})
	}
	for range 2 + r.IntN(4) {
		if r.IntN(3) == 0 {
			x.p = x.p.with(r, unverifiableOps)
		}
		x.p = x.p.withTransform(r)
	}
	for range 2 + r.IntN(3) {
		x.p = x.p.with(r, sinkOps)
	}
	if !x.isValid(x.p) {
		x.p = slices.Clone(x.p[:len(sourceOps)]).with(r, unverifiableOps).with(r, sinkOps[:3])
	}

	for version := range 2 + r.IntN(2) {
		if version > 0 {
			x.edit()
		}
		x.addRandomEvents(r, r.IntN(40/(1+2*version)))
		x.nextDay += r.Int64N(2)
		if r.IntN(3) == 0 {
			x.start(1 + r.Int64N(100))
		}
		x.start(-1)
		x.checkUnchangedRestart()
	}
	x.checkFinalResults()
}

// isValid reports whether a pipeline has no construction error.
func (x *trial) isValid(p pipeline) bool {
	var graph model.Pipeline
	p.build(x.world)(&graph)
	return graph.Err() == nil
}

// edit deploys a random edit, unless the plan rejects it.
func (x *trial) edit() {
	x.redeploy()
	edited := x.p.edit(x.r)
	if x.r.IntN(4) == 0 {
		edited = edited.with(x.r, unverifiableOps).with(x.r, sinkOps)
	}
	if x.isValid(edited) && x.diff(edited.build(x.world)).Err(true) == nil {
		x.firstAdded = len(x.p)
		x.p = edited
		return
	}
	x.deployment--
}

// start runs the pipeline, and notes the nodes that the plan and the report name.
func (x *trial) start(killAfter int64) {
	x.killAfter.Store(-1)
	diff := x.diff(x.p.build(x.world))
	x.runner.Parallelism = 1 + x.r.IntN(3)
	x.runner.SourceBatch = 1 + x.r.IntN(8)
	x.killAfter.Store(killAfter)
	report, err := x.runWithRemedy(x.p.build(x.world))
	fmt.Fprintf(&x.history, "%v on day %d, killed after %d: %v\n", x.p, x.today.Load(), killAfter, err)
	if x.acceptLoss(err) {
		defer x.start(killAfter)
	} else if err != nil && !errors.Is(err, errKilled) {
		x.t.Fatal(x.history.String())
	}

	for _, c := range diff.Changes {
		if c.Verdict != runners.Kept || c.Corrected || c.Partial+c.Unverified != "" {
			fmt.Fprintf(&x.history, "\t%v\n", c)
		}
		if c.Partial+c.Unverified != "" {
			x.markNamed(c.Name)
		}
	}
	for _, u := range report.Unmatched {
		fmt.Fprintf(&x.history, "\tunmatched: %v\n", u)
		x.markNamed(u.Name)
	}
}

// acceptLoss applies the remedy ExpectDrops if the error names it, and reports whether it has. Only the consumer of a function
// that is not deterministic, or of a table in windows, may have such an error.
func (x *trial) acceptLoss(err error) bool {
	failure, isUserError := errors.AsType[*model.UserError](err)
	if !isUserError || x.expectsDrops || !strings.Contains(err.Error(), "model.ExpectDrops()") {
		return false
	}
	causes := []string{"clock filter", "clock map", "counter"}
	if strings.Contains(err.Error(), "after its window expired") {
		causes = []string{"windows"}
	}
	x.expectsDrops = x.p.dependsOn(x.nodeOf(failure.Transform), causes...)
	return x.expectsDrops
}

func (x *trial) markNamed(name string) { x.named[x.nodeOf(name)] = true }

// nodeOf returns the node that a transform or state belongs to.
func (x *trial) nodeOf(name string) int {
	for i := len(sourceOps); i < len(x.p); i++ {
		var graph model.Pipeline
		x.p[:i+1].build(x.world)(&graph)
		if slices.ContainsFunc(graph.Nodes(), func(n *model.Node) bool { return name == n.Name || strings.HasPrefix(name, n.Name+"/") }) {
			return i
		}
	}
	x.t.Fatalf("no node has the name %s\n%s", name, x.history.String())
	return 0
}

func (x *trial) isNamed(sink int) bool {
	return slices.ContainsFunc(x.p.upstream(sink), func(i int) bool { return x.named[i] })
}

// checkUnchangedRestart restarts the pipeline without new input, possibly on a later day. Only the clock may change a sink,
// and checkFinalResults checks what such a sink then holds.
func (x *trial) checkUnchangedRestart() {
	x.setDay(x.nextDay + x.r.Int64N(2))
	x.start(-1)
	hasUpgraded := strings.Contains(x.log.String(), "the upgrade is complete")
	for _, i := range x.p.sinks() {
		// The previous run may have stopped while rows were waiting for a side input, and this one then writes them.
		if !hasUpgraded && x.p.dependsOn(i, "side input") {
			continue
		}
		written := x.db(x.p[i].destination(nameOf(i))).written
		if len(written) > 0 && !x.p.dependsOn(i, "clock filter", "clock map") {
			x.t.Fatalf("an unchanged restart wrote %v to %s\n%s", written, nameOf(i), x.history.String())
		}
	}
}

func (x *trial) checkFinalResults() {
	x.ended = true
	x.start(-1)

	scratch := newWorld(x.t)
	scratch.expectsDrops = true
	scratch.runFromScratch(x.p, x.world)
	for _, i := range x.p.sinks() {
		// These results differ even between two runs from scratch, because they depend on the order of arrival.
		if x.p.dependsOn(i, "counter", "ignore retractions", "read pane") {
			continue
		}
		// No start checks the functions downstream of unstored rows. An edit names the consumers that it keeps, but one that
		// it adds is right at first, and then differs only because the day has changed.
		if i >= x.firstAdded && x.p.dependsOn(i, "clock filter", "clock map") && x.p.dependsOn(i, "windows", "side input") {
			continue
		}
		if got, want := x.p.result(x.world, i), x.p.result(scratch, i); !slices.Equal(got, want) && !x.isNamed(i) {
			x.t.Fatalf("%s has %v, but %v from scratch\n%s", nameOf(i), got, want, x.history.String())
		}
	}
}
