package csvio

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/millrace/millrace/io/internal/hive"
)

// matchColumns returns, for each field, the index of its column among the given column names, or -1 if the field has no
// column. A field without a column must be optional or have the name of a Hive partition directory.
//
// An exact match is tried first, then a case-insensitive match for untagged fields, then a match that ignores case
// and whitespace among the remaining columns.
func (s *schema) matchColumns(names []string, partitions hive.Partitions) ([]int, error) {
	exact, lower, normalized := map[string][]int{}, map[string][]int{}, map[string][]int{}
	for i, name := range names {
		exact[name] = append(exact[name], i)
		lower[strings.ToLower(name)] = append(lower[strings.ToLower(name)], i)
	}
	found, used := make([][]int, len(s.fields)), make([]bool, len(names))
	for i, f := range s.fields {
		if found[i] = exact[f.name]; len(found[i]) == 0 && !f.nameFromTag {
			found[i] = lower[strings.ToLower(f.name)]
		}
		for _, c := range found[i] {
			used[c] = true
		}
	}
	for i, name := range names {
		if !used[i] {
			normalized[normalizeName(name)] = append(normalized[normalizeName(name)], i)
		}
	}
	columns, fieldByColumn := make([]int, len(s.fields)), map[int]field{}
	var errs []error
	partitioned := false
	for i, f := range s.fields {
		found := found[i]
		if len(found) == 0 {
			if found = normalized[normalizeName(f.name)]; len(found) == 1 {
				if other, ok := fieldByColumn[found[0]]; ok {
					errs = append(errs, fmt.Errorf("column %q matches both %s and %s; put its exact name in one field's tag", names[found[0]], other.path, f.path))
				}
				fieldByColumn[found[0]] = f
			}
		}
		columns[i] = -1
		_, inPath := partitions.Find(f.name)
		switch {
		case len(found) > 1 && sameNames(names, found):
			errs = append(errs, fmt.Errorf("%s matches %d columns, all named %q; rename all but one, or omit the field with the tag csv:\"-\"", f.path, len(found), names[found[0]]))
		case len(found) > 1:
			errs = append(errs, fmt.Errorf("%s matches %d columns; put the exact name of one in the field's tag", f.path, len(found)))
		case len(found) == 1:
			columns[i] = found[0]
		case inPath:
			partitioned = true
		case !f.optional:
			errs = append(errs, fmt.Errorf("there is no column %q for %s; the columns are %s; name the right one in the field's tag, or tag the field optional", f.name, f.path, quoteAll(names)))
		}
	}
	if errs == nil && !partitioned && slices.Max(columns) < 0 {
		return columns, fmt.Errorf("no field of %v matches a column, so all rows would be empty; the fields expect %s, and the columns are %s; name the right columns in the field tags", s.typ, quoteAll(s.columnNames()), quoteAll(names))
	}
	return columns, errors.Join(errs...)
}

// normalizeName returns name in lower case, without whitespace or a duplicate byte order mark.
func normalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || r == '\ufeff' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

func sameNames(names []string, columns []int) bool {
	for _, c := range columns {
		if names[c] != names[columns[0]] {
			return false
		}
	}
	return true
}

func quoteAll(names []string) string {
	const limit = 30
	var b strings.Builder
	for i, name := range names {
		if i == limit {
			fmt.Fprintf(&b, " and %d more", len(names)-limit)
			break
		}
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%q", name)
	}
	return b.String()
}
