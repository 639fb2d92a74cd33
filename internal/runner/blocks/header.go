package blocks

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/internal/util/plural"
)

// This file presents the header of a state log to package upgrade. A header describes one stage, and the savepoints of
// earlier releases have no other description of their job.

// SavepointCapabilities returns those of a runner that restores each stage from its own log.
func SavepointCapabilities(allowPartial []string) upgrade.Capabilities {
	return upgrade.Capabilities{ForSavepoint: true, ChecksConnectors: true, AllowPartial: allowPartial}
}

// checkHeader returns an error if a task cannot restore the state that a saved header describes.
func (j *Job) checkHeader(s *plan.Stage, saved, current *logIdentity, upgrades []schema.Upgrade) error {
	switch {
	case saved.Unsaved:
		return errStateNotPersisted
	case saved.Groups != current.Groups:
		return fmt.Errorf("the savepoint was taken with %s, and the program has %d; the number cannot change for existing state: set it to %d (-key-groups, or distributed.Runner.KeyGroups)", plural.Format(saved.Groups, "key group"), current.Groups, saved.Groups)
	case saved.Stage != current.Stage:
		return j.refusedFor(s, upgrade.SavepointHasOtherStage, saved.Stage)
	}

	// Every key group of every stage is checked, and most headers are unchanged.
	losesState := slices.ContainsFunc(upgrades, func(u schema.Upgrade) bool { return u.Incompatible != nil || len(u.Dropped)+len(u.Lost) > 0 })
	if !losesState && bytes.Equal(saved.encode(), current.encode()) {
		return nil
	}

	// A missing index is not lost state: only a task that spills has indexes.
	undeclared := slices.DeleteFunc(saved.cellsMissingFrom(current), func(cell string) bool {
		_, isIndex := backend.IndexedStateName(cell, saved.Cells[cell])
		return isIndex
	})
	job := j.described()
	evidence := upgrade.Evidence{
		Stages:    map[*upgrade.Node]upgrade.StageFit{job.Nodes[s.Head.ID]: {States: describe.States(upgrades), Undeclared: undeclared}},
		Functions: &upgrade.FunctionCheck{Replayed: addedReaders(s.Head, saved)},
	}
	for _, c := range upgrade.Decide(saved.convert(job, s), job, evidence, SavepointCapabilities(j.AllowPartial)).Changes {
		switch {
		case c.Verdict == upgrade.Refused && c.Name == s.Head.Name && c.Subject == nil:
			return RefusedError(explain.Refusal(c))
		case c.Verdict == upgrade.Refused:
			return RefusedError(cmp.Or(explain.Note(c.Subject), c.Name) + ": " + explain.Refusal(c))
		case c.Verdict == upgrade.Dropped && !j.AllowDropped:
			return j.refusedFor(s, upgrade.SavepointHasMoreState, explain.Refusal(c))
		}
		for _, l := range c.Lost {
			if l.Hint != "" && c.Subject == nil && !j.AllowDropped {
				return j.refusedFor(s, upgrade.SavepointHasRenamedField, l.Field+"; "+l.Hint)
			}
		}
	}
	return nil
}

func (j *Job) refusedFor(s *plan.Stage, reason upgrade.Reason, operand string) error {
	note := upgrade.Note{Reason: reason, Args: []upgrade.Arg{upgrade.Text(operand)}}
	note.IsAboutSQL = j.described().Nodes[s.Head.ID].Query != nil
	return RefusedError(explain.Note(&note))
}

// convert returns the old job as far as the header shows it. The rest is unknown, and so is taken from the current job.
func (id *logIdentity) convert(job *upgrade.Job, s *plan.Stage) *upgrade.Stored {
	old := job.Unedited()
	head := &old.Transforms[s.Head.ID]
	head.Kind = id.Kind
	head.Windows = id.Windows
	head.Alike = id.Alike

	if id.Parts != nil && head.SQL != nil {
		id.replaceFamily(old, *head)
	}
	return old
}

// replaceFamily gives old the similar parts of the stage's statement that the header lists, including those that are gone.
func (id *logIdentity) replaceFamily(old *upgrade.Stored, head upgrade.Transform) {
	for i := range old.Transforms {
		if t := &old.Transforms[i]; t.Family() != "" && t.Family() == head.Family() {
			t.SQL = nil
		}
	}
	for _, name := range slices.Sorted(maps.Keys(id.Parts)) {
		i := slices.IndexFunc(old.Transforms, func(t upgrade.Transform) bool { return t.Name == name })
		if i < 0 {
			i = len(old.Transforms)
			old.Transforms = append(old.Transforms, upgrade.Transform{Name: name, Kind: head.Kind, Windows: head.Windows})
		}
		old.Transforms[i].SQL = id.Parts[name].Operator(head.SQL)
	}
}
