package service

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/message"
)

// A Decoder converts JSON objects to the rows of a table. It is safe for concurrent use.
type Decoder struct {
	// OmitsUnused leaves the columns that no query uses out of the rows. It changes no error; see [Format.DecodeUsed].
	OmitsUnused bool

	table   *script.Table
	columns []decodedColumn
	// exact and similar have the index of each column by its name and by its folded name.
	exact, similar map[string]int
	// structs has the columns that contain a struct, and texts those that a row holds as text or JSON.
	structs, texts []int
	// scanners has a *jsondecode.Scanner for each concurrent call. Its slots are the columns.
	scanners sync.Pool
}

// NewDecoder returns the decoder of a table.
func NewDecoder(t *script.Table) *Decoder {
	d := &Decoder{table: t, exact: map[string]int{}, similar: map[string]int{}}
	d.scanners.New = func() any { return jsondecode.NewScanner(len(t.Columns), d.resolve) }
	isLenient := LenientColumns(t)
	d.columns = make([]decodedColumn, len(t.Columns))
	for i, c := range t.Columns {
		d.columns[i] = decodedColumn{Field: c, notNull: t.NotNull[i], isLenient: isLenient[i]}
		if c.Type.Contains(value.Struct) {
			d.structs = append(d.structs, i)
		}
		if c.Type.Kind == value.Text || c.Type.Kind.IsJSON() {
			d.texts = append(d.texts, i)
		}
		if !t.IsMetadata(i) {
			d.exact[c.Name] = i
			d.similar[columnname.Fold(c.Name)] = i
		}
	}
	return d
}

// Object returns the JSON object in b, with which it shares memory.
func Object(b []byte) (string, error) {
	b = jsondecode.Trim(b)
	switch end, ok := jsondecode.Skip(b, 0); {
	case len(b) > 0 && b[0] == 0:
		return "", errors.New("the message begins with a zero byte, as with a schema registry; produce plain JSON, or for Kafka set the options format and registry_url")
	case len(b) == 0 || b[0] != '{':
		return "", fmt.Errorf("%.40q is not a JSON object", b)
	case !ok || end != len(b):
		return "", fmt.Errorf("invalid JSON: %v", json.Unmarshal(b, new(struct{})))
	case !utf8.Valid(b):
		return "", errors.New("the message is not valid UTF-8")
	}
	return value.View(b), nil
}

func (d *Decoder) resolve(key string) (jsondecode.Target, error) {
	if i, ok := d.exact[key]; ok {
		return jsondecode.Target{Slot: i, IsExact: true}, nil
	}
	if i, ok := d.similar[columnname.Fold(key)]; ok {
		return jsondecode.Target{Slot: i}, nil
	}
	return jsondecode.Target{Slot: -1}, nil
}

// Members appends the JSON value of each column in an object to the empty slice, or "" for a column that it lacks. A key
// with the exact name is preferred to one that differs in case or underscores. The object must have no surrounding white
// space. If it is invalid, the error is that of [Object].
func (d *Decoder) Members(members []string, object string) ([]string, error) {
	members, err := d.matchColumns(members, object)
	if err != nil {
		return nil, err
	}
	for _, i := range d.structs {
		c := &d.table.Columns[i]
		members[i], err = MatchFields(c.Type, members[i])
		if err != nil {
			return nil, fmt.Errorf("column %s: %w", c.Name, err)
		}
	}
	return members, nil
}

func (d *Decoder) matchColumns(members []string, object string) ([]string, error) {
	members = slices.Grow(members, len(d.columns))[:len(d.columns)]
	if object == "{}" { // the cells of a binary format usually leave nothing else
		clear(members)
		return members, nil
	}

	s := d.scanners.Get().(*jsondecode.Scanner)
	defer d.scanners.Put(s)

	data := unsafe.Slice(unsafe.StringData(object), len(object)) // it is only read
	if s.Scan(data) != nil || !s.IsUTF8(data) {
		_, err := Object(data)
		return nil, err
	}
	for i := range s.Values {
		at := &s.Values[i]
		members[i] = object[at.Start:at.End]
	}
	if s.HasCollision {
		return members, d.checkAmbiguity(members, object)
	}
	return members, nil
}

// checkAmbiguity returns an error if a column has no exact key, and its similar keys have different values.
func (d *Decoder) checkAmbiguity(members []string, object string) error {
	hasExactKey := make([]bool, len(members))
	for key := range value.Members(object) {
		if i, ok := d.exact[key]; ok {
			hasExactKey[i] = true
		}
	}
	for key, member := range value.Members(object) {
		target, _ := d.resolve(key)
		if i := target.Slot; i >= 0 && !hasExactKey[i] && members[i] != member {
			return fmt.Errorf("several keys match column %s; declare it with the exact name, such as \"%s\"", d.table.Columns[i].Name, key)
		}
	}
	return nil
}

// Decode converts a JSON object.
func (d *Decoder) Decode(data []byte) (value.Row, error) {
	object := value.View(jsondecode.Trim(data))
	var scratch [32]string
	members, err := d.Members(scratch[:0], object)
	if err != nil {
		return "", err
	}
	return d.Row(members, nil, object)
}

// JSON returns the format of messages that are JSON objects.
func JSON(t *script.Table, locate func(*message.Message) string) Format[message.Message] {
	narrow := NewDecoder(t)
	narrow.OmitsUnused = true
	input := func(m *message.Message) string { return string(m.Data) }
	return Format[message.Message]{Decode: NewDecoder(t).decodeMessage, DecodeUsed: narrow.decodeMessage, Locate: locate, Input: input}
}

func (d *Decoder) decodeMessage(_ context.Context, m *message.Message, e *Element) (err error) {
	e.Row, err = d.Decode(m.Data)
	return err
}

func invalidColumn(c value.Field, err error) error {
	return fmt.Errorf("column %s: %w; declare the column with another type, such as text", c.Name, err)
}

func nullColumn(c value.Field) error {
	return fmt.Errorf("column %s is NULL, but is declared NOT NULL or in the primary key; correct the row or the declaration", c.Name)
}

// FromText converts a database's text of a column.
func FromText(t *script.Table, column int, text sql.NullString) (value.Value, error) {
	c := t.Columns[column]
	if !text.Valid && t.NotNull[column] {
		return value.Null, nullColumn(c)
	} else if !text.Valid {
		return value.Null, nil
	}
	if whole, fraction, _ := strings.Cut(text.String, "."); c.Type.Kind.IsInteger() && strings.Trim(fraction, "0") == "" {
		text.String = whole // a numeric such as 12.00
	}
	v, err := value.ParseInput(c.Type, text.String, t.Zone)
	if err != nil && c.Type.Kind == value.TimestampTZ { // some SQLite drivers store Time.String
		if at, err := time.Parse("2006-01-02 15:04:05 -0700 MST", text.String); err == nil {
			return value.Value{N: at.UnixMicro()}, nil
		}
	}
	if err != nil {
		return v, invalidColumn(c, err)
	}
	return value.Project(c.Type, v), nil
}

// RowWithInvalid converts a database's texts, and marks the values outside the primary key that cannot be converted; see
// [plan.Input.MayHaveInvalid].
func RowWithInvalid(t *script.Table, texts []sql.NullString) (value.Row, error) {
	var scratch [256]byte
	b := value.StartRow(scratch[:0], len(texts))
	for i, c := range t.Columns {
		v, err := FromText(t, i, texts[i])
		switch {
		case !t.Used[i] && wouldRound(c.Type, texts[i].String): // an edit may use the stored value
			value.SetInvalid(b, i)
		case err == nil:
			b = value.Set(b, 0, i, c.Type.Kind, v)
		case slices.Contains(t.Key, i):
			return "", err
		default:
			value.SetInvalid(b, i)
		}
	}
	return value.Row(b), nil
}

// TextsAsJSON returns a row of a database as a JSON object of strings.
func TextsAsJSON(t *script.Table, texts []sql.NullString) string {
	var members []string
	for i, c := range t.Columns {
		member := append(value.AppendQuoted(nil, c.Name), ':')
		if texts[i].Valid {
			member = value.AppendQuoted(member, texts[i].String)
		} else {
			member = append(member, "null"...)
		}
		members = append(members, string(member))
	}
	return "{" + strings.Join(members, ",") + "}"
}

// LocateRow describes a row of a database by the given columns.
func LocateRow(t *script.Table, texts []sql.NullString, key []int) string {
	var terms []string
	for _, i := range key {
		terms = append(terms, fmt.Sprintf("%s = %.80q", t.Columns[i].Name, texts[i].String))
	}
	return "the row with " + strings.Join(terms, " and ")
}

// List splits the value of an option at its commas. It returns nil for "".
func List(text string) []string {
	list := strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return append([]string(nil), list...)
}
