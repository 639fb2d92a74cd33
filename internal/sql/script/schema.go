package script

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// This file converts between tables and their stored schemas.

// A schema has the columns of a table that declares none.
type schema []resolved.Column

// citext replaces text in the stored type of a column of [Table.CaseInsensitive].
const citext = "citext"

func schemaOf(t *Table) schema {
	s := columnsOf(t.Columns)
	for _, i := range t.Key {
		s[i].InKey = true
	}
	for i, c := range s {
		if slices.Contains(t.CaseInsensitive, c.Name) {
			s[i].Type = strings.Replace(c.Type, "text", citext, 1)
		}
	}
	return s
}

// columnsOf returns a schema without a key.
func columnsOf(fields []value.Field) (s schema) {
	for _, c := range fields {
		s = append(s, resolved.Column{Name: c.Name, Type: c.Type.String()})
	}
	return s
}

func (s schema) names() []string {
	return lists.Map(s, func(c resolved.Column) string { return c.Name })
}

// limitedTo returns the key of s, and its columns whose names the other schema has, in the other's order.
func (s schema) limitedTo(other schema) schema {
	names := other.names()
	kept := slices.DeleteFunc(slices.Clone(s), func(c resolved.Column) bool { return !c.InKey && !slices.Contains(names, c.Name) })
	slices.SortStableFunc(kept, func(a, b resolved.Column) int { return slices.Index(names, a.Name) - slices.Index(names, b.Name) })
	return kept
}

// without returns the columns that the other schema lacks, or has with another type.
func (s schema) without(other schema) schema {
	return slices.DeleteFunc(slices.Clone(s), func(c resolved.Column) bool { return slices.Contains(other, c) })
}

func (s schema) String() string {
	return strings.Join(lists.Map(s, func(c resolved.Column) string {
		if c.InKey {
			return c.Name + " " + c.Type + " (key)"
		}
		return c.Name + " " + c.Type
	}), ", ")
}

// fieldsOf inverts columnsOf.
func (t *declaredTable) fieldsOf(s schema) []value.Field {
	return lists.Map(s, func(c resolved.Column) value.Field {
		if dimensions, ignoresCase := strings.CutPrefix(c.Type, citext); ignoresCase {
			c.Type = "text" + dimensions
		}
		typ, ok := ParseTypeName(c.Type)
		if !ok {
			t.Fail("connector", "column %s has the type %s, which a job cannot store; declare the columns of %s", c.Name, c.Type, t.Name)
		}
		return value.Field{Name: c.Name, Type: typ}
	})
}

// setSchema takes the place of infer.
func (t *declaredTable) setSchema(s schema) {
	t.Columns = t.fieldsOf(s)
	for i, c := range s {
		if strings.HasPrefix(c.Type, citext) {
			t.CaseInsensitive = append(t.CaseInsensitive, c.Name)
		}
		if c.InKey {
			t.Key = append(t.Key, i)
		}
	}
	t.NotNull = make([]bool, len(s))
	t.Inferred = true
	t.schema = s
}

// attachSchema stores the schema with the transform that the connector has just added.
func (t *declaredTable) attachSchema(p *model.Pipeline) {
	nodes := p.Nodes()
	if t.sampled != nil && len(nodes) > 0 {
		resolved.Attach(nodes[len(nodes)-1], *t.sampled)
	}
	if t.schema == nil || len(nodes) == 0 {
		return
	}
	record := resolved.Schema{Table: t.Name, Columns: t.schema}
	if t.storage != nil {
		t.storage.record(t.Table, &record)
	}
	resolved.Attach(nodes[len(nodes)-1], record)
}

// usedSchema returns the columns that the statements so far evaluate or write.
func (t *declaredTable) usedSchema() (used schema) {
	for i, c := range t.schema {
		if t.Used[i] || t.written && !slices.Contains(t.omitted, c.Name) {
			used = append(used, c)
		}
	}
	return used
}

// needsAllColumns reports whether the source converts even the columns that no query uses.
func (t *declaredTable) needsAllColumns() bool {
	ignoresUnused := t.connector.IgnoresUnused != nil && t.connector.IgnoresUnused(t.Table)
	return t.isRead && (!ignoresUnused || t.generated != nil)
}

// toleratesOutdated reports whether the source works with unused columns that the server lacks, or has with other types.
func (t *declaredTable) toleratesOutdated(outdated, server schema) bool {
	if len(outdated) == 0 || !t.needsAllColumns() {
		return true
	}
	hasOtherType := slices.ContainsFunc(outdated, func(c resolved.Column) bool { return slices.Contains(server.names(), c.Name) })
	return t.connector.IgnoresUnused != nil && t.generated == nil && !hasOtherType
}

// rejectCaseInsensitive fails if the column ignores case, because its comparisons and groups would differ from the database's.
func (t *declaredTable) rejectCaseInsensitive(column int) {
	if name := t.Columns[column].Name; slices.Contains(t.CaseInsensitive, name) {
		t.Fail("connector", "column %s ignores case, which no type of this dialect does; to read it or use it as a key, declare the columns of %s, with %[1]s as text, and use lower(%[1]s) in queries", name, t.Name)
	}
}

// ParseTypeName inverts [value.Type.String]. The parser of SQL lacks types that only a database has, such as enum.
func ParseTypeName(name string) (value.Type, bool) {
	if element, isArray := strings.CutSuffix(name, "[]"); isArray {
		t, ok := ParseTypeName(element)
		return value.ArrayOf(t), ok
	}
	for k := value.Bool; k <= value.JSON; k++ {
		if k.String() == name {
			return k.Type(), true
		}
	}
	for s := value.PlainText; s <= value.Opaque; s++ {
		if s.String() == name {
			return s.Type(), true
		}
	}
	t := value.Numeric.Type()
	_, err := fmt.Sscanf(name, "numeric(%d,%d)", &t.Precision, &t.Scale)
	return t, err == nil
}
