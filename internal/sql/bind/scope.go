package bind

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/lists"
)

// A scope has the column names that an expression can use.
type scope struct {
	entries []entry
	outer   *scope
}

type entry struct {
	table, name string
	expr        *expr.Expr
	// hidden is set for a column that USING has merged. It needs its table's name, and * omits it.
	hidden bool
	// onlyByName is set for a second name of a column, which * omits.
	onlyByName bool
	// implicit is set for a column such as filename. It is also hidden, and any other meaning of its name takes precedence.
	implicit bool
	// source is set for a column that comes directly from a table.
	source logical.Table
}

// implicitScope returns the scope of the implicit columns of s.
func (s *scope) implicitScope() *scope {
	if s == nil {
		return nil
	}
	implicit := &scope{outer: s.outer.implicitScope()}
	for _, e := range s.entries {
		if e.implicit {
			implicit.entries = append(implicit.entries, entry{table: e.table, name: e.name, expr: e.expr})
		}
	}
	return implicit
}

func scopeOf(q boundQuery, table string, outer *scope) *scope {
	s := &scope{outer: outer}
	for i, name := range q.names {
		s.entries = append(s.entries, entry{table: table, name: name, expr: q.exprs[i]})
	}
	return s
}

// matches returns the indexes of the entries that a column name refers to, with or without a table name.
func (s *scope) matches(path []syntax.Name) (found []int) {
	name := path[len(path)-1]
	for i, e := range s.entries {
		if !e.implicit && name.Matches(e.name) && (len(path) == 1 && !e.hidden || len(path) == 2 && path[0].Matches(e.table)) {
			found = append(found, i)
		}
	}
	if exact, _ := lists.Partition(found, func(i int) bool { return s.entries[i].name == name.Text }); len(exact) == 1 &&
		!slices.ContainsFunc(found, func(i int) bool { return s.entries[i].table != s.entries[exact[0]].table }) {
		return exact
	}
	return found
}

// lookUp returns the column that a name refers to, or nil.
func (s *scope) lookUp(path []syntax.Name) *expr.Expr {
	for ; s != nil; s = s.outer {
		switch found := s.matches(path); {
		case len(found) == 1:
			return s.entries[found[0]].expr.At(path[0].Pos)
		case len(found) > 1:
			path[0].Fail("column %s is ambiguous; write one of %s", path[len(path)-1].Text, strings.Join(lists.Map(found, func(i int) string {
				return strings.TrimPrefix(s.entries[i].table+`."`+s.entries[i].name+`"`, ".")
			}), ", "))
		case len(path) == 2 && s.hasTable(path[0]):
			return nil
		}
	}
	return nil
}

func (s *scope) hasTable(name syntax.Name) bool {
	return slices.ContainsFunc(s.entries, func(e entry) bool { return name.Matches(e.table) })
}

// failUnknown reports a name that lookUp did not find.
func (s *scope) failUnknown(path []syntax.Name, isStar bool) {
	var names, tables []string
	for ; s != nil; s = s.outer {
		for _, e := range s.entries {
			if (len(path) == 1 || path[0].Matches(e.table)) && !e.implicit && !slices.Contains(names, e.name) {
				names = append(names, e.name)
			}
			if e.table != "" && !slices.Contains(tables, e.table) {
				tables = append(tables, e.table)
			}
		}
	}
	name := path[len(path)-1]
	if isStar || len(path) == 2 && names == nil {
		path[0].Fail("table %s is not in FROM%s", path[0].Text, syntax.Suggest(path[0].Text, tables))
	}
	expr.RejectNondeterministic(name.Pos, name.Text)
	hint := syntax.Suggest(name.Text, names)
	if name.Quoted && !strings.HasSuffix(hint, "?") {
		hint = "; write text in single quotes"
	}
	name.Fail("column %s does not exist%s", syntax.Quote(name.Text), hint)
}
