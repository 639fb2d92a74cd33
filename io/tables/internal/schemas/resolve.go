package schemas

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// This file finds the field or default for each column.
//
// A table has no defaults, aliases or field numbers, so a version of the subject serves as its reader schema: the writer's
// own if that has all columns, or else the first in its history that has. If none has, each column uses the first version
// that has it. Unlike the latest version, that choice does not change when a version is added, so workers and restarts
// agree without storing it. The fields of a struct are resolved in the same way.

// A conversion appends the JSON that a table expects for a value of the writer's schema. If it is nil, they are equal.
type conversion func(b []byte, member string) ([]byte, error)

func (c conversion) apply(b []byte, member string) ([]byte, error) {
	if c == nil || member == "null" {
		return append(b, member...), nil
	}
	return c(b, member)
}

// A resolver builds conversions. A mismatch becomes a conversion that fails, because the data may never have that part of
// the schema. The path of a struct ends with a dot.
type resolver struct {
	// refusal is the registry's answer if it does not list the versions of the schema.
	refusal error
	// isInBranch is set within one of several records of a union, whose columns may belong to the other records.
	isInBranch bool
}

// mismatch returns the error for a path. The option lenient_columns names only whole columns.
func mismatch(path, problem, remedy string) error {
	column, field, isNested := strings.Cut(path, ".")
	if isNested {
		problem = "field " + field + ": " + problem
	}
	return service.Mismatch(column, problem, remedy)
}

// failing returns a conversion that fails for every value except null.
func failing(err error) conversion {
	return func([]byte, string) ([]byte, error) { return nil, err }
}

// envelope resolves the rows of a Debezium event, and omits its other members.
func (r resolver) envelope(columns []Column, writer *Shape, versions history) conversion {
	// The former row may be filled with zeros, and only its key must be valid.
	former := slices.Clone(columns)
	for i := range former {
		former[i].IsUsed = former[i].IsKey
	}

	versions = versions.ofRecord(writer, true)
	p := newProjection(writer)
	add := func(name string, columns []Column) {
		if f := writer.named(name); f != nil && f.Shape.Kind == Record {
			p.copy(f, name, r.record("", columns, f.Shape, versions.ofField(writer, f).ofRecord(f.Shape, false)))
		}
	}
	add("after", columns)
	add("before", former)
	return p.conversion()
}

// branches resolves a value that is one of several records.
func (r resolver) branches(path string, columns []Column, writer *Shape, versions history) conversion {
	alternatives := slices.DeleteFunc(slices.Clone(writer.alternatives()), func(s *Shape) bool { return s.Kind != Record })
	if len(alternatives) > 1 {
		r.isInBranch = true
	}

	var records []*Shape
	var conversions []conversion
	for _, s := range alternatives {
		if c := r.record(path, columns, s, versions.ofRecord(s, true)); c != nil {
			records = append(records, s)
			conversions = append(conversions, c)
		}
	}
	switch {
	case records == nil:
		return nil
	case writer.Kind == Record:
		return conversions[0]
	}
	return func(b []byte, member string) ([]byte, error) {
		for i, record := range records {
			if isInstance(member, record) {
				return conversions[i](b, member)
			}
		}
		return append(b, member...), nil
	}
}

// isInstance reports whether the value of a union has the given branch.
func isInstance(member string, record *Shape) bool {
	fields := record.Fields
	for key, field := range value.Members(member) {
		if len(fields) == 0 || fields[0].Name != key || key == BranchField && field != fields[0].Default {
			return false
		}
		fields = fields[1:]
	}
	return member[0] == '{' && len(fields) == 0
}

// A match has the schemas against which the columns of one record are resolved.
type match struct {
	writer   *Shape
	versions history
	// reader is the first version with all columns. It has no shape if there is none.
	reader version
	// candidates has the reader, the writer and the other versions.
	candidates history
}

func newMatch(columns []Column, writer *Shape, versions history) match {
	m := match{writer: writer, versions: versions, candidates: append(history{{Shape: writer}}, versions...)}
	i := slices.IndexFunc(m.candidates, func(v version) bool {
		return !slices.ContainsFunc(columns, func(c Column) bool { return !c.IsOptional && v.fieldFor(c.Name) == nil })
	})
	if i >= 0 {
		m.reader = m.candidates[i]
		m.candidates = append(history{m.reader}, m.candidates...)
	}
	return m
}

// source returns the writer's field for a column, or nil. It also reports whether any version has the column.
func (m match) source(column string) (_ *Field, isKnown bool) {
	for _, v := range m.candidates {
		if f := v.fieldFor(column); f != nil {
			return counterpart(v.Shape, f, m.candidates.namesOf(v.Shape, f), m.writer), true
		}
	}
	return nil, false
}

func (r resolver) record(path string, columns []Column, writer *Shape, versions history) conversion {
	m := newMatch(columns, writer, versions)
	p := newProjection(writer)
	for _, c := range columns {
		var err error
		if f, isKnown := m.source(c.Name); f != nil {
			err = r.checkName(path, c, f, m)
			p.copy(f, c.Name, r.value(path+c.Name, c, f.Shape, versions.ofField(writer, f)))
		} else if !c.IsOptional {
			err = r.fill(p, path, c, m, isKnown)
		}
		if err != nil {
			return failing(err)
		}
	}
	return p.conversion()
}

// checkName reports a column whose name fits another field as well as the writer's field f.
func (r resolver) checkName(path string, c Column, f *Field, m match) error {
	if !c.IsUsed {
		return nil
	}
	isSimilar := func(o *Field) bool { return columnname.Fold(o.Name) == columnname.Fold(c.Name) }
	if f.Name != c.Name && isSimilar(f) && m.writer.find(func(o *Field) bool { return o != f && isSimilar(o) }) != nil {
		return fmt.Errorf("several fields match column %s; declare it with the exact name, such as \"%s\"", path+c.Name, f.Name)
	}
	if c.IsLenient || f.Tag == 0 || m.reader.Shape != m.writer {
		return nil
	}
	for _, v := range m.versions {
		renamed := v.find(func(o *Field) bool { return o.Tag == f.Tag })
		if renamed != nil && renamed.Name != f.Name && v.named(f.Name) != nil {
			return mismatch(path+c.Name, "the name of a field has different numbers in the versions of the schema, so the column mixes two fields",
				"also declare a column that only the intended version has, such as "+renamed.Name)
		}
	}
	return nil
}

// fill gives a column that the writer lacks its default, or leaves it NULL.
func (r resolver) fill(p *projection, path string, c Column, m match, isKnown bool) error {
	path += c.Name
	for _, v := range m.candidates {
		f := v.fieldFor(c.Name)
		if f == nil || f.Default == "" {
			continue
		}
		if f.Default == "null" && c.NotNull {
			break
		}
		if v.isEarlier && c.isStrict() {
			return mismatch(path, "its field was removed, so it would have the default "+f.Default, "declare the field that replaces it")
		}
		member, err := r.value(path, c, f.Shape, m.versions.ofField(v.Shape, f)).apply(nil, f.Default)
		p.set(c.Name, member)
		return err
	}

	// A field that was added later has no value in this record, which NULL expresses. A removed one may have been renamed.
	const remedy = "correct or remove the column, or register a version in which its field has a default or an alias"
	switch {
	case c.IsUsed && c.NotNull && isKnown:
		return fmt.Errorf("it has no value for column %s, which must not be NULL; %s", path, remedy)
	case !c.isStrict():
		return nil
	case slices.ContainsFunc(m.versions, func(v version) bool { return v.isEarlier && v.fieldFor(c.Name) != nil }):
		return mismatch(path, "its field was removed, and had no default, so it would be NULL", remedy)
	case r.refusal != nil:
		return mismatch(path, fmt.Sprintf("the schema has no such field, and the registry does not list the versions that may give its default or other name (%v)", r.refusal),
			"let the job read the schema's subject")
	case !isKnown && !r.isInBranch:
		return mismatch(path, "no version of the schema has such a field, so it would be NULL", "correct the name, register the field first")
	}
	return nil
}

// A projection converts a record to an object of columns.
type projection struct {
	writer *Shape
	// outputs has the columns of each field.
	outputs [][]output
	// start is the opening brace, followed by the members for defaults.
	start []byte
	// isNeeded is set if the table cannot read the record as it is.
	isNeeded bool
}

type output struct {
	key     []byte
	convert conversion
}

func newProjection(writer *Shape) *projection {
	return &projection{writer: writer, outputs: make([][]output, len(writer.Fields)), start: []byte{'{'}}
}

func appendKey(b []byte, name string) []byte { return append(value.AppendQuoted(b, name), ':') }

func (p *projection) copy(f *Field, column string, convert conversion) {
	i := slices.IndexFunc(p.writer.Fields, func(o Field) bool { return o.Name == f.Name })
	p.outputs[i] = append(p.outputs[i], output{appendKey(nil, column), convert})
	p.isNeeded = p.isNeeded || convert != nil || f.Name != column
}

func (p *projection) set(column string, member []byte) {
	p.start = append(appendKey(logical.Separate(p.start), column), member...)
	p.isNeeded = true
}

func (p *projection) conversion() conversion {
	if !p.isNeeded {
		return nil
	}
	return p.appendColumns
}

func (p *projection) appendColumns(b []byte, object string) (_ []byte, err error) {
	b = append(b, p.start...)
	i := 0
	for _, member := range value.Members(object) {
		for _, o := range p.outputs[i] {
			b, err = o.convert.apply(append(logical.Separate(b), o.key...), member)
			if err != nil {
				return nil, err
			}
		}
		i++
	}
	return append(b, '}'), nil
}
