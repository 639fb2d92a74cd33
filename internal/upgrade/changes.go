package upgrade

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// This file adds the decisions about tables to the plan diff.

// report updates u.Changes for the stale, exempted and partial consumers.
func (u *planner) report() {
	obstacles := u.obstacles(u.stale)
	for _, in := range u.job.Inputs {
		reason := u.stale[in]
		switch edit, remedy := u.boundedEdit(in); {
		case edit != nil && !isNamedBy(in.Node, u.can.AllowPartial):
			u.refuse(in, edit, remedy)
		case obstacles[in] != nil:
			u.refuse(in, note(CannotRebuild, reason, obstacles[in]), u.remedy(in))
		case reason != nil && u.findTwin(in) != nil:
			u.refuse(in, note(AmbiguousNewConsumer, Text(u.findTwin(in).Site)), note(NameNewConsumerAdvice))
		case reason != nil && u.subjectOf(in).wouldKeepFormerKeys():
			u.refuse(in, note(OtherSinkKeys), note(OtherSinkKeysAdvice, u.subjectOf(in).startOverAdvice()))
		case reason != nil && !u.can.mayRebuild() && !u.resumesLoad(in):
			u.refuse(in, note(MustRebuild, reason, u.describeTables(in)), u.noRebuildAdvice())
		case reason != nil:
			u.reportRebuild(in, reason)
		case u.subjectOf(in).fillsKeyStage():
			c := u.changesOf(in)[0]
			c.Details = append(c.Details, note(FilledKeyStage))
		case edit != nil:
			u.reportPartial(in, edit)
		default:
			u.reportPartial(in, u.subjectOf(in).whyPartial())
		}
	}
	u.checkNames("-rebuild", u.can.Rebuild)
	u.checkNames("-allow-partial", u.can.AllowPartial)
}

// whyPartial returns the reason why an input that is neither rebuilt nor rejected is known to be stale, or nil.
func (s subject) whyPartial() *Note {
	n := s.in.Node
	c := s.causes[s.in]
	switch {
	case s.isExemptedNow():
		return note(Exempt)
	case s.isNew(n):
		return nil
	case c.urgency == optional && !s.hasVerdict(n, Refused) && !s.isFedByNewHelper(s.in):
		return note(KeepsEarlierResults, c.reason)
	case s.in.Mirror && s.in.isFromTable() && s.saved == nil && s.hasOtherPath(s.in):
		return note(NotCorrected)
	}
	return nil
}

// isExemptedNow reports whether -allow-partial keeps this start from rebuilding or correcting the input.
func (s subject) isExemptedNow() bool {
	hasRebuiltOrigin := slices.Contains(s.Adopted, s.in) && s.saved != nil
	return s.keepsPartial(s.in) && (s.causes[s.in].urgency != ignored || hasRebuiltOrigin)
}

// reportPartial marks an input as partial, unless the reason is nil.
func (u *planner) reportPartial(in *Input, reason *Note) {
	if reason != nil {
		u.changesOf(in)[0].Partial = reason
		u.listUnverified(in, reason)
	}
}

// changesOf returns the entries of the diff that concern an input. It adds one if there is none.
func (u *planner) changesOf(in *Input) (list []*Change) {
	if !u.can.MovesState {
		return []*Change{u.changeOf(in.Node)}
	}
	n, what := in.Node, Sink
	for i := range u.Changes {
		c := &u.Changes[i]
		if c.Verdict == Dropped && strings.HasSuffix(c.Name, lineage.DisplacedSuffix) {
			continue
		}
		if in.isSideInput() && c.Name == in.SideState ||
			!in.isSideInput() && (c.What == State && TransformOf(c.Name) == n.Name || c.What == Sink && c.Name == n.Name) {
			list = append(list, c)
		}
	}
	if list != nil {
		return list
	}
	if n.Class == model.Exchange {
		what = State
	}
	verdict := Kept
	if u.isNew(n) {
		verdict = New
	}
	u.addChange(verdict, what, n, n.Name)
	return []*Change{&u.Changes[len(u.Changes)-1]}
}

func (u *planner) refuse(in *Input, detail, remedy *Note) {
	if c := u.changesOf(in)[0]; c.Verdict != Refused || c.Remedy == nil && u.obstacle(u.stale, in) == nil {
		c.Verdict, c.Details, c.Remedy = Refused, []*Note{detail}, remedy
	}
}

// remedy returns the advice for an input that cannot be rebuilt.
func (u *planner) remedy(in *Input) *Note {
	advice := note(RecomputeAdvice, Text(in.Node.Name))
	if u.isNew(in.Node) {
		return advice
	}
	return note(UndoOrRenameAdvice, advice)
}

// noRebuildAdvice returns the advice for an input that this start may not rebuild.
func (u *planner) noRebuildAdvice() *Note {
	if u.can.Rebuilds {
		return note(PermitRebuildAdvice)
	}
	return note(UpgradeFirstAdvice)
}

func (u *planner) reportRebuild(in *Input, reason *Note) {
	action := Filled
	if in.Mirror && !u.isNewInput(in) {
		action = CorrectedFrom
	}
	list := u.changesOf(in)
	detail := note(action, u.describeTables(in))
	if to := in.Node.Description; in.Node.IsSink && to != "" {
		detail = note(DestinationIs, Text(to), detail)
	}
	if u.defersCorrections(in) {
		detail = note(CorrectedAfterLoad)
	}
	for _, c := range list {
		switch {
		case in.Mirror && c.Verdict == Refused:
		case in.Mirror: // the consumer keeps its state, so the verdict must not change
			c.Corrected, c.Details = true, append(c.Details, reason, detail)
		case c.Verdict != Rebuilt:
			c.Verdict, c.Details, c.Lost = Rebuilt, []*Note{reason, detail}, nil
		case !slices.ContainsFunc(c.Details, detail.equal):
			c.Details = append(c.Details, detail)
		}
	}
	if name := list[0].Name; !in.Mirror && u.savedInput(in) == nil && u.hasDigests() && !u.isNewInput(in) && in.isFromTable() && !in.Node.Traits.KeepsTable { // the state came from a stream
		u.addChange(Dropped, State, in.Node, name+lineage.DisplacedSuffix)
	}
}

// describeTables names the tables from which an input is filled, and their sizes if those are known.
func (u *planner) describeTables(in *Input) *Note {
	var names List
	for _, n := range u.tablesOfTransform(in) {
		var name Arg = n.ref()
		if u.evidence.Replay != nil {
			if r, ok := u.evidence.Replay.Tables[n]; ok {
				name = note(TableOfSize, name, Amount{r.Rows, "row"})
			}
		}
		names = append(names, name)
	}
	if names == nil {
		return note(FromEmptyTables)
	}
	return note(FromTables, names)
}

// tablesOfTransform returns the tables of an input, and of the other inputs that are rebuilt into the same state.
func (u *planner) tablesOfTransform(in *Input) (tables []*Node) {
	for _, other := range u.job.Inputs {
		if other == in || other.Node == in.Node && !other.Mirror && !in.Mirror && !in.isSideInput() {
			tables = append(tables, u.tablesOf(other)...)
		}
	}
	slices.SortFunc(tables, func(a, b *Node) int { return a.ID - b.ID })
	return slices.Compact(tables)
}

// checkNames rejects a name that does not refer to a transform between a table and its consumer, because the user would
// assume that the option had an effect.
func (u *planner) checkNames(flag string, names []string) {
	var consumers []string
	for _, in := range u.job.Inputs {
		if in.isFromTable() {
			consumers = append(consumers, in.Node.Name)
		}
	}
	for _, name := range names {
		// The buffer no longer exists when a restart repeats the flag.
		if flag != "-rebuild" && strings.HasSuffix(name, bufferSuffix) {
			continue
		}

		// The runner applies this name, when sinks wait for the source to load.
		isNamedSource := func(n *Node) bool { return isSource(n) && n.Name == name }
		if flag != "-rebuild" && slices.ContainsFunc(u.job.Nodes, isNamedSource) {
			continue
		}
		if !slices.ContainsFunc(u.job.Inputs, func(in *Input) bool {
			edit, _ := u.boundedEdit(in)
			bounded := edit != nil || slices.ContainsFunc(in.Labels, isSelection) // a restart may repeat the flag
			mayBePartial := bounded || aggregatesWindows(in.Node) || in.HoldsVersions
			return (in.isFromTable() || mayBePartial && flag != "-rebuild") && slices.ContainsFunc(in.Edges, func(e Consumer) bool {
				return isNamedBy(e.Node, []string{name}) && (flag == "-rebuild" || e == in.Consumer)
			})
		}) {
			u.Changes = append(u.Changes, Change{
				Verdict: Refused, What: State, Name: name, Details: []*Note{note(UnknownName, Text(flag))},
				Remedy: note(ConsumersAdvice, Names(slices.Compact(consumers))),
			})
		}
	}
}
