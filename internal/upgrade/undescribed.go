package upgrade

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file has the one rule for a record without a full description: the job must have the record's names, and must read
// all of its state. That start stores a description, against which the other rules can check the next edit.
//
// Invariant: an unchanged program passes, although the library may have added helpers and converted schemas since.

// lacksDescriptionOf reports whether s omits the graph or the SQL of transforms that job still has. The job is needed because
// the record of a job without SQL has no SQL either.
func (s *Stored) lacksDescriptionOf(job *Job) bool {
	if s.HasOnlyStages {
		return true
	}

	// A savepoint that a program has written has no description either, but no job has run on it.
	if len(s.Sources) == 0 {
		return false
	}
	hasSQL := slices.ContainsFunc(s.Transforms, describesSQL)
	hasGraph := slices.ContainsFunc(s.Transforms, func(t Transform) bool { return len(t.From) > 0 })
	saved := s.byName()
	return slices.ContainsFunc(job.Nodes, func(n *Node) bool {
		t := saved[n.Name]
		lacksGraph := !hasGraph && len(n.From) > 0

		// A query may take over a sink of Go under its name.
		lacksSQL := !hasSQL && isSQL(n) && describesSQL(n.Transform) && len(n.Outputs) > 0
		return t.Kind == n.Kind && (lacksGraph || lacksSQL)
	})
}

func describesSQL(t Transform) bool { return t.SQL != nil || t.Logic != "" }

// Completed returns a record with the graph of job, for an s that has only stages. The rules then take none of the missing
// facts for an edit. The argument hadConsumer reports whether the old job had a consumer without a stage.
func (s *Stored) Completed(job *Job, hadConsumer func(*Node) bool) *Stored {
	old := new(*s)
	old.Transforms = job.Unedited().Transforms
	saved := s.byName()
	for i, n := range job.Nodes {
		t := &old.Transforms[i]
		stage := saved[n.Name]
		t.Description = stage.Description
		t.Destination = stage.Destination
		t.SinkName = stage.SinkName
		t.SQL = stage.SQL
		t.HasStage = stage.HasStage
		t.HasState = t.HasState && stage.HasStage
		t.HasSideInputs = stage.HasSideInputs
		if stage.HasStage {
			t.Kind = stage.Kind
			t.Windows = stage.Windows
			t.Alike = stage.Alike
		}

		isNewStage := hasStage(n) && !s.mayOmit(n)
		isNewConsumer := !hasStage(n) && job.isConsumer(n) && !hadConsumer(n)
		if !stage.HasStage && (isNewStage || isNewConsumer) {
			t.Name += lineage.DisplacedSuffix // removing it would change the indexes of the graph
		}
	}
	for _, t := range s.Transforms {
		if t.HasStage && findTransform(old.Transforms, t.Name) == nil {
			old.Transforms = append(old.Transforms, t)
		}
	}
	return old
}

func (j *Job) isConsumer(n *Node) bool {
	return slices.ContainsFunc(j.Inputs, func(in *Input) bool { return in.Node == n })
}

// mayOmit reports whether n may be absent from s although the program is unchanged, because the library adds it.
func (s *Stored) mayOmit(n *Node) bool {
	isDerived := slices.ContainsFunc(n.Revisions, func(label string) bool { return strings.HasPrefix(label, plan.DerivedRevision) })
	return isDerived || n.MayStartEmpty || n.IsStateless || n.SinkOfStage != "" || s.hasOwnerOfHelper(n)
}

// provesAddition reports whether only the user can have added n, which s lacks. A new part of an existing table, statement or
// composite may come from the library, and is left to the other rules, unless it may have renumbered similar parts.
func (s *Stored) provesAddition(n *Node) bool {
	names := lists.Map(s.Sources, func(source SavedSource) string { return source.Name })
	for _, t := range s.Transforms {
		if t.HasStage || t.HasState {
			names = append(names, t.Name)
		}
	}
	isPart := slices.ContainsFunc(names, func(name string) bool { return outermostName(name) == outermostName(n.Name) })
	hasSibling := isScoped(n) && slices.ContainsFunc(names, func(name string) bool { return hasRoleOf(name, n.Query) })
	return !s.mayOmit(n) && (!isPart || hasSibling)
}

// refuseEditsWithoutDescription applies the rule. It replaces the remedies of other rules, which rely on a description.
func (u *planner) refuseEditsWithoutDescription() {
	if !u.lacksDescription || !u.old.resumes() {
		return
	}
	for i := range u.Changes {
		c := &u.Changes[i]
		name := outermostName(c.Name)
		if c.Verdict == Dropped && !c.Derived && !slices.Contains(u.can.AllowPartial, name) {
			c.refuse(note(UndescribedRemoval), u.runUnchangedAdvice(name))
		}
	}

	changeOf := u.changeOf
	if u.can.MovesState {
		changeOf = u.firstChangeOf
	}
	for _, n := range u.job.Nodes {
		if reason := u.undescribedEdit(n); reason != nil && !u.allowsPartial(n) {
			changeOf(n).refuse(reason, u.runUnchangedAdvice(n.flagName()))
		}
	}
}

// outermostName returns the name that the user has given to the table, statement or composite of a stored transform.
func outermostName(transform string) string {
	name, _, _ := strings.Cut(cmp.Or(lineage.KeyedTableOf(transform), transform), "/")
	return name
}

// undescribedEdit returns a reason if the user has added n, or the record shows that its input has changed.
func (u *planner) undescribedEdit(n *Node) *Note {
	saved, isKnown := u.savedTransforms[n.Name]
	switch {
	case !isKnown && (hasStage(n) || n.IsSink) && u.old.provesAddition(n):
		return note(UndescribedAddition)
	case u.evidence.Stages[n].HasOtherSources:
		return note(UndescribedRewiring)
	case saved.Family() != "" && n.SQL != nil && !u.hasSameQuery(n) && slices.ContainsFunc(u.job.origins(n), changesRows):
		return note(UndescribedQuery)
	case isScoped(n) && len(saved.From) > 0 && u.can.MovesState:
		// The branches of a union exchange their names when they are swapped.
		scope := n.Query.Scope
		if sourcesKey(u.old.Transforms, saved, scope) != sourcesKey(u.current, n.Transform, scope) {
			return note(UndescribedRewiring)
		}
	}
	return nil
}

func (u *planner) runUnchangedAdvice(name string) *Note {
	advice := note(RunUnchangedAdvice, Text(name))
	if u.hasNewStateInLocalDays() {
		return note(Both, note(UTCDaysAdvice), advice)
	}
	return advice
}
