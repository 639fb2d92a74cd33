package scriptedjob

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/canonical"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A Destination holds what a sink has committed. It outlasts the processes of a job.
type Destination struct {
	description scripted.Output
	isMirror    bool
	location    string
	rows        []*row
	// byKey has the rows that were written to each key and not removed. The last one has overwritten the others.
	byKey map[string][]*row

	// log has all committed messages, including those that compaction would remove.
	log []*scripted.Record

	prepared    [][]change // an entry is nil once it is committed
	uncommitted int
}

type row struct {
	pointer any
	// object is the JSON of a SQL row.
	object    string
	text, key string
}

// A change removes a row, adds one, or both.
type change struct {
	removed, added *row
	message        *scripted.Record // nil unless the sink sends messages
}

func (o *output) changeOf(m *model.Meta, element any) (c change, err error) {
	var removed, added any
	changing, _ := o.sink().(sink.Changing)
	switch {
	case m.Pane.Retraction && (o.original == nil || changing != nil && takesRetractions(changing)):
		removed = element
	case o.description.Rows != nil:
		removed, added = o.description.Rows(element)
	default:
		added = element
	}
	if c.removed, err = o.rowOf(removed); err == nil {
		c.added, err = o.rowOf(added)
	}
	return c, err
}

func takesRetractions(s sink.Changing) bool {
	mode, _ := s.Changelog()
	return mode != sink.Appends
}

func (o *output) rowOf(pointer any) (r *row, err error) {
	if pointer == nil {
		return nil, nil
	}
	r = &row{pointer: Clone(pointer)}
	if o.description.JSON != nil {
		r.object = o.description.JSON(pointer)
	}
	if r.text, err = canonical.Text(reflect.ValueOf(pointer)); err == nil && o.description.Key != nil {
		r.key, err = o.description.Key(pointer)
	}
	return r, err
}

// netChanges cancels the rows that are added and then removed, for a sink whose changes of one key may arrive in any order.
// The other removals concern rows of earlier commits, so they come first.
func netChanges(changes []change) (net []change) {
	added := map[string]int{}
	for _, c := range changes {
		switch {
		case c.removed == nil:
		case added[c.removed.text] > 0:
			added[c.removed.text]--
		default:
			net = append(net, change{removed: c.removed})
		}
		if c.added != nil {
			added[c.added.text]++
		}
	}
	for _, c := range changes {
		if c.added != nil && added[c.added.text] > 0 {
			net = append(net, change{added: c.added})
		}
	}
	return net
}

// moveTo empties the destination if an upgrade has chosen another table.
func (d *Destination) moveTo(location string) {
	if d.location != location && d.location != "" {
		d.rows = nil
		clear(d.byKey)
	}
	d.location = location
}

func (d *Destination) commit(batch int) {
	for _, c := range d.prepared[batch] {
		d.apply(c)
	}
	d.prepared[batch] = nil
}

func (d *Destination) apply(c change) {
	if c.message != nil && d.SendsMessages() {
		d.publish(c.message)
	}
	if c.removed != nil {
		d.remove(c.removed)
	}
	if c.added == nil {
		return
	}
	if d.HasKeys() {
		d.removeFirst(func(r *row) bool { return r.key == c.added.key })
		d.byKey[c.added.key] = append(d.byKey[c.added.key], c.added)
	}
	d.rows = append(d.rows, c.added)
}

func (d *Destination) remove(gone *row) {
	isEqual := func(r *row) bool { return r.text == gone.text }
	if !d.HasKeys() {
		d.removeFirst(isEqual)
		return
	}

	// A database sink does not delete a key that another row has taken over.
	written := d.byKey[gone.key]
	isTakenOver := d.isMirror && slices.ContainsFunc(written, isEqual) && !isEqual(written[len(written)-1])
	if !isTakenOver {
		d.removeFirst(func(r *row) bool { return r.key == gone.key })
	}
	d.byKey[gone.key] = slices.DeleteFunc(written, isEqual)
}

func (d *Destination) removeFirst(matches func(*row) bool) {
	if i := slices.IndexFunc(d.rows, matches); i >= 0 {
		d.rows = slices.Delete(d.rows, i, i+1)
	}
}

// HasKeys reports whether a row replaces the one with its key.
func (d *Destination) HasKeys() bool { return d.description.Key != nil }

// IsSQL reports whether the destination is a SQL table.
func (d *Destination) IsSQL() bool { return d.description.JSON != nil }

// KeyColumns names the key, if the sink knows its columns.
func (d *Destination) KeyColumns() []string { return d.description.KeyColumns }

// Keys returns the key of each row, for messages.
func (d *Destination) Keys() (keys []string) {
	for _, r := range d.rows {
		var members map[string]json.RawMessage
		var parts []string
		if json.Unmarshal([]byte(r.object), &members) == nil { // the key of a SQL row is binary
			parts = lists.Map(d.KeyColumns(), func(column string) string { return string(members[column]) })
		}
		keys = append(keys, cmp.Or(strings.Join(parts, ","), strings.TrimSuffix(r.key, ",")))
	}
	return keys
}

// Uncommitted returns the number of elements that wait for a checkpoint.
func (d *Destination) Uncommitted() int { return d.uncommitted }

// Rows returns the rows in the order in which they were last written, as values of type t. If t is nil, they have the sink's
// own type, or are JSON.
func (d *Destination) Rows(t reflect.Type) ([]any, error) { return d.valuesOf(d.rows, t) }

// Overwritten returns the rows that another row of their key has replaced.
func (d *Destination) Overwritten(t reflect.Type) ([]any, error) {
	var replaced []*row
	for _, current := range d.rows {
		for _, r := range d.byKey[current.key] {
			if r != current {
				replaced = append(replaced, r)
			}
		}
	}
	return d.valuesOf(replaced, t)
}

func (d *Destination) valuesOf(rows []*row, t reflect.Type) (values []any, err error) {
	for _, r := range rows {
		pointer := Clone(r.pointer)
		switch own := reflect.TypeOf(pointer).Elem(); {
		case t == nil && r.object != "":
			pointer = &r.object
		case t == nil || t == own:
		case r.object != "":
			pointer, err = fromObject(r.object, t, d.description.Columns)
		default:
			pointer, err = convertFields(pointer, t)
		}
		if err != nil {
			return nil, err
		}
		values = append(values, reflect.ValueOf(pointer).Elem().Interface())
	}
	return values, nil
}

// convertFields reads the row of another version by the names of its fields, as a migrated table would show it.
func convertFields(pointer any, t reflect.Type) (any, error) {
	from, to := reflect.ValueOf(pointer).Elem(), reflect.New(t)
	mismatch := fmt.Errorf("it has a row of type %s, which cannot be read as %s", typename.Of(from.Type()), typename.Of(t))
	if from.Kind() != reflect.Struct || t.Kind() != reflect.Struct {
		return nil, mismatch
	}
	for f := range t.Fields() {
		switch old := from.FieldByName(f.Name); {
		case !f.IsExported() || !old.IsValid():
		case old.Type() != f.Type:
			return nil, mismatch
		default:
			to.Elem().FieldByIndex(f.Index).Set(old)
		}
	}
	return to.Interface(), nil
}
