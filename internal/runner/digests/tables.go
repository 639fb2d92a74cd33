package digests

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file decides where the rows of tables are observed: where they leave the table's stage. A key group's digests then
// depend only on its own part of the table, and are committed with that part, so they can be compared while elements are in
// flight.

func retracts(c *model.Collection) bool { return c.Windowing.TakenBack != nil }

// A Table is a stage that stores all rows of its output, with the taps that observe those rows.
type Table struct {
	Stage *plan.Stage
	// Edges are the inputs between the table and its Taps.
	Edges   map[model.Consumer]bool
	Taps    []*engine.Tap
	Readers []Reader
	// IsDerived is set if the table is computed from other tables, so that its own function must not change either.
	IsDerived bool
}

// A Reader is an input of a consumer, with the taps on its paths from one table.
type Reader struct {
	model.Consumer
	Taps []*engine.Tap
	// KeyTaps observe the keys of the same rows. The list is nil unless only sinks receive those rows.
	KeyTaps []*engine.Tap
	// Schema identifies the encodings from which the digests are computed. Digests with different schemas cannot be
	// compared.
	Schema uint32
}

// Tables returns the tables of job, with new taps.
func Tables(job *blocks.Job) (tables []*Table) {
	inputs := describe.Inputs(job.Plan.Pipeline)
	for _, s := range job.Plan.Stages {
		if len(s.Head.Outputs) == 0 || !describe.IsTable(s.Head.Outputs[0]) {
			continue
		}
		t := &Table{Stage: s, Edges: map[model.Consumer]bool{}}
		t.addTaps(s.Head.Outputs[0])
		rowTaps := t.Taps
		keyTaps := t.addKeyTaps()
		for _, in := range inputs {
			t.addReader(job, in, rowTaps, keyTaps)
			t.IsDerived = t.IsDerived || in.Node == s.Head && !in.Mirror && in.IsFromTable()
		}
		tables = append(tables, t)
	}
	return tables
}

// IsRowFunction reports whether n is a stateless transform without external effects that forwards retractions.
func IsRowFunction(n *model.Node) bool {
	return n.Class == model.Fused && !n.Traits.CallsService && len(n.Outputs) > 0 && retracts(n.Outputs[0])
}

// addTaps follows the rows of c through the stage's functions, and taps the inputs that receive the results.
func (t *Table) addTaps(c *model.Collection) {
	for _, edge := range c.Consumers {
		if !IsRowFunction(edge.Node) {
			if tap := cmp.Or(engine.NewIntervalTap(edge), engine.NewTap(edge, !describe.IsGlobal(c), false)); tap != nil {
				t.Taps = append(t.Taps, tap)
			}
			continue
		}

		// A Flatten can be reached on several paths.
		isVisited := false
		for port := range edge.Node.Inputs {
			isVisited = isVisited || t.Edges[model.Consumer{Node: edge.Node, Port: port}]
		}
		t.Edges[edge] = true
		if !isVisited {
			for _, out := range edge.Node.Outputs {
				t.addTaps(out)
			}
		}
	}
}

// addKeyTaps adds the taps for the keys of sinks. It returns that of each earlier tap, or nil in its place.
func (t *Table) addKeyTaps() (keyTaps []*engine.Tap) {
	for _, rows := range t.Taps {
		keys := newKeyTap(rows)
		keyTaps = append(keyTaps, keys)
		if keys != nil {
			t.Taps = append(t.Taps, keys)
		}
	}
	return keyTaps
}

// addReader adds an input to t.Readers if a tap is on its paths.
func (t *Table) addReader(job *blocks.Job, in *describe.Input, rowTaps, keyTaps []*engine.Tap) {
	r := Reader{Consumer: in.Consumer}
	schemas := fnv.New32a()
	for i, tap := range rowTaps {
		if !slices.Contains(in.Edges, tap.Edge) {
			continue
		}
		r.Taps = append(r.Taps, tap)
		r.KeyTaps = append(r.KeyTaps, keyTaps[i])
		fmt.Fprint(schemas, describe.SchemaText(tap))
		if tap.HasIntervals() { // older versions stored a digest of the rows alone
			fmt.Fprint(schemas, "intervals")
		}

		// The digest of an aggregation's input also covers the accumulators.
		for _, s := range job.Plan.Stages {
			if s.Head == tap.Edge.Node {
				text, _ := job.InputCoders(s.ID)[tap.Edge.Port].Schema().MarshalText() // fails only for an empty schema
				schemas.Write(text)
			}
		}
	}
	if slices.Contains(r.KeyTaps, nil) {
		r.KeyTaps = nil
	}
	if r.Taps != nil {
		r.Schema = schemas.Sum32()
		t.Readers = append(t.Readers, r)
	}
}

// Untapped returns a finding for each consumer of retractions that digests do not cover.
func Untapped(job *blocks.Job) (findings []upgrade.Finding) {
	tables := Tables(job)
	for _, in := range describe.Inputs(job.Plan.Pipeline) {
		if reason, at := whyUntapped(in, tables); at != nil && slices.ContainsFunc(in.Origins, retracts) {
			findings = append(findings, upgrade.Finding{Consumer: in.Node.Name, Reason: reason, Origin: at.Name})
		}
	}
	return findings
}

// whyUntapped returns the reason why some function between a table and an input is not observed, and the transform
// that causes it. The transform is nil if all are observed.
func whyUntapped(in *describe.Input, tables []*Table) (upgrade.Reason, *model.Node) {
	for _, c := range in.Origins {
		if !retracts(c) {
			continue
		}
		i := slices.IndexFunc(tables, func(t *Table) bool { return t.Stage.Head == c.Producer })
		if i < 0 || !describe.IsTable(c) {
			return upgrade.OriginStoresSomeRows, c.Producer
		}
		if !slices.ContainsFunc(tables[i].Readers, func(r Reader) bool { return r.Consumer == in.Consumer }) {
			return upgrade.UnencodableOrigin, c.Producer
		}
	}
	for _, edge := range in.Edges {
		from := edge.Node.Inputs[edge.Port].Producer
		if IsRowFunction(edge.Node) && from.Class == model.Exchange && engine.IsRedistributionOnly(from) {
			return upgrade.AfterReshuffle, edge.Node
		}
	}
	return 0, nil
}
