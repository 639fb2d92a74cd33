package runners

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// A Verdict says what happens to a part of a checkpoint when a pipeline goes on from it.
type Verdict uint8

const (
	// Kept means that it is read as it was saved.
	Kept Verdict = iota + 1
	// Migrated means that it is adapted to what the pipeline has now.
	Migrated
	// New means that the checkpoint does not have it. It starts afresh.
	New
	// Dropped means that nothing in the pipeline claims it. It is lost, if that is allowed.
	Dropped
	// Refused means that the pipeline cannot go on with it.
	Refused
)

func (v Verdict) String() string {
	return [...]string{"", "keep", "migrate", "new", "drop", "refuse"}[v]
}

// A PlanDiff says what happens to a checkpoint when a pipeline goes on from it.
type PlanDiff struct {
	// Checkpoint is its number; 0 means that there is none, and everything starts afresh.
	Checkpoint uint64
	Savepoint  string
	Created    time.Time
	// App is the name of an app of the runner on Kafka, or "". Checkpoint is then the number of its last version.
	App string
	// Finished says that the pipeline had come to its end.
	Finished bool
	// Changes are in the order of the pipeline. What only the checkpoint has comes last.
	Changes []PlanChange
}

// A PlanChange says what happens to one source, sink, or kind of state.
type PlanChange struct {
	Verdict Verdict
	// What is "source", "state" or "sink".
	What string
	// Name is the name of the transform. For state, the name of the cells follows it.
	Name string
	// Site is the line of the transform in this program. If only the checkpoint has the
	// transform, it is the line in the program that took the checkpoint.
	Site    string
	Details []string
	// Lost lists the fields of migrated state whose values are not carried over.
	Lost []Loss
}

// String returns a line for the change, and one for each detail and each loss.
func (c PlanChange) String() string {
	s := fmt.Sprintf("%-8s%-7s %s", c.Verdict, c.What, c.Name)
	if c.Site != "" {
		s += " (" + c.Site + ")"
	}
	for _, d := range c.Details {
		s += "\n        " + d
	}
	for _, l := range c.Lost {
		s += "\n        lost: " + l.String()
	}
	return s
}

// place begins the line of an error about c.
func (c PlanChange) place() string {
	if c.Site == "" {
		return c.What + " " + c.Name
	}
	return c.Site + ": " + c.What + " " + c.Name
}

// String lists the changes. If something is lost, a last line counts it.
func (d *PlanDiff) String() string {
	var b strings.Builder
	switch {
	case d.App != "" && d.Checkpoint == 0:
		fmt.Fprintf(&b, "%s has not run yet: everything starts afresh\n", d.App)
	case d.App != "":
		b.WriteString(d.name() + "\n")
	case d.Checkpoint == 0:
		b.WriteString("no checkpoint: everything starts afresh\n")
	case d.Savepoint != "":
		fmt.Fprintf(&b, "checkpoint %d, savepoint %s\n", d.Checkpoint, d.Savepoint)
	default:
		fmt.Fprintf(&b, "checkpoint %d\n", d.Checkpoint)
	}
	if d.Finished {
		b.WriteString("the pipeline had come to its end: nothing would be run\n")
	}
	for _, c := range d.Changes {
		b.WriteString(c.String() + "\n")
	}
	if lost := d.countLost().String(); lost != "" {
		b.WriteString("lost: " + lost + "\n")
	}
	return b.String()
}

// name says what the pipeline was compared with.
func (d *PlanDiff) name() string {
	if d.App != "" {
		return fmt.Sprintf("version %d of %s", d.Checkpoint, d.App)
	}
	return fmt.Sprintf("checkpoint %d", d.Checkpoint)
}

// Err returns an error that says why a run would not start, or nil.
func (d *PlanDiff) Err(allowDropped bool) error {
	var refused, other, dropped []string
	for _, c := range d.Changes {
		line := c.place()
		switch {
		case c.Verdict == Refused && c.What != "state":
			other = append(other, "\n\t"+line+": "+strings.Join(c.Details, "; "))
		case c.Verdict == Refused:
			for _, detail := range c.Details {
				refused = append(refused, "\n\t"+line+": "+detail)
			}
		case c.Verdict == Dropped && !allowDropped:
			details := ""
			if len(c.Details) > 0 {
				details = ": " + strings.Join(c.Details, ", ")
			}
			dropped = append(dropped, "\n\t"+line+details)
		}
	}
	var errs []error
	if refused != nil {
		errs = append(errs, fmt.Errorf("this pipeline cannot read all of %s:%s\ngo back to the types and windows that it was saved with, or give the transform another name (model.Name), to start it without that state: it then counts open windows anew, and their results replace those that are out",
			d.name(), strings.Join(refused, "")))
	}
	if other != nil {
		errs = append(errs, d.otherIO(strings.Join(other, "")))
	}
	if dropped != nil && d.App != "" {
		errs = append(errs, fmt.Errorf("no transform of this pipeline has the name of what %s has saved:%s\nif a transform was renamed, say its former name with model.FormerName; if this may be lost, allow it (-allow-dropped-state)",
			d.name(), strings.Join(dropped, "")))
	} else if dropped != nil {
		errs = append(errs, fmt.Errorf("no transform of this pipeline has the name of what checkpoint %d has saved:%s\nif a transform was renamed, say its former name with model.FormerName; if this may be lost, allow it (-allow-dropped-state, or millrace.Options.AllowDroppedState)",
			d.Checkpoint, strings.Join(dropped, "")))
	}
	return errors.Join(errs...)
}

// otherIO returns the error for sources and sinks whose input or output has changed.
func (d *PlanDiff) otherIO(which string) error {
	if d.App != "" {
		return fmt.Errorf("%s had another input or output:%s\nuse the same ones again, or give the transform another name (model.Name), to read all its input from the beginning", d.name(), which)
	}
	if d.Finished {
		return fmt.Errorf("checkpoint %d is the end of a run that had another input or output:%s\nuse the same ones again, or name a new state directory to start afresh", d.Checkpoint, which)
	}
	return fmt.Errorf("checkpoint %d was taken with another input or output:%s\nuse the same ones again, name a new state directory to start afresh, or give the transform another name (model.Name), to read all its input from the beginning", d.Checkpoint, which)
}
