package kafkatable

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// This file applies the Debezium events in which a row takes or leaves a declared key that other rows may hold too.

// A change is a decoded Debezium record.
type change struct {
	// event is "" for a tombstone.
	event, schema string
	// members has the columns of the new or deleted row.
	members []string
	// sourceKey is the record's key if that has more columns than the declared key, or "".
	sourceKey string
}

// trackKeys completes the element of a change with its effects on the row's former key.
func (d *decoder) trackKeys(ctx context.Context, r *record, c change, e *service.Element) (err error) {
	if !e.Deleted {
		e.FormerKey, err = d.formerKey(ctx, c.event, c.schema, c.members)
	}
	if err != nil || d.formerKeys == "delete" {
		return err
	}

	// Only one row at a time has the key of a record, so the usual table needs no holders.
	reader := r.reader
	isMove := e.FormerKey != ""
	if !isMove && !reader.hasSeenMove && r.Key != nil && c.sourceKey == "" {
		reader.lacksHolders = true
		return nil
	}
	reader.hasSeenMove = reader.hasSeenMove || isMove

	key, err := d.keyRow(c.members)
	if err != nil {
		return err
	}
	holders := &reader.holders
	op := value.Member(cmp.Or(c.event, "{}"), "op")
	if op == `"r"` { // a snapshot has committed rows, and belongs to no transaction
		holders.take(key)
		return nil
	}
	if c.event != "" {
		holders.advance(originOf(c.event))
	}

	if isMove || e.Deleted {
		err = reader.prepareDeparture(ctx, d, isMove, c.event == "")
		if reader.err != nil { // the reader fails, and on_error does not apply
			e.FormerKey = ""
			return nil
		}
		if err != nil || reader.partitions > 1 {
			return err
		}
	}

	// The tombstone after a deletion refers to the row that has left already.
	isRepeated := c.event == "" && holders.deleted == key
	holders.deleted = ""
	var remaining value.Row
	if op != `"c"` {
		remaining = holders.leave(cmp.Or(e.FormerKey, key), func(h holder) bool { return !isRepeated && d.isSameRow(c, h) })
	}
	if e.Deleted {
		holders.deleted = key
	} else {
		identity := cmp.Or(c.sourceKey, value.Member(c.event, "after"))
		holders.arrive(key, holder{row: e.Row, identity: identity, hasMoved: isMove}, op == `"c"`)
	}
	if remaining != "" && (isMove || e.Deleted) {
		d.restore(e, remaining)
	}
	return nil
}

// restore gives the key that an element deletes to a remaining row.
func (d *decoder) restore(e *service.Element, remaining value.Row) {
	switch {
	case d.table.EventTime != nil && !d.table.Has("keep_deletions"):
		// Without the deletion, the row that has left would win if its event time is later.
		e.Successor = remaining
	case e.Deleted:
		e.Row = remaining
		e.Deleted = false
	default:
		e.FormerKey = ""
		e.Successor = remaining
	}
}

// forgetRow removes the holder that an invalid update has changed, because later events would not match it.
func (d *decoder) forgetRow(ctx context.Context, r *record, c change) {
	if c.event == "" {
		return
	}
	before, err := d.members(ctx, nil, objectIn(c.event, "before"), c.schema, formerRow)
	if err != nil || d.setMetadata(before, r) != nil {
		return
	}
	if key, err := d.keyRow(before); err == nil {
		r.reader.holders.leave(key, func(h holder) bool { return d.isSameRow(c, h) })
	}
}

// isSameRow reports whether a change may refer to a holder.
func (d *decoder) isSameRow(c change, h holder) bool {
	identity := c.sourceKey
	if identity == "" {
		event := cmp.Or(c.event, "{}")
		identity = objectIn(event, "before")
		if d.isPartial(identity, objectIn(event, "after")) {
			return true
		}
	}
	for name, member := range value.Members(identity) {
		held := value.Member(h.identity, name)
		if held != member && held != "" && !isPlaceholder(held) && !isPlaceholder(member) && !d.isKeyField(name) {
			return false
		}
	}
	return true
}

// isPartial reports whether the row before a change has only its key. Debezium fills the other columns with NULL or zero.
func (d *decoder) isPartial(before, after string) bool {
	keepsAll := true
	for name, member := range value.Members(before) {
		if d.isKeyField(name) {
			continue
		}
		if member != "null" && member != "0" && member != "0.0" && member != `""` && member != "false" {
			return false
		}
		keepsAll = keepsAll && member == value.Member(after, name)
	}
	return !keepsAll
}

func (d *decoder) isKeyField(name string) bool {
	return slices.ContainsFunc(d.keyColumns, func(i int) bool { return service.Fold(d.table.Columns[i].Name) == service.Fold(name) })
}

// formerKey returns the key that a Debezium update has changed, or "". Debezium itself splits an update into a deletion and
// an insert only for the primary key of the source table, which may differ from the declared one.
func (d *decoder) formerKey(ctx context.Context, event, schema string, after []string) (value.Row, error) {
	row := value.Member(event, "before")
	if !strings.HasPrefix(row, "{") {
		return "", nil
	}
	var scratch [32]string
	before, err := d.members(ctx, scratch[:0], row, schema, formerRow)
	if err != nil {
		return "", fmt.Errorf("the row before the change: %w", err)
	}
	for _, m := range d.table.Metadata {
		before[m.Column] = after[m.Column]
	}

	hasChanged := false
	for _, i := range d.keyColumns {
		if before[i] == "" || before[i] == "null" { // the source does not report the former value
			return "", nil
		}
		hasChanged = hasChanged || before[i] != after[i] && !d.equal(d.table.Columns[i].Type, before[i], after[i])
	}
	if !hasChanged {
		return "", nil
	}
	return d.keyRow(before)
}
