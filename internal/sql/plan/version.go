package plan

import (
	"fmt"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/model"
)

// The names of stored state depend on the plan, so a job keeps the version of the planner with which it has started.
const (
	// FirstVersion is the version of a job that has not stored one.
	FirstVersion = 1
	// TablesVersion stores a table of change data capture once, and has the rewrite rules that need no statistics.
	TablesVersion = 2
	// UniqueKeysVersion does not store the rows of a database sink whose key is unique. It needs [Version.HasBarriers].
	UniqueKeysVersion = 3
	// ExpiryVersion releases the early and late results of windows in the operators and sinks that consume them.
	ExpiryVersion = 4
	// PagedJoinVersion stores the rows of a join in pages, and not as one value per key.
	PagedJoinVersion = 5
	// LatestVersion is the highest version.
	LatestVersion = PagedJoinVersion
)

// A Version is the plan version of one script. Finding it may take a connection to Kafka, so that waits until a plan
// depends on it.
type Version struct {
	// Number is 0 until the version has been set or found.
	Number int
	// Stored reads the record of the job. It is nil if the pipeline is built without access to the job's state.
	Stored func() (resolved.Record, error)
	// HasBarriers is [resolved.StoredJob.HasBarriers].
	HasBarriers bool

	// isFound is set if the script has not set Number. isOfNewJob is set if the job has no state, so that it may be raised.
	isFound, isOfNewJob bool
}

// AtLeast reports whether the script has the features of the given version. A nil Version is the first one.
func (v *Version) AtLeast(number int) bool {
	if v == nil {
		return false
	}
	if v.Number == 0 && v.Stored != nil {
		v.Number = v.ofStoredJob()
	}
	return v.Number >= number
}

// uses is AtLeast for [ExpiryVersion] and later ones. A new job gets such a version only here, so that earlier releases can
// still run the jobs whose plans do not depend on it.
func (v *Version) uses(number int) bool {
	if v.AtLeast(number) {
		return true
	}
	if v == nil || !v.isOfNewJob {
		return false
	}

	// The earlier statements have the same plans in both versions.
	v.Number = number
	return true
}

func (v *Version) ofStoredJob() int {
	record, err := v.Stored()
	syntax.Pos{}.Check(err)
	v.isFound = true
	v.isOfNewJob = record.IsNew
	if record.IsNew && v.HasBarriers {
		return UniqueKeysVersion
	}
	if record.IsNew {
		return TablesVersion
	}
	if record.PlanVersion > LatestVersion {
		syntax.Pos{}.Fail("the job has plan version %d, and this release knows only up to %d; use the release that has run the job", record.PlanVersion, LatestVersion)
	}
	return max(record.PlanVersion, FirstVersion)
}

// record stores the version with a transform of p, if any plan has depended on it.
func (v *Version) record(p *model.Pipeline, n *model.Node) {
	if v == nil || v.Number == 0 {
		return
	}
	resolved.AttachPlanVersion(n, v.Number)
	if v.isFound {
		stages.Annotate(n, foundVersion{number: v.Number})
	}

	// At a restart, each script without a setting gets the lowest version that any script has stored. None may therefore
	// store less than such a script needs.
	needed := versionNeededBy(p)
	for _, other := range p.Nodes() {
		if stored := resolved.PlanVersionOf(other); stored != 0 && stored < needed {
			resolved.AttachPlanVersion(other, needed)
		}
	}
}

// A foundVersion marks a transform whose script has not set its version.
type foundVersion struct {
	stages.Annotation
	number int
}

func versionNeededBy(p *model.Pipeline) (highest int) {
	for _, n := range p.Nodes() {
		for _, object := range n.Functions {
			if v, ok := object.(foundVersion); ok {
				highest = max(highest, v.number)
			}
		}
	}
	return highest
}

// Executor returns the last line of EXPLAIN.
func (r *Result) Executor() string {
	b := r.builder
	engine := "stream engine"
	if b.Version != nil && b.Version.Number != 0 {
		engine += fmt.Sprint(", plan version ", b.Version.Number)
	}
	switch {
	case !b.usesBatches:
		return "executor: " + engine + "\n"
	case isStatic(r.query.Node, map[*logical.Shared]bool{}):
		return "executor: column batches\n"
	}
	return "executor: column batches and " + engine + "\n"
}

// A reach summarizes the inputs of a query.
type reach struct {
	tables []*Table
	// dependsOnHistory is set if the result cannot be computed again from the current rows of tables with primary keys.
	dependsOnHistory bool
	// limitsRules is set if the query has a materialized view or an EMIT clause.
	limitsRules bool
	visited     map[*logical.Shared]bool
}

func reachOf(n *logical.Node) *reach {
	r := &reach{visited: map[*logical.Shared]bool{}}
	r.visit(n)
	return r
}

func (r *reach) visit(n *logical.Node) {
	switch op := n.Op.(type) {
	case *logical.Scan:
		t := op.Table.(*Table)
		r.tables = append(r.tables, t)
		r.dependsOnHistory = r.dependsOnHistory || t.Key == nil || t.EventTime != "" || t.ReadsRejected
	case *logical.Reference:
		r.limitsRules = r.limitsRules || op.Query.View != ""
		if !r.visited[op.Query] {
			r.visited[op.Query] = true
			r.visit(op.Query.Node)
		}
	case *logical.Join:
		r.dependsOnHistory = r.dependsOnHistory || op.AsOf != nil
	case *logical.Window:
		r.dependsOnHistory = r.dependsOnHistory || op.IsSession()
	case *logical.Emit:
		r.limitsRules = true
	}
	for _, input := range n.Inputs {
		r.visit(input)
	}
}

// markTables sets [Table.NeedsHistory].
func (r *reach) markTables() {
	for _, t := range r.tables {
		t.NeedsHistory = t.NeedsHistory || r.dependsOnHistory
	}
}
