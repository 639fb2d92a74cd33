package upgrade

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/model"
)

// This file describes the job that has stored the state. None of these types is a stored format.

// A Stored is a runner's record of a job. The zero value stands for a job that has not run.
type Stored struct {
	Exists bool
	// Program and Executable are as in [Job], or "" if they are unknown.
	Program, Executable string
	Finished, Draining  bool
	Transforms          []Transform
	// HasOnlyStages is set if the record has no graph; see [Stored.Completed].
	HasOnlyStages bool
	// LacksDigests is set if the job has kept no digests of the rows that consumers have received, or has not saved them. A
	// savepoint of the Kafka runner is an example.
	LacksDigests bool
	// TablesKeepDigests is set if the digests of rows are stored with the tables, and not in [History.Tables]. Their
	// differences are then in [Evidence.Functions].
	TablesKeepDigests bool

	// The remaining fields are set only for a checkpoint.
	Sources []SavedSource
	// States names the states, without the indexes that are kept or dropped with them.
	States []string
	// PendingSinks names the sinks whose prepared output may not be committed.
	PendingSinks []string
}

// A SavedSource is a source with a read position.
type SavedSource struct {
	Name   string
	Splits int
}

// A Transform is the record of a transform.
type Transform struct {
	Name, Kind, Site string
	// Windows describes an aggregation's windowing strategy, which includes Trigger and Lateness. The default trigger is "".
	Windows, Trigger string
	Lateness         time.Duration
	// Description identifies a source's input or a sink's output, or is "" if unknown. Target is a sink's exclusive
	// destination. Destination is set for a sink that mirrors a table.
	Description, Target string
	Destination         *Destination
	// SQL is set for a source, sink or stateful transform that an SQL statement has added.
	SQL *Operator
	// KeyedTable is the SQL table with a primary key that the transform reads or stores, or "".
	KeyedTable string
	// Inferred is set if the transform reads or writes an SQL table whose columns come from a database.
	Inferred *resolved.Schema
	// PlanVersion is the version of the SQL plan that has added the transform, or 0.
	PlanVersion int

	// These fields describe the graph.

	// Marks are the identifying features of package lineage, and From the indexes of the transforms that feed this one.
	Marks []string
	From  []int
	// Revisions holds the labels of [model.Revision] on the transform and its composites.
	Revisions []string
	// Logic is the digest of the expressions that a stateless transform of SQL evaluates.
	Logic string
	// Columns names the columns of the SQL rows in the state.
	Columns map[string][]string

	// These fields come from the headers of state logs, and from the versions of the Kafka runner.

	// Alike holds the distinguishing features of the unnamed transforms that could have this one's name.
	Alike map[string][]string
	// SinkName is the name that a sink has of its own, if any.
	SinkName string
	// SinkOfStage is the sink whose elements this stage buffers, or "".
	SinkOfStage string

	History
}

// Family is equal for the stateful transforms of SQL whose names differ only in a serial number, and otherwise "".
func (t *Transform) Family() string {
	// Only exchanges record their windows.
	if t.SQL == nil || t.SQL.Scope == "" || t.Windows == "" {
		return ""
	}
	return fmt.Sprintf("%q %q %q", t.Kind, t.SQL.Scope, t.SQL.Role)
}

// A History records what has happened to a transform.
type History struct {
	// HasState is set if the runner stores state under the transform's name.
	HasState bool
	// HasStage is set if the transform starts a stage with a log of its own, as even a reshuffle does.
	HasStage bool
	// HasSideInputs is set if the state includes a side input, and so may include elements that wait for it.
	HasSideInputs bool
	Progress      Progress
	// Tables describes the inputs that derive from tables.
	Tables []TableInput
	// Partial is set if the transform has missed input.
	Partial *Partial
	// Unopened is set for a sink that was added by an upgrade, and has not received anything yet.
	Unopened bool
	// HasReleasedRows is set if a table has discarded its rows, because its input has ended.
	HasReleasedRows bool
	// ZonedTimes is set for a table that has stored a time without the rules of its zone. It is known if ZonesChecked is set.
	ZonedTimes, ZonesChecked bool
}

// Progress is the event time of the stage that starts with a transform.
type Progress struct {
	IsKnown        bool
	Watermark, Out model.Timestamp
	// Highest is the highest timestamp that the stage has assigned to an element, or nil.
	Highest *model.Timestamp
	// IsMidway is set if the stage had not finished a watermark advance.
	IsMidway bool
}

// A Destination identifies the external table of a mirror. See package mirror.
type Destination struct {
	Location string
	Server   string
	Key      []string
	// Columns has the column of each field of a row, or is empty.
	Columns []string
	// Exclusive is set if the job was declared to be the only writer.
	Exclusive bool
	// Unverified is set if the table must be compared with the result, or differed at the last comparison.
	Unverified bool
	// Restored is set if the state was copied from another checkpoint, and the table has not matched the result since.
	Restored bool
}

// A TableInput describes an input that derives from tables.
type TableInput struct {
	Port int
	// Revisions holds the labels of model.Revision on the way from the tables to the input, quoted.
	Revisions string
	// Pending is set while an upgrade is delivering corrections. Rewrite is set if these include unchanged rows.
	Pending bool
	Rewrite bool
	Taps    []SavedTap
	// Loading is set while the pending corrections wait for the sources to load.
	Loading bool
	// Checks holds the digests of the taps that only detect changes. It is absent from the checkpoints of older versions.
	Checks []SavedTap
	// Stale, if not empty, is the reason why the input needed a rebuild or correction that it has not had.
	Stale string
	// Unverified, if not empty, is the reason why an earlier edit could not be checked, together with the remedy.
	Unverified string
}

// A SavedTap is the digest of the rows that have reached an input on one path. See engine.Digest.
type SavedTap struct {
	Rows   int64
	Sum    uint64
	Sample uint64
	// From holds the names of the tables, quoted.
	From string
	// Schema is the schema of the rows.
	Schema string
	// Ledger is the ID with which the stored keys of the rows start, or 0 if the rows are not stored.
	Ledger uint32
	// UnhashedKeys is set if the stored rows have the sink's own key, which the digest omits.
	UnhashedKeys bool
	// IsAbridged is set if the ledger has only the key columns and a digest of each row.
	IsAbridged bool
}

// A Partial describes the input that a transform has missed.
type Partial struct {
	// Until is the start, in microseconds, of the last window that may be incomplete.
	Until int64
	// Withhold is set if the results of incomplete windows are not emitted.
	Withhold bool
}

// An Operator records what a transform of an SQL statement computes, and from which input. The fields are those of
// plan.Operator.
type Operator struct {
	Title string
	Scope string
	// Role is the transform's name without its scope and serial number.
	Role       string
	Generated  map[string]string
	Aggregates map[string]string
	Inputs     string
	Filters    string
	Rows       string
	Use        string
	// Recomputable is set if the state depends only on VALUES and on stored tables.
	Recomputable bool
}

// Unedited returns the record of a job that equals j. A runner that knows only a part of the old job starts from it, so that
// the unknown parts do not count as edits.
func (j *Job) Unedited() *Stored {
	old := &Stored{Exists: true, TablesKeepDigests: true, Transforms: j.Transforms()}
	for i, n := range j.Nodes {
		old.Transforms[i].HasStage = hasStage(n)
		old.Transforms[i].HasState = hasStage(n) && !n.IsStateless
	}
	return old
}

// resumes reports whether a job that starts from s continues to process input.
func (s *Stored) resumes() bool { return s.Exists && !s.Finished }

func (s *Stored) byName() map[string]Transform {
	all := map[string]Transform{}
	for _, t := range s.Transforms {
		all[t.Name] = t
	}
	return all
}

func findTransform(list []Transform, name string) *Transform {
	i := slices.IndexFunc(list, func(t Transform) bool { return t.Name == name })
	if i < 0 {
		return nil
	}
	return &list[i]
}
