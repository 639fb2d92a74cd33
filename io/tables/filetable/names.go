package filetable

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// Names have one rule, for declared and inferred tables and for all formats: a column reads the name that is spelled
// like it, or else a name that differs only in case.
//
// A sample with the names Amount and amount still yields two columns, because stored jobs depend on the list of columns.
// If a query reads only one of them, that column reads both names. A table of CREATE TABLE always reads all its columns.

// spellings lists the sampled columns whose names differ only in case.
type spellings struct {
	names []string
	// last, file and row identify the latest occurrence of any of the names.
	last      string
	file, row int
	// sameFile and sameRow are set if one file, or one row or header, has several of the names.
	sameFile, sameRow bool
}

// separateSpellings lists names that are read as separate columns, with the step that makes them one.
type separateSpellings struct {
	names  []string
	remedy string
}

// column returns the guess for a name in the current row or header, and adds the column if it is new.
func (s *sample) column(name string) *guess {
	g := s.field(name)
	if g.spellings == nil {
		folded := strings.ToLower(g.name)
		if s.spellings[folded] == nil {
			s.spellings[folded] = new(spellings)
		}
		g.spellings = s.spellings[folded]
		g.spellings.names = append(g.spellings.names, g.name)
	}

	group := g.spellings
	if group.last != "" && group.last != name {
		group.sameFile = group.sameFile || group.file == s.file
		group.sameRow = group.sameRow || group.row == s.row
	}
	group.last = g.name
	group.file = s.file
	group.row = s.row
	return g
}

// columnsOf returns the guess for each name in the header of a file. Without union_by_name, the first file determines
// the columns, and the guess for any other name is nil.
func (s *sample) columnsOf(names []string, unionByName bool) []*guess {
	s.row++
	columns := make([]*guess, len(names))
	adds := unionByName || len(s.fields) == 0
	for i, name := range names {
		if adds || s.byName[name] != nil {
			columns[i] = s.column(name)
			continue
		}
		group := s.spellings[strings.ToLower(name)]
		if group != nil && !slices.Contains(names, group.names[0]) {
			columns[i] = s.byName[group.names[0]]
		}
	}
	return columns
}

// joinSpellings lets the only spelling of a name that the query reads stand for the other spellings. If the spellings
// must stay apart although they probably mean one column, it records them for [reading.checkDoubts].
func (r *reading) joinSpellings(needed []bool) {
	r.aliases = map[string]int{}
	for i, s := range r.slots {
		group := r.sample.spellings[strings.ToLower(s.Name)]
		if group == nil || len(group.names) == 1 || group.sameRow || !needed[s.column] || r.caseSensitive {
			continue
		}

		// A query that reads several spellings may combine them itself, and must not see a value twice.
		readsOther := slices.ContainsFunc(r.slots, func(o slot) bool { return o.column != s.column && slices.Contains(group.names, o.Name) })
		if readsOther {
			r.separateSpellings = append(r.separateSpellings, separateSpellings{group.names, "declare the column in CREATE TABLE"})
			continue
		}
		if group.sameFile && !r.caseInsensitive {
			r.separateSpellings = append(r.separateSpellings, separateSpellings{group.names, "set case_sensitive to false"})
			continue
		}
		r.slots[i].joined = true
		for _, name := range group.names {
			r.aliases[name] = s.column
		}
	}
}

// columnOf returns the column of the table that reads a name, or -1.
func (r *reading) columnOf(name string) int {
	i := slices.IndexFunc(r.Columns, func(c value.Field) bool { return c.Name == name })
	if i < 0 && !r.caseSensitive {
		i = slices.IndexFunc(r.Columns, func(c value.Field) bool { return strings.EqualFold(c.Name, name) })
	}
	if i < 0 {
		return -1
	}
	if column, ok := r.aliases[r.Columns[i].Name]; ok {
		return column
	}
	return i
}

// columnIndexes returns the index among the names of each column of the table, or -1.
func (r *reading) columnIndexes(names []string) []int {
	exact := make(map[string]int, len(names))
	for i, name := range names {
		exact[name] = i + 1
	}
	indexes := make([]int, len(r.Columns))
	for i, c := range r.Columns {
		indexes[i] = exact[c.Name] - 1
		if indexes[i] < 0 {
			indexes[i] = slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, c.Name) && r.columnOf(name) == i })
		}
	}
	return indexes
}
