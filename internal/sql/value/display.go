package value

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file shows rows in errors, traces and stored state. The runners call these methods through interfaces, so that
// they do not link this package. They describe each column by its [Label].

var kindsOfTags = [...]Kind{Unknown, Bool, BigInt, Double, Date, Timestamp, TimestampTZ, Text, JSON, Interval, Numeric}

// kindOf returns a kind that is encoded like column i.
func (r Row) kindOf(i int) Kind { return kindsOfTags[min(r[slotBytes*i], bigNumericTag)] }

// Cells returns each column as an SQL literal, for display.
func (r Row) Cells() []string {
	cells := make([]string, r.Len())
	for i := range cells {
		if r.IsOmitted(i) {
			cells[i] = "unused"
		} else {
			cells[i] = Literal(r.kindOf(i).Type(), r.Get(i))
		}
	}
	return cells
}

func (r Row) String() string { return "(" + strings.Join(r.Cells(), ", ") + ")" }

// Literal returns v as it would be written in a query.
func Literal(t Type, v Value) string {
	switch {
	case v.Null:
		return "NULL"
	case t.Kind == Bool || t.Kind.IsNumber():
		return Format(t, v, time.UTC)
	}
	return "'" + strings.ReplaceAll(Format(t, v, time.UTC), "'", "''") + "'"
}

// Label returns the description of a column for display.
func Label(name string, t Type) string { return name + "::" + t.Kind.String() }

func splitLabel(label string) (name string, k Kind) {
	i := max(strings.LastIndex(label, "::"), 0)
	return label[:i], Kind(max(slices.Index(kindNames[:], strings.TrimPrefix(label[i:], "::")), 0))
}

// Labelled returns the columns of r with their names.
func (r Row) Labelled(labels []string) string {
	cells := r.Cells()
	for i := range min(len(cells), len(labels)) {
		name, _ := splitLabel(labels[i])
		cells[i] = name + "=" + cells[i]
	}
	return strings.Join(cells, ", ")
}

// KeyText returns the text by which a user selects a key: the value of its only column, or else a JSON array.
func (r Row) KeyText() string {
	b := []byte{'['}
	for i := range r.Len() {
		t, v := kindsOfTags[min(r[slotBytes*i], bigNumericTag)].Type(), r.Get(i)
		if r.Len() == 1 && !v.Null && !strings.HasPrefix(v.S, "[") {
			return Format(t, v, time.UTC)
		}
		v.S = strings.ToValidUTF8(v.S, "\ufffd")
		b = AppendJSON(separate(b), t, v, time.UTC)
	}
	return string(append(b, ']'))
}

// ParseKey is the inverse of [Row.KeyText].
func (r *Row) ParseKey(text string, labels []string) error {
	cells := []string{string(AppendQuoted(nil, text))}
	if strings.HasPrefix(text, "[") && json.Valid([]byte(text)) {
		cells = nil
		for _, cell := range Members(text) {
			cells = append(cells, cell)
		}
	}
	if len(cells) != len(labels) {
		return fmt.Errorf("the key has the columns %q; write their values as a JSON array", labels)
	}
	b := StartRow(nil, len(cells))
	for i, cell := range cells {
		name, k := splitLabel(labels[i])
		v, err := FromJSON(min(k, JSON).Type(), cell, time.UTC)
		if err != nil {
			return fmt.Errorf("column %s of the key: %w", name, err)
		} else if !v.Null {
			b = Set(b, 0, i, k, Normalize(min(k, JSON).Type(), v))
		}
	}
	*r = Row(b)
	return nil
}

// IsRow reports whether s is a well-formed row with at least one column.
func IsRow(s string) (ok bool) {
	defer func() { _ = recover() }() // an offset is out of range
	r := Row(s)
	b := StartRow(nil, r.Len())
	for i := range r.Len() {
		b = Set(b, 0, i, kindsOfTags[min(r[slotBytes*i], bigNumericTag)], r.Get(i))
	}
	return len(b) > 0 && len(s)-len(b) <= 1 && strings.HasPrefix(s, string(b)) // the key of a join may have a suffix
}
