package plan

import (
	"fmt"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/model"
)

// Operators convert their own state, but nothing converts a graph, so a job keeps the shape of its graph. A plan version is
// the stored form of two facts about that shape: [Version.StoresTablesOnce] and Version.releasesWindows.
const (
	// FirstVersion has neither. It is the version of a job that has not stored one.
	FirstVersion = 1
	// TablesVersion has the first, as does version 3.
	TablesVersion = 2
	// newJobVersion has both.
	newJobVersion = 4
	// HighestVersion has both too, and labels its joins; see [naming.JoinLabeling].
	HighestVersion = 5
)

// A Version is the plan version of one script. A nil Version is the first one.
type Version struct {
	// Number is 0 until the version has been set or read. Reading it may take a connection to Kafka, so that waits until
	// the script has been checked.
	Number int
	// Stored reads the record of the job. It is nil if the pipeline is built without access to the job's state.
	Stored func() (resolved.Record, error)
	// HasBarriers is [resolved.StoredJob.HasBarriers].
	HasBarriers bool

	isSet bool
}

// Set selects a version, whichever the job has stored.
func (v *Version) Set(number int) {
	v.Number = number
	v.isSet = true
}

// StoresTablesOnce reports whether a table of change data capture is stored once, and whether conditions are moved.
func (v *Version) StoresTablesOnce() bool { return v.number() >= TablesVersion }

// releasesWindows reports whether the consumers of early and late results release them when their windows expire.
func (v *Version) releasesWindows() bool { return v.number() >= newJobVersion }

// number returns 0 if the version is neither set nor stored.
func (v *Version) number() int {
	if v == nil {
		return 0
	}
	if v.Number != 0 || v.Stored == nil {
		return v.Number
	}

	record := v.storedRecord()
	switch {
	case record.IsNew:
		v.Number = newJobVersion
	case record.PlanVersion > HighestVersion:
		syntax.Pos{}.Fail("the job has plan version %d, and this release knows only up to %d; use the release that has run the job", record.PlanVersion, HighestVersion)
	default:
		v.Number = max(record.PlanVersion, FirstVersion)
	}
	return v.Number
}

func (v *Version) storedRecord() resolved.Record {
	record, err := v.Stored()
	syntax.Pos{}.Check(err)
	return record
}

func (v *Version) joinLabeling() naming.JoinLabeling {
	l := naming.JoinLabeling{IsLabeled: v.number() == HighestVersion}
	if v != nil && v.Stored != nil {
		l.StoredNames = v.storedRecord().Names
	}
	return l
}

// record stores the version with a transform of p. It does so even if no plan depends on it, because that of an edit may.
func (v *Version) record(p *model.Pipeline, n *model.Node) {
	if v.number() != 0 {
		resolved.AttachPlanVersion(p, n, v.Number, v.isSet)
	}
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
