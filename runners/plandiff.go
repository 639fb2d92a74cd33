package runners

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// A Verdict is what happens to the saved state of one source, sink or transform when a checkpoint is restored.
type Verdict uint8

const (
	// Kept state is restored unchanged.
	Kept Verdict = iota + 1
	// Migrated state is converted to the pipeline's current types.
	Migrated
	// New state is not in the checkpoint, and starts empty.
	New
	// Dropped state belongs to no transform of the pipeline. It is discarded, if that is allowed.
	Dropped
	// Refused state is incompatible with the pipeline.
	Refused
	// Rebuilt state is computed from the stored tables before the job reads input. Any saved state is replaced.
	Rebuilt
)

func (v Verdict) String() string {
	return [...]string{"", "keep", "migrate", "new", "drop", "refuse", "rebuild"}[v]
}

// A PlanDiff describes what would happen to a checkpoint's state if a pipeline were restored from it.
type PlanDiff struct {
	// Checkpoint is the checkpoint number, or 0 if there is none and the job starts from scratch.
	Checkpoint uint64
	Savepoint  string
	Created    time.Time
	// App is the name of a Kafka-runner application, or "". If App is set, the Checkpoint field holds the number of the
	// application's latest pipeline version, unless Created is set too: millrace upgrade compares with a savepoint.
	App string
	// Finished reports that the checkpointed job had finished.
	Finished bool
	// Changes are in pipeline order, followed by the state that exists only in the checkpoint.
	Changes []PlanChange
	// FromStreams is empty if the program is unchanged. Otherwise it names the existing transforms whose results come from
	// streams. A change to their functions cannot be detected, and applies only to later elements.
	FromStreams []string `json:",omitempty"`
}

// fromStreamsText explains [PlanDiff.FromStreams].
const fromStreamsText = "the program has changed; if an edit affects these results of streams, it applies only to later input, unless you reprocess the input"

// A PlanChange describes what a restore would do with the saved state of one source, sink or transform.
type PlanChange struct {
	Verdict Verdict
	// What is the kind of item that the change concerns: "source", "state" or "sink".
	What string
	// Name is the transform's name. If What is "state", the name of the state is appended.
	Name string
	// Subject, if not empty, names the part of an SQL script that the transform belongs to. Messages show it in place of Name.
	Subject string `json:",omitempty"`
	// Site is the source location of the transform in this program. For a transform that exists only in the checkpoint,
	// it is the location in the program that took the checkpoint.
	Site    string
	Details []string
	// Derived reports that Dropped state was computed from tables by an SQL query or for a mirror, so dropping it loses
	// nothing and needs no permission.
	Derived bool `json:",omitempty"`
	// Lost lists the fields of migrated state whose values are not carried over.
	Lost []Loss
	// Corrected reports that a consumer of a table, usually a sink, receives the rows by which the table now differs
	// from what the consumer has received. Details names the tables.
	Corrected bool
	// Partial, if not empty, explains which results are incomplete.
	Partial string
	// Unverified, if not empty, explains why the results may differ from those of a run from scratch although no change
	// was detected, and what to do about it.
	Unverified string `json:",omitempty"`
	// Remedy, if not empty, is the advice for a refused change that concerns tables, or for a change that has a Subject.
	Remedy string
}

// String returns a line for the change, and one for each detail and each loss.
func (c PlanChange) String() string {
	verdict := c.Verdict.String()
	if c.Corrected && c.Verdict != Refused && c.Verdict != New {
		verdict = "correct"
	}
	s := fmt.Sprintf("%-8s%-7s %s", verdict, c.What, c.title())
	if c.Site != "" {
		s += " (" + c.Site + ")"
	}
	for _, d := range c.Details {
		s += "\n        " + d
	}
	for _, l := range c.Lost {
		s += "\n        lost: " + l.String()
	}
	if c.Partial != "" {
		s += "\n        partial: " + c.Partial
	}
	if c.Unverified != "" {
		s += "\n        unverified: " + c.Unverified
	}
	return s
}

// errorPrefix returns the prefix of an error line about c.
func (c PlanChange) errorPrefix() string {
	if c.Site == "" {
		return c.What + " " + c.title()
	}
	return c.Site + ": " + c.What + " " + c.title()
}

// String lists the changes, followed by a summary of any losses.
func (d *PlanDiff) String() string {
	var b strings.Builder
	switch {
	case d.App != "" && d.Checkpoint == 0:
		fmt.Fprintf(&b, "%s has not run yet: starting from scratch\n", d.App)
	case d.App != "":
		b.WriteString(d.baselineName() + "\n")
	case d.Checkpoint == 0:
		b.WriteString("no checkpoint: starting from scratch\n")
	case d.Savepoint != "":
		fmt.Fprintf(&b, "checkpoint %d, savepoint %s\n", d.Checkpoint, d.Savepoint)
	default:
		fmt.Fprintf(&b, "checkpoint %d\n", d.Checkpoint)
	}
	if d.Finished {
		b.WriteString("the pipeline has already finished: nothing would be run\n")
	}
	for i, c := range d.Changes {
		if c.Subject != "" && i > 0 && c.String() == d.Changes[i-1].String() { // another state of the same SQL operator
			continue
		}
		b.WriteString(c.String() + "\n")
	}
	if len(d.FromStreams) > 0 {
		fmt.Fprintf(&b, "unverified: %s: %s\n", fromStreamsText, strings.Join(d.FromStreams, ", "))
	}
	if lost := d.countLostState().String(); lost != "" {
		b.WriteString("lost: " + lost + "\n")
	}
	return b.String()
}

// baselineName identifies the checkpoint or version that the pipeline was compared with.
func (d *PlanDiff) baselineName() string {
	if d.App != "" && !d.Created.IsZero() {
		return "the savepoint of " + d.App
	}
	if d.App != "" {
		return fmt.Sprintf("version %d of %s", d.Checkpoint, d.App)
	}
	return fmt.Sprintf("checkpoint %d", d.Checkpoint)
}

// Err returns the reason why the job would not start, or nil.
func (d *PlanDiff) Err(allowDropped bool) error {
	var rejected, other, dropped, stale, renamed []string
	for _, c := range d.Changes {
		line := c.errorPrefix()
		switch {
		case c.Subject != "": // see sqlError
		case c.Verdict == Refused && c.Remedy != "":
			stale = append(stale, "\n\t"+line+": "+strings.Join(c.Details, "; ")+"\n\t\t"+c.Remedy)
		case c.Verdict == Refused && c.What != "state":
			other = append(other, "\n\t"+line+": "+strings.Join(c.Details, "; "))
		case c.Verdict == Refused:
			for _, detail := range c.Details {
				rejected = append(rejected, "\n\t"+line+": "+detail)
			}
		case c.Verdict == Dropped && !allowDropped && !c.Derived:
			details := ""
			if len(c.Details) > 0 {
				details = ": " + strings.Join(c.Details, ", ")
			}
			dropped = append(dropped, "\n\t"+line+details)
		case !allowDropped:
			for _, l := range c.Lost {
				if l.Hint != "" { // the program would continue a value from zero
					renamed = append(renamed, "\n\t"+line+": "+l.String())
				}
			}
		}
	}
	errs := []error{d.sqlError(allowDropped)}
	if rejected != nil {
		errs = append(errs, fmt.Errorf("this pipeline cannot read all of %s:%s\nrevert to the types and windows that it was saved with, or rename the transform (model.Name) to start it without that state: its open windows are then incomplete, and their results are withheld",
			d.baselineName(), strings.Join(rejected, "")))
	}
	if stale != nil {
		errs = append(errs, fmt.Errorf("this pipeline would not compute correct results from the tables in %s:%s", d.baselineName(), strings.Join(stale, "")))
	}
	if renamed != nil {
		errs = append(errs, fmt.Errorf("fields of %s seem to have been renamed, and would lose their values:%s\nif the values may be lost, allow it (-allow-dropped-state)",
			d.baselineName(), strings.Join(renamed, "")))
	}
	if other != nil {
		errs = append(errs, d.changedIOError(strings.Join(other, "")))
	}
	if dropped != nil && d.App != "" {
		errs = append(errs, fmt.Errorf("%s has state that matches no transform name in this pipeline:%s\nif a transform was renamed, give its former name with model.FormerName; if the state may be lost, allow it (-allow-dropped-state)",
			d.baselineName(), strings.Join(dropped, "")))
	} else if dropped != nil {
		errs = append(errs, fmt.Errorf("checkpoint %d has state that matches no transform name in this pipeline:%s\nif a transform was renamed, give its former name with model.FormerName; if the state may be lost, allow it (-allow-dropped-state, or millrace.Options.AllowDroppedState)",
			d.Checkpoint, strings.Join(dropped, "")))
	}
	return errors.Join(errs...)
}

// changedIOError returns the error for sources and sinks whose input or output has changed.
func (d *PlanDiff) changedIOError(details string) error {
	if d.App != "" {
		return fmt.Errorf("%s had a different input or output:%s\nuse the original input and output, or rename the transform (model.Name) to read all its input from the beginning", d.baselineName(), details)
	}
	if d.Finished {
		return fmt.Errorf("checkpoint %d is the end of a job that had a different input or output:%s\nuse the original input and output, or use a new state directory to start from scratch", d.Checkpoint, details)
	}
	return fmt.Errorf("checkpoint %d was taken with a different input or output:%s\nuse the original input and output, use a new state directory to start from scratch, or rename the transform (model.Name) to read all its input from the beginning", d.Checkpoint, details)
}
