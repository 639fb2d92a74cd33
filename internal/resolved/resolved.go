// Package resolved carries what SQL has decided for a job to its next start: the schemas that it has taken from databases,
// and the version of its plans. SQL attaches them to transforms, the runner stores them, and the program offers them while
// it builds the next pipeline.
//
// Invariant: stored state is read only if a script asks for it.
package resolved

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// A Schema has the columns with which a job reads or writes a table that declares none. It is a stored format.
type Schema struct {
	// Table is the name in the script.
	Table   string   `json:"table"`
	Columns []Column `json:"columns"`
	// Stored names the columns that the table's state has. It is nil if the state has all of them.
	Stored []string `json:"stored,omitempty"`
	// Widened is nil while Columns and Stored are those with which that state was created.
	Widened *Widened `json:"widened,omitempty"`
}

// Widened describes the state of a table that has outlasted a change of its columns.
type Widened struct {
	// Stored has the columns of a row, in the order in which they were added.
	Stored []Column `json:"stored"`
	// FirstColumns had all columns of the table when the state was created. A row then had FirstWidth columns.
	FirstColumns []Column `json:"firstColumns"`
	FirstWidth   int      `json:"firstWidth"`
}

// HasAddedColumns reports whether an edit has appended columns to the stored rows. The receiver may be nil.
func (s *Schema) HasAddedColumns() bool {
	return s != nil && s.Widened != nil && len(s.Stored) > s.Widened.FirstWidth
}

// A Column has the name of its type in SQL.
type Column struct {
	Name  string `json:"name"`
	Type  string `json:"type"`
	InKey bool   `json:"inKey,omitempty"`
}

type annotation struct {
	plan.Annotation
	schema *Schema
}

// Attach makes runners store a schema with the transform n.
func Attach(n *model.Node, s Schema) { plan.Annotate(n, annotation{schema: &s}) }

// SchemaOf returns the schema that is attached to n, or nil.
func SchemaOf(n *model.Node) *Schema {
	for _, object := range n.Functions {
		if a, ok := object.(annotation); ok {
			return a.schema
		}
	}
	return nil
}

// A planVersion is shared by all transforms of a pipeline that have one.
type planVersion struct {
	plan.Annotation
	number int
	isSet  bool
}

// AttachPlanVersion makes runners store the plan version of p with the transform n. A job has one version. That of a script
// which has not set it takes precedence, because only such a script needs it at the next start.
func AttachPlanVersion(p *model.Pipeline, n *model.Node, number int, isSet bool) {
	shared := &planVersion{isSet: true}
	for _, other := range p.Nodes() {
		shared = cmp.Or(planVersionOf(other), shared)
	}
	if shared.isSet {
		shared.number = number
		shared.isSet = isSet
	}
	plan.Annotate(n, shared)
}

func planVersionOf(n *model.Node) *planVersion {
	for _, object := range n.Functions {
		if v, ok := object.(*planVersion); ok {
			return v
		}
	}
	return nil
}

// PlanVersionOf returns the version that is attached to n, or 0.
func PlanVersionOf(n *model.Node) int {
	if v := planVersionOf(n); v != nil {
		return v.number
	}
	return 0
}

// IsTest reports whether p has a source that a test scripts, so that it cannot continue a stored job.
func IsTest(p *model.Pipeline) bool {
	return slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool {
		_, isScripted := n.Spec.(interface{ IsScriptedByTest() })
		return isScripted
	})
}

// A Record is what a job has stored. The zero value stands for a job that may have run without storing anything.
type Record struct {
	// IsNew is set if the job has no state yet.
	IsNew   bool
	Schemas []Schema
	// PlanVersion is 0 if the job has stored none. If its transforms disagree, it is the lowest.
	PlanVersion int
	// Names includes the names of all sources. It is nil if they are unknown, and empty if no source has stored state.
	Names []string
}

// Add includes the values of one transform, which may be nil and 0.
func (r *Record) Add(schema *Schema, planVersion int) {
	if schema != nil {
		r.Schemas = append(r.Schemas, *schema)
	}
	if planVersion != 0 && (r.PlanVersion == 0 || planVersion < r.PlanVersion) {
		r.PlanVersion = planVersion
	}
}

// RecordOf returns the record that a job with the pipeline p stores.
func RecordOf(p *model.Pipeline) (r Record) {
	for _, n := range p.Nodes() {
		r.Add(SchemaOf(n), PlanVersionOf(n))
	}
	return r
}

// A StoredJob is the job that a pipeline will continue.
type StoredJob struct {
	Read func() (Record, error)
	// IsFrozen is set if the pipeline must be the one that has stored the state, even if the databases have changed.
	IsFrozen bool
	// HasBarriers is set if sinks prepare their output only at barriers that pass through all stages, as on the direct runner
	// with a state directory.
	HasBarriers bool
	// IsScripted is set for a test of the whole program, whose construction must not contact a server.
	IsScripted bool
	// ServerColumns has the test's column definitions for the tables that declare none.
	ServerColumns map[string]string
	Log           *slog.Logger
}

// offers maps each pipeline under construction to its StoredJob. A program's build function passes only the pipeline to SQL.
var offers sync.Map

// Offer makes a job the result of [JobOf], until withdraw is called.
func Offer(p *model.Pipeline, job StoredJob) (withdraw func()) {
	offers.Store(p, job)
	return func() { offers.Delete(p) }
}

// JobOf returns the job that p will continue, if that is known.
func JobOf(p *model.Pipeline) (job StoredJob, isKnown bool) {
	offered, _ := offers.Load(p)
	job, isKnown = offered.(StoredJob)
	return job, isKnown
}
