// Package describe turns a pipeline into the plain data of package upgrade.
//
// Invariant: nodes, inputs and taps have the same indexes in a pipeline and in its description.
package describe

import (
	"cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/util/contents"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/triggers"
)

// Pipeline returns the description of p, and the inputs of its consumers.
func Pipeline(p *model.Pipeline) (*upgrade.Job, []*Input) {
	d := describer{p, &upgrade.Job{Renamings: p.Renamings(), RetainsRows: RetainsRows(p)}}
	steps := lineage.TransformNodesOf(p, engine.Describe)
	for i, n := range p.Nodes() {
		d.job.Nodes = append(d.job.Nodes, d.describeNode(n, steps[i]))
	}

	inputs := Inputs(p)
	d.job.Inputs = lists.Map(inputs, d.describeInput)
	for _, n := range d.job.Nodes {
		if n.SQL != nil {
			n.SQL.Recomputable = d.job.IsRecomputable(n)
		}
	}
	return d.job, inputs
}

// A describer holds a pipeline and the part of its description that is complete.
type describer struct {
	pipeline *model.Pipeline
	job      *upgrade.Job
}

func (d describer) node(n *model.Node) *upgrade.Node { return d.job.Nodes[n.ID] }

func (d describer) collection(c *model.Collection) *upgrade.Collection {
	return d.node(c.Producer).Outputs[c.Port]
}

func (d describer) edge(e model.Consumer) upgrade.Consumer {
	return upgrade.Consumer{Node: d.node(e.Node), Port: e.Port}
}

func (d describer) describeNode(n *model.Node, step lineage.TransformNode) *upgrade.Node {
	out := &upgrade.Node{
		Transform: upgrade.Transform{
			Name: n.Name, Kind: n.Kind, Site: n.Site.String(), Description: engine.Describe(n), Marks: step.Marks, From: step.Inputs,
			Logic: plan.LogicOf(n), Columns: plan.StoredColumnsOf(n), Inferred: resolved.SchemaOf(n), PlanVersion: resolved.PlanVersionOf(n),
		},
		ID:             n.ID,
		Class:          n.Class,
		Traits:         n.Traits,
		Inputs:         lists.Map(n.Inputs, d.collection),
		FunctionMarks:  lineage.FunctionMarks(n),
		IsStateless:    IsStateless(n),
		RunsUserCode:   runsUserCode(n),
		IsLookup:       engine.IsSideInputLookupOnly(n),
		CollectsLoads:  collectsLoads(n),
		IsTimeFilter:   plan.TimeFilterOf(n) != nil,
		DelaysOutput:   MayDelayOutput(n) && !HasBoundedInput(n),
		KeepsRowsAtEnd: len(n.Outputs) > 0 && IsTable(n.Outputs[0]) && engine.KeepsRowsAtEnd(n, d.job.RetainsRows),
		StoresTimes:    StoresTimes(n),
		MayStartEmpty:  mayStartEmpty(n),
		IsUnusedHelper: isUnusedHelper(n),
		IsMovable:      engine.MovableSourceOf(n) != nil,
	}
	if spec, isSource := n.Spec.(engine.SourceSpec); isSource {
		s, ok := source.As[sourcegroup.Rereading](spec.Reads())
		out.RereadsNewFields = ok && s.RereadsNewFields()
	}
	for _, c := range n.Outputs {
		out.Outputs = append(out.Outputs, &upgrade.Collection{
			Producer: out, Strategy: c.Windowing.Strategy, Global: IsGlobal(c), Late: c.Late, Unbounded: c.Unbounded,
			Retracts: c.Windowing.TakenBack != nil, Replayable: engine.CanReplay(c), MayHoldTimes: contents.MayHoldTimes(c.Type),
		})
	}
	d.addNames(out, n)
	addWindows(out, n)
	addSink(out, n)
	addSQL(out, n)
	return out
}

func (d describer) addNames(out *upgrade.Node, n *model.Node) {
	out.Owners, out.Revisions = d.pipeline.Owners(n)
	for _, g := range d.pipeline.Numbered() {
		if part, ok := d.pipeline.PartOf(g, n.Name); ok {
			out.Generated = append(out.Generated, upgrade.GeneratedName{Name: g.Name, Base: g.Base, Part: part})
		}
	}
}

func addWindows(out *upgrade.Node, n *model.Node) {
	if _, ok := n.Spec.(engine.ExchangeSpec); !ok || len(n.Inputs) == 0 {
		return
	}
	s := n.Inputs[0].Windowing.Strategy
	out.Windows = s.String()
	out.Lateness = s.Lateness
	if _, isDefault := s.Trigger.(triggers.Default); s.Trigger != nil && !isDefault {
		out.Trigger = s.Trigger.String()
	}

	s.Trigger = nil
	out.LiftsByDefault = engine.UsesCombinerLifting(&model.Windowing{Strategy: s})
}

func addSink(out *upgrade.Node, n *model.Node) {
	_, out.IsSink = n.Spec.(engine.SinkSpec)
	_, out.HasOwnName = sinkOf(n).(interface{ SinkName() string })
	out.TakesUpserts = takesUpserts(n)
	out.Target = exclusiveDestinationOf(n)
	if d := mirror.Of(n); d != nil {
		out.Destination = &upgrade.Destination{Location: d.Location, Server: d.Server, Key: d.Key, Columns: d.Columns, Exclusive: d.Ownership == mirror.Exclusive}
	}
}

func addSQL(out *upgrade.Node, n *model.Node) {
	o := plan.OperatorOf(n)
	out.Query = o
	_, mayCallGo := annotationOf[GoCaller](n)
	out.IsOnlySQL = o != nil && o.InScript && !mayCallGo
	_, out.CollectsRejected = annotationOf[RejectedRows](n)
	if f, ok := annotationOf[SidedFilters](n); ok {
		out.FiltersBySide = f.FiltersBySide()
	}
	if t, ok := annotationOf[WidenedForJoin](n); ok {
		out.UnstoredJoinColumns = t.UnstoredJoinColumns()
	}
	if o == nil || out.IsStateless {
		return
	}
	out.SQL = &upgrade.Operator{
		Title: o.Title, Scope: o.Scope, Role: o.Base + o.Part, Generated: o.Generated, Aggregates: o.Aggregates,
		Inputs: o.Inputs, Filters: o.Filters, Rows: o.Rows, Use: o.Use,
	}
	if o.Scope == "" {
		out.KeyedTable = lineage.KeyedTableOf(n.Name)
	}
	if spec, isSource := n.Spec.(engine.SourceSpec); isSource {
		s, ok := source.As[sourcegroup.Snapshotting](spec.Reads())
		_, takesOverLog := source.As[sourcegroup.Successor](spec.Reads())
		out.StartsWithSnapshot = takesOverLog || ok && s.NeedsSnapshot(nil)
	}
}

func (d describer) describeInput(in *Input) *upgrade.Input {
	describeTap := func(tap *engine.Tap) *upgrade.Tap {
		return &upgrade.Tap{From: TableNames(tap), IsAbridged: tap.IsAbridged()}
	}
	out := &upgrade.Input{
		Consumer:            d.edge(in.Consumer),
		ID:                  in.ID,
		Mirror:              in.Mirror,
		HasKeyedLedger:      in.hasKeyedLedger(),
		ReceivesRetractions: in.ReceivesRetractions(),
		Origins:             lists.Map(in.Origins, d.collection),
		Untapped:            lists.Map(in.untapped, d.collection),
		Edges:               lists.Map(in.Edges, d.edge),
		EdgesToTaps:         lists.Map(in.EdgesToTaps(), d.edge),
		Labels:              in.Labels(d.pipeline),
		Taps:                lists.Map(in.Taps, describeTap),
		Checks:              lists.Map(in.Checks, describeTap),
		Unchecked:           lists.Map(in.unchecked, d.node),
	}
	if in.Port > 0 && engine.HasSideInputs(in.Node) {
		out.SideState = engine.SideInputStateName(in.Node, in.Port)
	}
	if in.Port == 1 && engine.LateRuleOf(in.Node) == engine.DropsAfterHistory { // only a temporal join keeps a history
		out.HoldsVersions = true
		if table, _ := plan.TableOfVersions(d.pipeline, inputOf(in.Consumer)); table != nil {
			out.VersionTable = d.node(table)
		}
	}
	return out
}

// States describes how the stored states of a task fit their current types.
func States(all []schema.Upgrade) (fits []upgrade.StateFit) {
	for _, u := range all {
		fit := upgrade.StateFit{Cell: u.Cell, Fresh: u.Fresh, Changes: u.Changes, Added: u.Added, Dropped: u.Dropped}
		if u.Incompatible != nil {
			fit.Failure = u.Incompatible.Error()
		}
		for _, l := range u.Lost {
			fit.Lost = append(fit.Lost, upgrade.Loss{
				StartsAtZero: l.Kind == coder.FieldAdded, In: l.In, Field: l.Path, Type: cmp.Or(l.Current, l.Stored), Hint: l.Hint,
			})
		}
		fits = append(fits, fit)
	}
	return fits
}
