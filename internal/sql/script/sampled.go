package script

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file lets a stored job keep the column types that it has inferred from a sample. Another sample, or the rules of
// another release, would otherwise change its state and its results.

// inferSampled is like infer, but prefers the types that the job has stored for the table.
func (s *Session) inferSampled(t *declaredTable, pos syntax.Pos) {
	if t.connector.SampleOptions == nil {
		t.infer(pos)
		return
	}

	// An edit of these options asks for a new inference, so the name of the stored schema depends on them.
	var options []string
	for _, name := range t.connector.SampleOptions {
		if t.Has(name) {
			options = append(options, fmt.Sprintf("%s=%q", name, t.Text(name, "")))
		}
	}
	prefix := t.Name + " sampled "
	name := prefix + naming.Digest(options...)

	if s.storedJob != nil {
		record, err := s.storedJob()
		pos.Check(err)
		t.restoreSampled(record, prefix, name)
	}
	t.infer(pos)
	decided := slices.DeleteFunc(columnsOf(t.Columns), func(c resolved.Column) bool { return slices.Contains(t.Undecided, c.Name) })
	t.sampled = &resolved.Schema{Table: name, Columns: decided}
}

// restoreSampled sets StoredTypes or LacksStoredTypes. All stored schemas of the table have the given prefix.
func (t *declaredTable) restoreSampled(job resolved.Record, prefix, name string) {
	wasRead := job.Names == nil || slices.ContainsFunc(job.Names, func(source string) bool { return strings.Contains(source, t.Name) })
	hasSchema := slices.ContainsFunc(job.Schemas, func(s resolved.Schema) bool { return strings.HasPrefix(s.Table, prefix) })
	t.LacksStoredTypes = !job.IsNew && wasRead && !hasSchema

	i := slices.IndexFunc(job.Schemas, func(s resolved.Schema) bool { return s.Table == name })
	if i < 0 {
		return
	}
	t.StoredTypes = map[string]value.Type{}
	for _, c := range job.Schemas[i].Columns {
		// The fields of a struct are sampled again, because they are only a view of its stored JSON.
		if typ, ok := ParseTypeName(c.Type); ok {
			t.StoredTypes[c.Name] = typ
		}
	}
}
