package runners

import (
	"fmt"
	"strings"
)

// A Loss is a field of saved state whose values a run would not carry over. Schemas tell of it, so it
// counts even if no value is saved at the moment. It counts until a checkpoint has the new schema.
type Loss struct {
	// StartsAtZero is true for a new field, which is zero in all saved values. It is false for a
	// saved field that nothing takes over.
	StartsAtZero bool
	// In names the part of the state that has the field, such as a cell of a DoFn. It may be empty.
	In string
	// Field is the path of the field, as in Items[].Price.
	Field string
	Type  string
	// Hint says which tag would keep the values, if the field may have been renamed. It may be empty.
	Hint string
}

// String says what is lost, in one line.
func (l Loss) String() string {
	s := fmt.Sprintf("nothing takes over the saved field %s (%s)", l.Field, l.Type)
	if l.StartsAtZero {
		s = fmt.Sprintf("the new field %s (%s) starts at zero", l.Field, l.Type)
	}
	if l.In != "" {
		s = l.In + ": " + s
	}
	if l.Hint != "" {
		s += "; " + l.Hint
	}
	return s
}

// Lost returns an error that lists what a run would lose, or nil. That is each [Loss], and all
// that is [Dropped], whether that is allowed or not. [PlanDiff.Err] says whether a run would start.
func (d *PlanDiff) Lost() error {
	var b strings.Builder
	for _, c := range d.Changes {
		if c.Verdict == Dropped {
			b.WriteString("\n\t" + c.place() + ": dropped")
			if len(c.Details) > 0 {
				b.WriteString(": " + strings.Join(c.Details, ", "))
			}
		}
		for _, l := range c.Lost {
			b.WriteString("\n\t" + c.place() + ": " + l.String())
		}
	}
	n := d.countLost()
	if n == (lostCount{}) {
		return nil
	}
	if n.saved+n.zero > 0 {
		b.WriteString("\nif a field was renamed, say its former name in a tag: `millrace:\"was=OldName\"`")
	}
	if n.dropped > 0 {
		b.WriteString("\nif a transform was renamed, say its former name with model.FormerName; a cell or a timer must keep its name")
	}
	return fmt.Errorf("this pipeline would lose values of checkpoint %d:%s\nif they may be lost, take a savepoint, and go on without this check (-strict)", d.Checkpoint, b.String())
}

// A lostCount counts saved fields that nothing takes over, new ones that start at zero, and dropped parts.
type lostCount struct{ saved, zero, dropped int }

func (d *PlanDiff) countLost() (n lostCount) {
	for _, c := range d.Changes {
		if c.Verdict == Dropped {
			n.dropped++
		}
		for _, l := range c.Lost {
			if l.StartsAtZero {
				n.zero++
			} else {
				n.saved++
			}
		}
	}
	return n
}

// String is empty if nothing is lost.
func (n lostCount) String() string {
	var parts []string
	add := func(count int, one, many string) {
		switch {
		case count == 1:
			parts = append(parts, "1 "+one)
		case count > 1:
			parts = append(parts, fmt.Sprint(count, " ", many))
		}
	}
	add(n.saved, "saved field that nothing takes over", "saved fields that nothing takes over")
	add(n.zero, "new field that starts at zero", "new fields that start at zero")
	add(n.dropped, "dropped part of the checkpoint", "dropped parts of the checkpoint")
	return strings.Join(parts, ", ")
}
