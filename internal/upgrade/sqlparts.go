package upgrade

import (
	"slices"
	"strings"
)

// This file pairs the similar parts of an SQL statement before and after an edit, for all runners. The two counts of this
// query have names that differ only in a serial number, so they exchange their names when the branches are swapped:
//
//	SELECT 'a', count(*) FROM a UNION ALL SELECT 'b', count(*) FROM b
//
// A runner that can move state follows the pairs (sqlmatch.go). The others reject such an edit.

// A matchRule pairs the transforms of one scope and role that have equal keys.
type matchRule struct {
	key func(*Operator) string
	// exact is set if the key covers everything that the state depends on.
	exact bool
	// interchangeable is set if transforms with equal keys may be paired in any order.
	interchangeable bool
}

// matchRules are tried in order.
var matchRules = []matchRule{
	// The branch is unchanged, but may have moved.
	{key: func(o *Operator) string { return o.Rows + o.Use }, exact: true, interchangeable: true},
	// Only the expressions on the result have changed.
	{key: func(o *Operator) string { return o.Rows }, exact: true},
	// The aggregates have changed, and the filters tell the branches apart.
	{key: func(o *Operator) string { return o.Inputs + o.Filters }},
	// The filters have changed, and the result, such as a label beside a count, tells the branches apart.
	{key: func(o *Operator) string { return o.Inputs + o.Use }},
	// Only one such transform of these tables remains.
	{key: func(o *Operator) string { return o.Inputs }},
}

// editedGeneratedColumn returns the name of a generated column that two operators define differently, or "".
func editedGeneratedColumn(before, now *Operator) string {
	for _, column := range sortedKeys(before.Generated) {
		if definition, used := now.Generated[column]; used && definition != before.Generated[column] {
			return column
		}
	}
	return ""
}

// A partGroup holds the unmatched parts of one kind, scope and role, before and after an edit.
type partGroup struct{ saved, current []*Transform }

// remove removes a pair.
func (p *partGroup) remove(before, now *Transform) {
	p.saved = slices.DeleteFunc(p.saved, func(t *Transform) bool { return t == before })
	p.current = slices.DeleteFunc(p.current, func(t *Transform) bool { return t == now })
}

// match offers each pair that a rule identifies to accept, which reports whether it has taken the pair.
func (p *partGroup) match(accept func(rule matchRule, before, now *Transform) bool) {
	for _, rule := range matchRules {
		for _, now := range slices.Clone(p.current) {
			saved := rule.equalTo(now, p.saved)
			isUnique := len(saved) == 1 && len(rule.equalTo(now, p.current)) == 1
			if len(saved) > 0 && (isUnique || rule.interchangeable) && accept(rule, saved[0], now) {
				p.remove(saved[0], now)
			}
		}
	}
}

// equalTo returns the parts that have the same key as a given part.
func (r matchRule) equalTo(part *Transform, parts []*Transform) []*Transform {
	return slices.DeleteFunc(slices.Clone(parts), func(t *Transform) bool { return r.key(t.SQL) != r.key(part.SQL) })
}

// familyOf returns the transforms that have the same [Transform.Family] as t, in the order of their names.
func familyOf(t Transform, all []Transform) (family []*Transform) {
	for i := range all {
		if all[i].Family() == t.Family() {
			family = append(family, &all[i])
		}
	}
	slices.SortFunc(family, func(a, b *Transform) int { return strings.Compare(a.Name, b.Name) })
	return family
}

// whyMisplaced returns the reason why n must not continue the state that is saved under its name, or nil. State without a
// record is accepted.
func (u *planner) whyMisplaced(n *Node) *Note {
	saved := u.savedTransforms[n.Name]
	if saved.SQL != nil && u.hasChangedSides(n) {
		return note(StateOfOtherPart, Text(saved.SQL.Title))
	}
	if saved.Family() == "" {
		return nil
	}

	p := partGroup{familyOf(saved, u.old.Transforms), familyOf(n.Transform, u.current)}
	switch successor := p.successors()[n.Name]; {
	case successor == "" && saved.SQL.Inputs != n.SQL.Inputs:
		return note(StateOfOtherTables, Text(saved.SQL.Title))
	case successor == "":
		return note(IndistinguishablePart)
	case successor != n.Name:
		return note(StateOfOtherPart, Text(saved.SQL.Title))
	}
	if column := editedGeneratedColumn(saved.SQL, n.SQL); column != "" {
		return note(EditedGeneratedColumn, Text(column))
	}
	return nil
}

// successors returns the current name of each saved part that has a successor.
func (p *partGroup) successors() map[string]string {
	names := map[string]string{}

	// Unchanged parts are interchangeable, so those that have kept their names are paired first.
	for _, now := range slices.Clone(p.current) {
		for _, before := range matchRules[0].equalTo(now, p.saved) {
			if before.Name == now.Name {
				names[before.Name] = now.Name
				p.remove(before, now)
			}
		}
	}
	p.match(func(_ matchRule, before, now *Transform) bool {
		names[before.Name] = now.Name
		return true
	})
	return names
}
