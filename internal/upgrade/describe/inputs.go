package describe

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// This file finds the consumers of tables in a pipeline, and the paths on which rows reach them.

// An Input is an input of a consumer: a stateful transform, a sink or another transform with external effects. It
// is the counterpart of an [upgrade.Input] in the pipeline itself, with which a runner carries out a decision.
type Input struct {
	model.Consumer
	// ID is the index of the input, and of its description.
	ID int
	// Mirror is set if the consumer's state or external effects cannot be discarded and computed again. An upgrade sends
	// such a consumer corrections, and so needs a ledger of the rows that it has received.
	Mirror bool
	// Origins are the outputs of the nearest upstream sources and consumers.
	Origins []*model.Collection
	// Edges are the inputs on the paths from Origins, including this one.
	Edges []model.Consumer
	// Taps observe the last point on each path at which the elements are still exactly the rows of tables.
	Taps []*engine.Tap
	// Checks keep digests of what Taps cannot observe: rows that cannot be encoded, and timestamps. They have no ledgers.
	Checks []*engine.Tap

	untapped []*model.Collection // the Origins with a path that no tap observes
	// unchecked holds the transforms with user functions whose output no tap or check observes.
	unchecked []*model.Node
}

// isConsumer reports whether n ends a path. Other transforms are functions of their input, and can run again.
func isConsumer(n *model.Node) bool {
	return n.Class == model.Exchange && !engine.IsRedistributionOnly(n) || len(n.Outputs) == 0 || n.Traits.CallsService
}

// IsStateless reports whether n is in the middle of a path.
func IsStateless(n *model.Node) bool { return n.Class != model.Source && !isConsumer(n) }

// runsUserCode reports whether n calls a function of the program, or evaluates expressions of a query.
func runsUserCode(n *model.Node) bool { return len(plan.FunctionsOf(n)) > 0 || plan.LogicOf(n) != "" }

// collectsLoads reports whether n groups the differences between the loads of a table.
func collectsLoads(n *model.Node) bool {
	if n.Class != model.Exchange || len(n.Inputs) != 1 {
		return false
	}
	differ := n.Inputs[0].Producer
	return len(differ.Inputs) == 1 && plan.LoadedTableOf(differ.Inputs[0].Producer) != nil
}

// IsGlobal reports whether c is in the global window.
func IsGlobal(c *model.Collection) bool { return engine.IsGlobalWindowFn(c.Windowing.Strategy.Windows) }

// IsTable reports whether the state of c's producer holds all rows of c. The results of other windows are released when
// the windows expire.
func IsTable(c *model.Collection) bool { return engine.CanReplay(c) && IsGlobal(c) }

// holdsTableRows reports whether the elements of c are exactly the rows of tables and their retractions.
func holdsTableRows(c *model.Collection) bool {
	if !IsStateless(c.Producer) {
		return IsTable(c)
	}
	return c.Windowing.TakenBack != nil && !slices.ContainsFunc(c.Producer.Inputs, func(in *model.Collection) bool { return !holdsTableRows(in) })
}

// Inputs returns the inputs of all consumers of p, in topological order.
func Inputs(p *model.Pipeline) (all []*Input) {
	for _, n := range p.Nodes() {
		for port := range n.Inputs {
			if !isConsumer(n) || isUnusedHelper(n) || hasOptionalState(n) {
				continue
			}
			in := &Input{Consumer: model.Consumer{Node: n, Port: port}, ID: len(all)}
			in.Mirror = !engine.IsRebuildable(in.Consumer)
			in.addPath(in.Consumer, unobserved)
			in.describeDestination()
			in.abridgeLedger()
			in.addTimestampChecks()
			in.addIntervalChecks()
			all = append(all, in)
		}
	}
	return all
}

// isUnusedHelper reports whether n is a helper whose output no consumer reads. Such a helper ignores its input.
func isUnusedHelper(n *model.Node) bool { return n.Traits.ForwardsChanges && !feedsConsumer(n) }

// feedsConsumer reports whether the output of n reaches a consumer.
func feedsConsumer(n *model.Node) bool {
	return slices.ContainsFunc(n.Outputs[0].Consumers, func(c model.Consumer) bool { return isConsumer(c.Node) || feedsConsumer(c.Node) })
}

// An observation states what observes a path downstream of an edge.
type observation uint8

const (
	unobserved observation = iota
	checked
	tapped
)

// addPath adds an edge and the paths that lead to it.
func (in *Input) addPath(edge model.Consumer, downstream observation) {
	if slices.Contains(in.Edges, edge) {
		return
	}
	in.Edges = append(in.Edges, edge)
	observed := in.observe(edge, downstream)

	c := inputOf(edge)
	if n := c.Producer; IsStateless(n) || hasOptionalState(n) || n.Traits.ForwardsChanges && in.Mirror && derivesFromRetractions(n) {
		if observed == unobserved && runsUserCode(n) {
			in.unchecked = append(in.unchecked, n)
		}
		for port := range n.Inputs {
			in.addPath(model.Consumer{Node: n, Port: port}, observed)
		}
		return
	}

	if !slices.Contains(in.Origins, c) {
		in.Origins = append(in.Origins, c)
	}
	if observed != tapped {
		in.untapped = append(in.untapped, c)
	}
}

// observe adds a tap or a check to an edge, if the edge is the last one on its path that can have it.
func (in *Input) observe(edge model.Consumer, downstream observation) observation {
	c := inputOf(edge)
	windowed := !IsGlobal(c)
	if downstream == tapped || !holdsTableRows(c) || windowed && in.Mirror { // a ledger does not store windows
		return downstream
	}
	if tap := engine.NewTap(edge, windowed, in.Mirror); tap != nil {
		tap.KeepsOrigin = in.Mirror && engine.HasSideInputs(in.Node)
		in.Taps = append(in.Taps, tap)
		return tapped
	}
	if downstream == unobserved {
		in.Checks = append(in.Checks, engine.NewDigestTap(edge, windowed))
	}
	return checked
}

// addTimestampChecks adds checks to a consumer that orders rows by their timestamps, such as LatestRow, if a function on
// the way may assign those.
func (in *Input) addTimestampChecks() {
	if !in.Node.Traits.KeepsTable || !in.Node.Traits.Replays {
		return
	}
	for _, tap := range in.Taps {
		if !tap.Timed && slices.ContainsFunc(upstreamOf(tap).Edges[1:], mayAssignTimestamps) {
			in.Checks = append(in.Checks, engine.NewDigestTap(tap.Edge, true))
		}
	}
}

// addIntervalChecks adds a check to a time filter, whose state lacks the rows that a longer interval would keep.
func (in *Input) addIntervalChecks() {
	for _, tap := range in.Taps {
		if check := engine.NewIntervalTap(tap.Edge); check != nil {
			in.Checks = append(in.Checks, check)
		}
	}
}

func mayAssignTimestamps(edge model.Consumer) bool {
	return edge.Node.Traits.Retimes || edge.Node.Traits.ExposesMeta
}

// derivesFromRetractions reports whether retractions reach n, or the stateless transforms and helpers that feed it.
func derivesFromRetractions(n *model.Node) bool {
	return slices.ContainsFunc(n.Inputs, func(c *model.Collection) bool {
		return c.Windowing.TakenBack != nil || (IsStateless(c.Producer) || c.Producer.Traits.ForwardsChanges) && derivesFromRetractions(c.Producer)
	})
}

func inputOf(edge model.Consumer) *model.Collection { return edge.Node.Inputs[edge.Port] }

// IsFromTable reports whether rows can be retracted on the way to the input.
func (in *Input) IsFromTable() bool {
	return slices.ContainsFunc(in.Origins, func(c *model.Collection) bool { return c.Windowing.TakenBack != nil || c.Producer.Traits.KeepsTable })
}

// ReceivesRetractions reports whether the consumer, or the library transform that prepares its input, would receive the
// retraction of a row that it has missed.
func (in *Input) ReceivesRetractions() bool {
	return !in.Mirror || inputOf(in.Consumer).Windowing.TakenBack != nil
}

// ExpectsUniqueKeys reports whether the input is a changelog that does not repeat a key's remaining row after a deletion.
func (in *Input) ExpectsUniqueKeys() bool {
	return !in.ReceivesRetractions() && !slices.ContainsFunc(in.Edges, func(e model.Consumer) bool { return e.Node.Traits.ForwardsChanges })
}

// TapsAndChecks returns all taps that keep a digest for the input.
func (in *Input) TapsAndChecks() []*engine.Tap { return slices.Concat(in.Taps, in.Checks) }

// EdgesToTaps returns the edges upstream of the input's taps and checks.
func (in *Input) EdgesToTaps() (edges []model.Consumer) {
	for _, tap := range in.TapsAndChecks() {
		edges = append(edges, upstreamOf(tap).Edges[1:]...)
	}
	return edges
}

// upstreamOf returns the paths that lead to a tap.
func upstreamOf(tap *engine.Tap) *Input {
	in := &Input{Consumer: tap.Edge}
	in.addPath(tap.Edge, tapped)
	return in
}

// Labels returns the sorted labels of [model.Revision] on the input's paths.
func (in *Input) Labels(p *model.Pipeline) (all []string) {
	for _, edge := range in.Edges {
		_, labels := p.Owners(edge.Node)
		all = append(all, labels...)
	}
	return upgrade.SortedSet(all)
}

// SchemaText returns the schema of a tap's rows as it is saved.
func SchemaText(tap *engine.Tap) string {
	text, _ := tap.Coder.Schema().MarshalText() // fails only for an empty schema
	return strings.ToValidUTF8(string(text), "?")
}

// TableNames returns the names of the tables whose rows a tap observes, as they are saved.
func TableNames(tap *engine.Tap) string {
	names := lists.Map(upstreamOf(tap).Origins, func(c *model.Collection) string { return c.Producer.Name })
	return fmt.Sprintf("%q", upgrade.SortedSet(names))
}
