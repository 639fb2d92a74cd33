package upgrade

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// This file reports the effects of SQL edits on the state of streams, and attributes the changes to the parts of the script.

// reportEditedStreams marks the consumers as partial whose SQL on a stream has changed.
func (u *planner) reportEditedStreams() {
	if !u.comparesSQL() {
		return
	}
	for _, in := range u.job.Inputs {
		effect := cmp.Or(u.missedStream(in), u.editedStream(in))
		if effect == nil {
			continue
		}
		if c := u.changesOf(in)[0]; c.Partial == nil && c.Verdict != Refused {
			c.Partial = effect
		}
	}
}

// attributeToStatements gives the changes their subjects in the script. It must run after all changes have been added.
func (u *planner) attributeToStatements() {
	defer u.adviseOnDayWindows()
	if !u.can.MovesState {
		u.attributeStages()
		return
	}
	if !u.comparesSQL() {
		return
	}
	for i := range u.Changes {
		u.attribute(&u.Changes[i])
	}
}

// adviseOnDayWindows extends the remedies if the job has new state in local days. An earlier release has stored the same
// query with days in UTC, under another name.
func (u *planner) adviseOnDayWindows() {
	if !u.hasNewStateInLocalDays() {
		return
	}
	for i := range u.Changes {
		c := &u.Changes[i]
		if c.Verdict != Dropped && c.Verdict != Refused {
			continue
		}
		remedies := []*Note{note(UTCDaysAdvice)}
		if c.Remedy != nil {
			remedies = append(remedies, c.Remedy)
		}
		c.Remedy = allOf(remedies)
	}
}

func (u *planner) hasNewStateInLocalDays() bool {
	isNewInLocalDays := func(n *Node) bool {
		return isSQL(n) && n.Query.HasLocalDays && n.Class == model.Exchange && u.isNew(n)
	}
	return u.old.Exists && slices.ContainsFunc(u.job.Nodes, isNewInLocalDays)
}

// comparesSQL reports whether a job with SQL continues a stored job.
func (u *planner) comparesSQL() bool { return u.old.Exists && slices.ContainsFunc(u.job.Nodes, isSQL) }

// missedStream returns a note if the input is that of a new target table, and the job has already read rows of a stream
// that the table would have received. Otherwise it returns nil. New stateful transforms are covered by markPartialConsumers.
func (u *planner) missedStream(in *Input) *Note {
	n := in.Node
	if u.hasRun(n) || !isSQL(n) || n.Class == model.Exchange {
		return nil
	}
	isRunningStream := func(c *Collection) bool {
		isRetracted := changesRows(c)
		return c.Unbounded && !isRetracted && !u.isNew(c.Producer)
	}
	if !slices.ContainsFunc(in.Origins, isRunningStream) {
		return nil
	}
	return note(MissedStream)
}

// editedStream returns how the results of a consumer differ from those of a run from scratch, because the consumer keeps
// what an earlier version of its statement has computed from a stream. It returns nil if they do not differ.
func (u *planner) editedStream(in *Input) *Note {
	n := in.Node
	if !isSQL(n) || u.old.Finished || u.isNew(n) || u.stale.isRebuilt(n) {
		return nil
	}
	before := u.savedTransforms[n.Name].SQL
	now := n.SQL
	hasStream := slices.ContainsFunc(in.Origins, func(c *Collection) bool { return !isTable(c) && !isConstant(c.Producer) })
	if before == nil || before.Rows == now.Rows || !hasStream {
		return nil
	}
	if n.Class != model.Exchange {
		return note(KeepsWrittenRows)
	}

	notes := editedAggregates(before.Aggregates, now.Aggregates)
	if before.Filters != now.Filters {
		notes = append(notes, note(EditedFilters))
	}

	// A query refers to a generated column as it does to an ordinary one, so no other note shows that one has become the other.
	if column := unsharedGeneratedColumn(before, now); column != "" && notes == nil {
		notes = append(notes, note(UnsharedGeneratedColumn, Text(column)))
	}
	return allOf(notes)
}

// hasSameQuery reports whether all SQL upstream of n is known to be unchanged.
func (u *planner) hasSameQuery(n *Node) bool {
	before := u.savedTransforms[n.Name].SQL
	return n.SQL != nil && before != nil && before.Rows == n.SQL.Rows
}

// unsharedGeneratedColumn returns the name of a generated column that only one of two operators uses, or "".
func unsharedGeneratedColumn(before, now *Operator) string {
	for _, column := range slices.Concat(sortedKeys(before.Generated), sortedKeys(now.Generated)) {
		if before.Generated[column] == "" || now.Generated[column] == "" {
			return column
		}
	}
	return ""
}

// editedAggregates returns the effects on open windows of an edit of [plan.Operator.Aggregates], or nil.
func editedAggregates(before, now map[string]string) (notes []*Note) {
	if added := aggregatesOutside(now, before); added != "" {
		notes = append(notes, note(AddedAggregates, Text(added)))
	}
	if removed := aggregatesOutside(before, now); removed != "" {
		notes = append(notes, note(RemovedAggregates, Text(removed)))
	}
	return notes
}

// aggregatesOutside lists the aggregates that another set lacks.
func aggregatesOutside(aggregates, other map[string]string) string {
	var texts []string
	for canonical, text := range aggregates {
		if _, ok := other[canonical]; !ok {
			texts = append(texts, text)
		}
	}
	return strings.Join(SortedSet(texts), ", ")
}

// attribute gives a change the title of its transform, and a remedy that a script can follow.
func (u *planner) attribute(c *Change) {
	name := c.Name
	if _, known := u.savedTransforms[name]; c.What == State && !known && u.nodeNamed(name) == nil {
		name = TransformOf(name)
	}
	n := u.nodeNamed(name)
	switch {
	case n == nil || c.Verdict == Dropped:
		u.attributeSaved(c, name)
	case isSQL(n):
		c.Subject = verbatim(n.Query.Title)
		if c.Verdict == Refused {
			c.Remedy = u.sqlRemedy(c, n)
		}
	}

	// Matching has renumbered the transform, which is not a change in the script.
	if c.Subject != nil {
		c.Details = slices.DeleteFunc(slices.Clone(c.Details), func(d *Note) bool { return d.Reason == RenamedFrom })
	}
}

func (u *planner) nodeNamed(name string) *Node {
	nodes := u.job.Nodes
	if i := slices.IndexFunc(nodes, func(n *Node) bool { return n.Name == name }); i >= 0 {
		return nodes[i]
	}
	return nil
}

// attributeSaved is attribute for a change that concerns a transform of the checkpoint.
func (u *planner) attributeSaved(c *Change, name string) {
	i := slices.IndexFunc(u.old.Transforms, func(t Transform) bool { return t.Name == name })
	if i < 0 || c.Verdict != Dropped {
		return
	}
	saved := u.old.Transforms[i]
	switch {
	case saved.SQL != nil:
		c.Subject = verbatim(saved.SQL.Title)
		c.Derived = c.Derived || saved.SQL.Recomputable || u.isExemptedValues(saved)
	case saved.Columns != nil: // an earlier release saved it
		statement, _, _ := strings.Cut(strings.TrimSuffix(name, lineage.DisplacedSuffix), "/")
		columns := slices.Concat(saved.Columns["key"], saved.Columns["result"])
		c.Subject = note(StoredRowsOf, Text(strings.Join(columns, ", ")), Text(statement))
	case !slices.ContainsFunc(u.job.Nodes, func(n *Node) bool { return !isSQL(n) }):
		owner, _, _ := strings.Cut(name, "/")
		c.Subject = verbatim(owner)
	}
	c.Derived = c.Derived || u.isReadAgain(saved) || isReloadingLookup(saved)
	c.Remedy = u.evidence.Matching.Unmatched[i]
}

// isReadAgain reports whether a saved transform is the source or the rows of a table whose columns have changed, and whose
// new source reads all its rows again. Dropping that transform then loses nothing.
func (u *planner) isReadAgain(saved Transform) bool {
	return saved.KeyedTable != "" && slices.ContainsFunc(u.job.Nodes, func(n *Node) bool {
		return n.KeyedTable == saved.KeyedTable && n.StartsWithSnapshot && u.isNew(n)
	})
}

// isExemptedValues reports whether a saved transform is the source of VALUES in a statement that -allow-partial names. Its
// read position is all that is lost, so the user need not allow that too.
func (u *planner) isExemptedValues(saved Transform) bool {
	isValues := len(saved.From) == 0 && strings.HasPrefix(saved.SQL.Role, "values ")
	return isValues && slices.ContainsFunc(u.job.Nodes, func(n *Node) bool {
		o := n.Query
		return o != nil && o.Scope == saved.SQL.Scope && slices.Contains(u.can.AllowPartial, o.Statement)
	})
}

// sqlRemedy returns the advice for a refused change of an SQL transform.
func (u *planner) sqlRemedy(c *Change, n *Node) *Note {
	o := n.Query
	inputs := slices.DeleteFunc(slices.Clone(u.job.Inputs), func(in *Input) bool { return in.Node != n })
	isBounded := func(in *Input) bool {
		reason, _ := u.boundedEdit(in)
		return reason != nil
	}
	isObstructed := func(in *Input) bool { return u.stale[in] != nil && u.obstacle(u.stale, in) != nil }
	switch {
	case slices.ContainsFunc(inputs, isBounded):
		return boundedRemedy(n)
	case slices.ContainsFunc(inputs, isObstructed):
		return note(UndoOrAcceptAdvice, u.rereadAdvice(), Text(o.Statement))
	case c.Remedy != nil:
		return c.Remedy
	case c.What == State:
		return note(UndoAdvice, u.rereadAdvice())
	}
	return note(TableOptionsAdvice)
}
