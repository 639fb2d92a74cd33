package kafkatable

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/tables/internal/keyholders"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// This file describes Debezium's events for package keyholders, which decides which row has a declared key.

// An envelope has the members of a Debezium event. The objects are "" if they are null. A tombstone has no members.
type envelope struct {
	op, before, after, source, transaction string
	// formerRow and newRow are before and after, resolved against the table. The stored identities of rows do not use them,
	// because those cover undeclared columns too.
	formerRow, newRow string
	// schema is that of Kafka Connect, or "".
	schema string
}

func envelopeOf(object string, resolved []byte) (v envelope) {
	event, schema := cutSchema(object)
	v.schema = schema
	for name, member := range value.Members(event) {
		switch {
		case name == "op":
			v.op = member
		case member[0] != '{':
		case name == "before":
			v.before = member
		case name == "after":
			v.after = member
		case name == "source":
			v.source = member
		case name == "transaction":
			v.transaction = member
		}
	}

	v.formerRow = v.before
	v.newRow = v.after
	if resolved != nil {
		rows := envelopeOf(value.View(resolved), nil)
		v.formerRow = cmp.Or(rows.before, v.before)
		v.newRow = cmp.Or(rows.after, v.after)
	}
	return v
}

var eventKinds = map[string]keyholders.Kind{
	`"c"`: keyholders.Insert, `"u"`: keyholders.Update, `"r"`: keyholders.Snapshot, `"d"`: keyholders.Delete, "": keyholders.Tombstone,
}

// describe completes the element of a valid event. The members are those of its new or deleted row.
func (d *decoder) describe(ctx context.Context, r *record, v *envelope, keyObject string, members []string, e *service.Element) (err error) {
	e.Event = d.eventOf(r, v, keyObject)
	if err := d.checkAssumptions(ctx, r, v, &e.Event); err != nil {
		return err
	}
	if e.Deleted {
		return nil
	}
	e.FormerRow, err = d.movedRow(v, members, e.Event.IsPartial)
	if e.FormerRow != "" {
		e.Event.Kind = keyholders.Move
		e.ChangedAt = d.timeOfDeletion(r, v)
	}
	return err
}

// describeSkipped gives the element of an invalid update its former row, because later events would not match that holder.
func (d *decoder) describeSkipped(_ context.Context, r *record, e *service.Element) {
	e.FormerRow = ""
	if !d.debezium || r.invalid != nil || r.Key != nil {
		return
	}
	object, err := service.Object(r.Value)
	if err != nil {
		return
	}
	v := new(envelopeOf(object, r.resolvedValue))
	if v.op != `"u"` || v.before == "" {
		return
	}

	before, err := d.members(nil, v.formerRow, v.schema, formerRow)
	if err != nil || d.setMetadata(before, r) != nil {
		return
	}
	if key, err := d.keyRow(before); err == nil {
		e.FormerRow = key
		e.Event = d.eventOf(r, v, "{}")
		e.Event.Kind = keyholders.Skipped
	}
}

func (d *decoder) eventOf(r *record, v *envelope, keyObject string) keyholders.Event {
	e := keyholders.Event{Kind: eventKinds[v.op], HasKey: r.Key != nil}
	hasWiderKey := countMembers(keyObject) > len(d.keyColumns)

	// A source omits the former row of an update only if it has a unique index on the record's key.
	isUnique := d.hasUniqueRecordKeys || e.Kind == keyholders.Update && v.before == "" || d.infersUniqueKeys && v.checksKeysAtOnce()
	if e.HasKey && !hasWiderKey && isUnique && len(d.keyColumns) > 0 {
		return keyholders.Event{Kind: e.Kind, IsUnique: true}
	}

	if hasWiderKey {
		for _, member := range value.Members(keyObject) {
			e.RecordKey = keyholders.Digest(e.RecordKey, member)
		}
	}
	e.IsPartial = v.before == "" || d.isPartial(v)
	if v.before != "" {
		e.Before = keyholders.IdentityOf(v.before, isPlaceholder)
	}
	if v.after != "" {
		e.After = keyholders.IdentityOf(v.after, isPlaceholder)
	}
	e.Partition = keyholders.Digest(0, r.Topic) + uint64(r.Partition)
	e.Sent = r.timestamp
	setOrigin(&e, r, v)
	return e
}

// checksKeysAtOnce reports whether the source never lets two rows share a primary key, even within a statement.
func (v *envelope) checksKeysAtOnce() bool {
	if v.source == "" {
		return false
	}
	connector := value.Member(v.source, "connector")
	return connector == `"mysql"` || connector == `"mariadb"`
}

// setOrigin sets the fields of an event that locate it in the source's log.
func setOrigin(e *keyholders.Event, r *record, v *envelope) {
	var transaction, time string
	if v.transaction != "" { // with provide.transaction.metadata
		transaction = value.Member(v.transaction, "id")
	}
	if v.source != "" {
		for name, member := range value.Members(v.source) {
			if member == "null" {
				continue
			}
			switch name {
			case "txId", "gtid", "commit_lsn": // of PostgreSQL and Oracle, MySQL, and SQL Server
				transaction = member
			case "lsn", "file", "pos", "row", "change_lsn", "event_serial_no", "scn", "rs_id", "ssn":
				e.ID = keyholders.Digest(e.ID, member)
				e.HasPosition = true
			case "ts_ms":
				time = member
			}
		}
	}

	// An insert with the record key of an existing row usually follows a TRUNCATE, which Debezium omits.
	if transaction == "" || transaction == "null" {
		transaction = ""
		if e.HasKey && !slices.ContainsFunc(r.Headers, marksKeyUpdate) {
			transaction = time
			e.IsStatement = true
		}
	}
	if transaction != "" {
		e.Transaction = keyholders.Digest(0, transaction)
	}
	for _, part := range []string{transaction, v.op, string(e.Before)} {
		e.ID = keyholders.Digest(e.ID, part)
	}
}

// marksKeyUpdate reports whether a header is one of those with which Debezium splits an update of the record's key.
func marksKeyUpdate(h kafkaio.Header) bool {
	return h.Key == "__debezium.oldkey" || h.Key == "__debezium.newkey"
}

// isPartial reports whether the row before a change may have only its key. Debezium fills the other columns with NULL or zero.
func (d *decoder) isPartial(v *envelope) bool {
	keepsAll := v.after != ""
	for name, member := range value.Members(v.before) {
		if d.isKeyField(name) {
			continue
		}
		if member != "null" && member != "0" && member != "0.0" && member != `""` && member != "false" {
			return false
		}
		keepsAll = keepsAll && member == value.Member(v.after, name)
	}
	return !keepsAll || countMembers(v.before) < countMembers(v.after) // a source may also omit the columns
}

func (d *decoder) isKeyField(name string) bool {
	return slices.ContainsFunc(d.keyColumns, func(i int) bool {
		column := d.table.Columns[i].Name
		return column == name || columnname.Similar(column, name)
	})
}

// movedRow returns the former row of an update that has changed the declared key, or "". Debezium itself splits an update
// into a deletion and an insert only for the key of its records.
func (d *decoder) movedRow(v *envelope, after []string, isPartial bool) (value.Row, error) {
	if v.before == "" {
		return "", nil
	}
	var scratch [32]string
	before, err := d.members(scratch[:0], v.formerRow, v.schema, formerRow)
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
	key, err := d.keyRow(before)
	if err != nil {
		return "", err
	}

	// A row that cannot be converted is treated like a partial one.
	var whole []string
	if !isPartial {
		whole, _ = d.members(scratch[:0], v.formerRow, v.schema, newRow)
	}
	return d.withKnownColumns(key, whole), nil
}

// withKnownColumns adds the members, which may be nil, to a result of keyRow. Unknown columns are [value.Value.IsInvalid].
func (d *decoder) withKnownColumns(key value.Row, members []string) value.Row {
	t := d.table
	b := value.StartRow(nil, len(t.Columns))
	for i, c := range t.Columns {
		if slices.Contains(t.Key, i) {
			b = value.Set(b, 0, i, c.Type.Kind, key.Get(i))
			continue
		}
		if members == nil || members[i] == "" {
			value.SetInvalid(b, i)
			continue
		}
		v, err := value.FromJSON(c.Type, members[i], t.Zone)
		if err != nil {
			value.SetInvalid(b, i)
			continue
		}
		b = value.Set(b, 0, i, c.Type.Kind, value.Project(c.Type, v))
	}
	return value.Row(b)
}
