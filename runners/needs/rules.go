package needs

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/sourcecontract/sourcegroup"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// A rule defines the transforms that need a capability, and the message if the runner lacks it.
type rule struct {
	capability runners.Capability
	// isNeededBy is nil if the graph does not show the need, because it depends on how the job is operated. neededBy
	// describes the need for the manual.
	isNeededBy func(transform) bool
	neededBy   string
	// The message is "RUNNER lack, so consequence; remedy".
	lack, consequence, remedy string

	refuses bool
	// concernsStoredState is set if the lack does not matter to a job that always starts from scratch.
	concernsStoredState bool
	// ofStatement is set if an SQL statement is reported once, instead of each of its transforms.
	ofStatement bool
}

func (r rule) appliesTo(t transform, c runners.Capabilities) bool {
	if r.isNeededBy == nil || r.concernsStoredState && !c.Has(runners.Recovery) {
		return false
	}
	return r.isNeededBy(t)
}

// rules has a rule for each capability, in the order of the manual.
var rules = []rule{{
	capability:  runners.UnboundedInput,
	isNeededBy:  transform.isUnboundedSource,
	neededBy:    "an unbounded source",
	lack:        "runs only bounded pipelines",
	consequence: "an unbounded source cannot be read",
	remedy:      "read a bounded input, such as files that are not followed or a topic up to its current end, or use the direct runner, the Kafka runner or Flink",
	refuses:     true,
}, {
	capability:  runners.Inboxes,
	isNeededBy:  func(t transform) bool { return msglog.SourceOf(t.Node) != nil },
	neededBy:    "HTTP, MQTT and cloud queue sources",
	lack:        "has no durable storage for an inbox",
	consequence: "accepted messages would be lost",
	remedy:      "use the direct runner or the Kafka runner, or send the messages to Kafka first",
	refuses:     true,
}, {
	capability:  runners.BoundedTimeFilters,
	isNeededBy:  transform.outlivesInput,
	neededBy:    "a time filter of a bounded input, in an unbounded job",
	lack:        "ends a transform when its bounded input ends",
	consequence: "rows would stop expiring while the job runs on",
	remedy:      "read the input with an unbounded source, such as a followed file or a topic, or use the direct runner",
	refuses:     true,
}, {
	capability:  runners.Recovery,
	isNeededBy:  func(t transform) bool { return t.isUnboundedSource() && !t.isScripted() },
	neededBy:    "an unbounded source",
	lack:        "takes no checkpoints",
	consequence: "a failure ends the job and loses its state",
	remedy:      "in production, use the direct runner with -state-dir, the Kafka runner or Flink",
}, {
	capability:  runners.WholeTransactions,
	isNeededBy:  func(t transform) bool { return t.sharesTransactionLog() && t.feedsSink() },
	neededBy:    "PostgreSQL tables that share a slot",
	lack:        "does not keep the transactions of a database whole",
	consequence: "results converge, but a sink may commit one that shows part of a transaction",
	remedy:      "if readers must never see such a result, use the direct runner with -state-dir",
}, {
	capability:          runners.CompleteCommits,
	isNeededBy:          func(t transform) bool { return t.hasFallibleExpression() && t.isUnbounded() && t.feedsSink() },
	neededBy:            "an SQL expression that can fail, on an unbounded input that is updated",
	lack:                "cannot wait for the correction of a row on which an expression fails",
	consequence:         "a row that fails even for a moment fails the job",
	remedy:              "make the expression accept every row, as with nullif or try_cast, omit such rows with SET on_error = 'skip', or use the direct runner or the Kafka runner",
	concernsStoredState: true,
	ofStatement:         true,
}, {
	capability:          runners.EditDetection,
	isNeededBy:          transform.isUnboundedTableOfGo,
	neededBy:            "an unbounded table in Go",
	lack:                "does not detect changed Go functions",
	consequence:         "results are wrong if the job is restored after an edit downstream of the table",
	remedy:              "after such an edit, start a new job and read the input again",
	concernsStoredState: true,
}, {
	capability:  runners.MirrorCleanup,
	isNeededBy:  transform.isExclusiveMirror,
	neededBy:    "an exclusive mirror",
	lack:        "does not compare a mirror with its destination",
	consequence: "a new job stops unless the destination is empty",
	remedy:      "empty the destination before the first start, or use the direct runner",
}, {
	capability:  runners.Queries,
	isNeededBy:  func(t transform) bool { return engine.QueryableTableInfoOf(t.Node) != nil },
	neededBy:    "`queries.Publish`, materialized views",
	lack:        "does not answer queries",
	consequence: "the table is computed but cannot be read",
	remedy:      "write it to a sink, or use the direct runner or the Kafka runner",
}, {
	capability:  runners.BoundedAcknowledgements,
	isNeededBy:  transform.isBoundedAndAcknowledged,
	neededBy:    "a bounded source that acknowledges, such as Kafka with `ToEnd` and `Group`",
	lack:        "never acknowledges positions to a bounded source",
	consequence: "the external system does not record the job's progress",
	remedy:      "nothing if acknowledgements only show progress; if the source retains its input until then, use the direct runner or the Kafka runner",
}, {
	capability:          runners.SinkQuarantine,
	isNeededBy:          transform.writesDatabase,
	neededBy:            "an SQL database sink; other sinks whose destination can reject a row get no warning",
	lack:                "cannot quarantine rows at a commit",
	consequence:         "a row that the destination rejects fails every restart",
	remedy:              "filter such rows before the sink, or change the destination so that it accepts them",
	concernsStoredState: true,
}, {
	capability:  runners.Quarantine,
	neededBy:    "`-quarantine-after`",
	lack:        "cannot quarantine elements",
	consequence: "an element on which a function fails cannot be skipped",
	remedy:      "handle the error in the function, or send the element to a dead-letter output",
}, {
	capability:  runners.Savepoints,
	neededBy:    "`Job.Checkpoint`, `Job.StopWithSavepoint`",
	lack:        "takes no savepoints through the job's handle",
	consequence: "the request returns an error",
	remedy:      "use the direct runner with -state-dir, or Flink",
}, {
	capability:  runners.Draining,
	neededBy:    "`Job.StopWithSavepoint` with `drain`",
	lack:        "cannot drain through the job's handle",
	consequence: "the request returns an error",
	remedy:      "stop the job without draining, or use the direct runner with -state-dir",
}, {
	capability:  runners.LiveReports,
	neededBy:    "the status page, metrics and alerts",
	lack:        "does not report the progress of a running job",
	consequence: "reports have no watermarks or diagnostics, and counts may be 0 until the job ends",
	remedy:      "monitor the job with the tools of its cluster",
}, {
	capability:  runners.ScriptedInput,
	isNeededBy:  transform.isScripted,
	neededBy:    "the scripts of `streamtest`",
	lack:        "does not finish one step of a test script before the next",
	consequence: "panes may differ from run to run",
	remedy:      "run the test on the direct runner, the Kafka runner or Prism",
}}

func (t transform) isUnbounded() bool {
	return slices.ContainsFunc(t.Outputs, func(c *model.Collection) bool { return c.Unbounded })
}

func (t transform) isUnboundedSource() bool { return t.Class == model.Source && t.isUnbounded() }

func (t transform) isScripted() bool {
	spec, ok := t.Spec.(engine.SourceSpec)
	return ok && spec.Lockstep()
}

func (t transform) isBoundedAndAcknowledged() bool {
	spec, ok := t.Spec.(engine.SourceSpec)
	return ok && spec.Bounded() && engine.AcknowledgingSourceOf(spec) != nil
}

func (t transform) outlivesInput() bool {
	return slices.ContainsFunc(t.plan.Stages, func(s *plan.Stage) bool { return s.Head == t.Node && s.OutlivesInput })
}

// sharesTransactionLog recognizes a source of whole transactions by its first snapshot, which no checkpoint may divide.
// A table that has opted out of sharing has no such snapshot.
func (t transform) sharesTransactionLog() bool {
	s, ok := source.As[sourcegroup.Snapshotting](t.connector())
	return ok && s.NeedsSnapshot(nil)
}

// isUnboundedTableOfGo reports whether t turns a stream into a table that has consumers. Derived tables would only
// repeat the warning, and every runner detects edits of SQL.
func (t transform) isUnboundedTableOfGo() bool {
	if !t.isUnbounded() || plan.OperatorOf(t.Node) != nil {
		return false
	}
	hasRetractions := func(c *model.Collection) bool { return c.Windowing.TakenBack != nil }
	rows := t.Outputs[0]
	isTable := hasRetractions(rows) && engine.IsGlobalWindowFn(rows.Windowing.Strategy.Windows)
	return isTable && len(rows.Consumers) > 0 && !slices.ContainsFunc(t.Inputs, hasRetractions)
}

// hasFallibleExpression reports whether t withholds failing rows, unless the SQL compiler has annotated it as infallible.
func (t transform) hasFallibleExpression() bool {
	for _, annotation := range t.Functions {
		if _, ok := annotation.(interface{ HasNoFailingExpression() }); ok {
			return false
		}
	}
	return plan.HasWithholdsFailures(t.Node)
}

func (t transform) isExclusiveMirror() bool {
	d := mirror.Of(t.Node)
	return d != nil && d.Ownership == mirror.Exclusive
}

func (t transform) writesDatabase() bool {
	_, ok := t.connector().(mirror.TableWriter)
	return ok
}

// feedsSink reports whether a sink is downstream. Other outputs show intermediate results on every runner.
func (t transform) feedsSink() bool {
	reached := []*model.Node{t.Node}
	for i := 0; i < len(reached); i++ {
		if _, ok := reached[i].Spec.(engine.SinkSpec); ok {
			return true
		}
		for _, out := range reached[i].Outputs {
			for _, consumer := range out.Consumers {
				if !slices.Contains(reached, consumer.Node) {
					reached = append(reached, consumer.Node)
				}
			}
		}
	}
	return false
}
