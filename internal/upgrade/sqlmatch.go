package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// This file finds the saved state of each transform of an SQL statement. The name of such a transform identifies the
// layout of its state, and has a serial number if the statement has several with that layout. An edit changes those
// numbers, so the transforms are matched by their records (Operator), and the saved ones are then renamed.
//
// Invariant: state that cannot be rebuilt goes only to a transform that reads the same tables, and only if no other
// transform has an equal claim. Otherwise the state is dropped, which needs the user's permission.

// A sqlMatch pairs the scoped transforms of a pipeline with those of a checkpoint.
type sqlMatch struct {
	*Job
	old     *Stored // with the names that model.FormerName gives
	current []Transform
	// saved holds the index in the manifest of each matched transform's counterpart.
	saved map[*Node]int
	// scopes maps the scopes of renamed statements to their current names.
	scopes map[string]string
	// reasons explains why saved transforms have no counterpart, by index.
	reasons map[int]*Note
	// inheritsVersions is as in [Matching].
	inheritsVersions map[*Node]bool
	// replacesSeeds is the result of [mayReplaceSeeds].
	replacesSeeds bool
}

// matchSQL updates the current names of the saved transforms of SQL statements.
func matchSQL(now map[string]string, from *Stored, p *Job, can Capabilities) *sqlMatch {
	m := &sqlMatch{
		Job: p, old: from.WithNames(now), current: p.Transforms(),
		saved: map[*Node]int{}, scopes: map[string]string{}, reasons: map[int]*Note{},
		replacesSeeds: mayReplaceSeeds(from, p, can), inheritsVersions: map[*Node]bool{},
	}
	m.matchRenamedStatements()
	for _, group := range m.groups() {
		m.matchGroup(group)
	}
	m.followMovedSides()
	m.inheritVersions()
	m.replaceSharedConstants()
	m.matchConstants()
	for i, t := range from.Transforms {
		now[t.Name] = m.currentName(i)
	}
	return m
}

// nameOf returns the name of a saved transform after the renaming of its statement.
func (m *sqlMatch) nameOf(i int) string {
	name := m.old.Transforms[i].Name
	for before, now := range m.scopes {
		if rest, ok := strings.CutPrefix(name, before+"/"); ok {
			return now + "/" + rest
		}
	}
	return name
}

// currentName returns the name under which the pipeline sees a saved transform.
func (m *sqlMatch) currentName(i int) string {
	name, displaced := m.nameOf(i), false
	for _, n := range m.Nodes {
		if j, ok := m.saved[n]; ok && i == j {
			return n.Name
		}
		displaced = displaced || n.Name == name && isScoped(n) && m.old.Transforms[i].Kind == n.Kind
	}
	if displaced {
		return name + lineage.DisplacedSuffix
	}
	return name
}

// candidates returns the saved transforms that have the kind, scope and role of n.
func (m *sqlMatch) candidates(n *Node) (indexes []int) {
	for i, t := range m.old.Transforms {
		if t.Kind == n.Kind && hasRoleOf(m.nameOf(i), n.Query) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// A matchGroup holds the unmatched transforms of one kind, scope and role.
type matchGroup struct {
	nodes []*Node
	saved []int
}

// groups returns the groups of all scoped transforms other than constants.
func (m *sqlMatch) groups() (all []*matchGroup) {
	byRole := map[[4]string]*matchGroup{}
	for _, n := range m.Nodes {
		if !isScoped(n) || isConstant(n) {
			continue
		}
		o := n.Query
		role := [4]string{n.Kind, o.Scope, o.Base, o.Part}
		if byRole[role] == nil {
			byRole[role] = &matchGroup{saved: m.candidates(n)}
			all = append(all, byRole[role])
		}
		byRole[role].nodes = append(byRole[role].nodes, n)
	}
	return all
}

func (m *sqlMatch) pair(g *matchGroup, n *Node, i int) {
	m.saved[n] = i
	g.nodes = slices.DeleteFunc(g.nodes, func(other *Node) bool { return other == n })
	g.saved = slices.DeleteFunc(g.saved, func(other int) bool { return other == i })
}

func (m *sqlMatch) matchGroup(g *matchGroup) {
	m.matchUndescribed(g)
	m.matchByRecords(g)
	m.explainUnmatched(g)

	// A wrong match of state that can be rebuilt is harmless, because the digests of its input then differ. The same
	// holds for a source, whose description is compared.
	for _, n := range slices.Clone(g.nodes) {
		i := slices.IndexFunc(g.saved, func(i int) bool { return m.nameOf(i) == n.Name })
		if i >= 0 && (n.Class == model.Source || m.isRebuildable(n) && !m.IsRecomputable(n)) {
			m.pair(g, n, g.saved[i])
		}
	}
}

// matchUndescribed pairs the saved transforms without an [Operator] by name, and removes the rest of them from g.
func (m *sqlMatch) matchUndescribed(g *matchGroup) {
	isUndescribed := func(i int) bool { return m.old.Transforms[i].SQL == nil }
	for _, n := range slices.Clone(g.nodes) {
		i := slices.IndexFunc(g.saved, func(i int) bool { return isUndescribed(i) && m.nameOf(i) == n.Name })
		if i >= 0 {
			m.pair(g, n, g.saved[i])
		}
	}
	g.saved = slices.DeleteFunc(g.saved, isUndescribed)
}

// matchByRecords pairs the members of g that [matchRules] identify.
func (m *sqlMatch) matchByRecords(g *matchGroup) {
	var parts partGroup
	indexes := map[*Transform]int{}
	for _, i := range g.saved {
		t := &m.old.Transforms[i]
		parts.saved = append(parts.saved, t)
		indexes[t] = i
	}
	for _, n := range g.nodes {
		parts.current = append(parts.current, &n.Transform)
		indexes[&n.Transform] = n.ID
	}

	parts.match(func(rule matchRule, before, now *Transform) bool {
		n := m.Nodes[indexes[now]]
		isReplaced := now.SQL.Recomputable && !rule.exact
		hasOtherRows := editedGeneratedColumn(before.SQL, now.SQL) != "" && !m.isRebuildable(n)
		if isReplaced || hasOtherRows {
			return false
		}
		m.pair(g, n, indexes[before])
		return true
	})
}

// explainUnmatched records why the remaining saved transforms of g have no counterpart.
func (m *sqlMatch) explainUnmatched(g *matchGroup) {
	for _, i := range g.saved {
		before := m.old.Transforms[i].SQL
		for _, n := range g.nodes {
			now := m.current[n.ID].SQL
			if now.Inputs != before.Inputs || now.Recomputable {
				continue
			}
			m.reasons[i] = note(AmbiguousMatch)
			if column := editedGeneratedColumn(before, now); column != "" {
				m.reasons[i] = note(EditedGeneratedColumn, Text(column))
			}
		}
	}
}

// replaceSharedConstants replaces all consumers of a VALUES list if one of them is replaced, because all of them receive
// the rows again.
func (m *sqlMatch) replaceSharedConstants() {
	for before := -1; before != len(m.saved); {
		before = len(m.saved)
		for _, n := range m.Nodes {
			if !isConstant(n) || !m.current[n.ID].SQL.Recomputable {
				continue
			}
			consumers := m.variableConsumers(n)
			if !slices.ContainsFunc(consumers, m.isUnmatched) {
				continue
			}
			for _, c := range consumers {
				delete(m.saved, c)
			}
		}
	}
}

// variableConsumers returns the nearest consumers of n that are not constants.
func (m *sqlMatch) variableConsumers(n *Node) (all []*Node) {
	for _, c := range m.consumers(n) {
		if isConstant(c) {
			all = append(all, m.variableConsumers(c)...)
		} else {
			all = append(all, c)
		}
	}
	return all
}

func (m *sqlMatch) isUnmatched(n *Node) bool {
	_, matched := m.saved[n]
	return isScoped(n) && !matched
}

// matchConstants makes each constant follow its consumers. If all of those start empty, the constant is new as well, so
// that they receive its rows.
func (m *sqlMatch) matchConstants() {
	for _, n := range slices.Backward(m.Nodes) {
		if !isConstant(n) {
			continue
		}
		consumers := m.consumers(n)
		existing := slices.DeleteFunc(slices.Clone(consumers), m.isUnmatched)
		if len(consumers) > 0 && len(existing) == 0 {
			continue
		}
		free := slices.DeleteFunc(m.candidates(n), m.isTaken)
		best := slices.IndexFunc(free, func(i int) bool {
			return slices.ContainsFunc(existing, func(c *Node) bool { return m.fed(i, c) })
		})
		if best < 0 {
			best = slices.IndexFunc(free, func(i int) bool { return m.nameOf(i) == n.Name })
		}
		if best >= 0 && !m.mustReplaceSeed(n, m.old.Transforms[free[best]]) {
			m.saved[n] = free[best]
		}
	}
}

// isTaken reports whether a saved transform has a counterpart.
func (m *sqlMatch) isTaken(i int) bool {
	return slices.ContainsFunc(m.Nodes, func(n *Node) bool {
		j, matched := m.saved[n]
		return matched && i == j
	})
}

// fed reports whether a saved transform was a nearest origin of the counterpart of a consumer.
func (m *sqlMatch) fed(origin int, consumer *Node) bool {
	all := m.old.Transforms
	saved := findTransform(all, consumer.Name)
	if i, ok := m.saved[consumer]; ok {
		saved = &all[i]
	}
	return saved != nil && slices.ContainsFunc(m.Inputs, func(in *Input) bool {
		if in.Node != consumer {
			return false
		}
		names, _ := savedPathOf(m.old, *saved, in)
		return slices.Contains(names, all[origin].Name)
	})
}

// matchRenamedStatements finds the statements of a script that differ from a saved one only in the name of their view or
// target table.
func (m *sqlMatch) matchRenamedStatements() {
	before, now := contentsByScope(m.old.Transforms), contentsByScope(m.current)
	added, removed := map[string][]string{}, map[string][]string{} // scopes by content
	for scope, content := range now {
		hasScope := func(t Transform) bool { return strings.HasPrefix(t.Name, scope+"/") && t.SQL != nil }
		if before[scope] == "" && !slices.ContainsFunc(m.old.Transforms, hasScope) && m.mayBeRenamed(scope) {
			added[content] = append(added[content], scope)
		}
	}
	for scope, content := range before {
		// A table that takes the former name of a view must not be renamed with the view.
		if !slices.ContainsFunc(m.current, func(t Transform) bool { return strings.HasPrefix(t.Name, scope+"/") }) {
			removed[content] = append(removed[content], scope)
		}
	}
	for content, scopes := range added {
		if len(scopes) == 1 && len(removed[content]) == 1 {
			m.scopes[removed[content][0]] = scopes[0]
		}
	}
}

// contentsByScope returns, for each scope, a text that identifies what its transforms compute, and from which sources.
func contentsByScope(all []Transform) map[string]string {
	parts := map[string][]string{}
	for _, t := range all {
		if o := t.SQL; o != nil && o.Scope != "" {
			parts[o.Scope] = append(parts[o.Scope], fmt.Sprint(o.Role, " ", o.Rows, " ", sourcesKey(all, t, o.Scope)))
		}
	}
	contents := map[string]string{}
	for scope, list := range parts {
		slices.Sort(list)
		contents[scope] = fmt.Sprintf("%q", list)
	}
	return contents
}

// mayBeRenamed reports whether a new scope may take the state of another. The name of a query in Go is its identity, like
// model.Name. A statement whose own bounded input reaches a sink must read that input again for the new sink.
func (m *sqlMatch) mayBeRenamed(scope string) bool {
	return !slices.ContainsFunc(m.Nodes, func(n *Node) bool {
		if !isScoped(n) || n.Query.Scope != scope {
			return false
		}
		emitsOnce := len(n.Outputs) > 0 && !n.Outputs[0].Unbounded && !isTable(n.Outputs[0])
		reachesSink := slices.ContainsFunc(m.consumers(n), func(c *Node) bool { return !isScoped(c) })
		return !n.Query.InScript || emitsOnce && reachesSink
	})
}
