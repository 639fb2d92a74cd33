// Package resolved carries the schemas that a job has taken from databases to its next start. SQL attaches each schema to
// a transform, the runner stores it, and the program offers the stored schemas while it builds the next pipeline.
//
// Invariant: stored state is read only if a script asks for the schemas.
package resolved

import (
	"log/slog"
	"sync"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// A Schema has the columns with which a job reads or writes a table that declares none. It is a stored format.
type Schema struct {
	// Table is the name in the script.
	Table   string   `json:"table"`
	Columns []Column `json:"columns"`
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

// A StoredJob is the job that a pipeline will continue.
type StoredJob struct {
	// Schemas returns nil if the job has not run, or has not stored any.
	Schemas func() ([]Schema, error)
	// IsFrozen is set if the pipeline must be the one that has stored the state, even if the databases have changed.
	IsFrozen bool
	Log      *slog.Logger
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
