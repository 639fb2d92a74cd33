package kafkatable

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/tables/internal/service"
)

type decoder struct {
	*service.Decoder
	table    *script.Table
	debezium bool
	// types is nil unless the records are Debezium's JSON.
	types *debeziumTypes
	// keyColumns has the columns of the primary key that are not METADATA.
	keyColumns []int
	// hasUniqueRecordKeys is the option unique_record_keys. Without that option, infersUniqueKeys is set.
	hasUniqueRecordKeys, infersUniqueKeys bool
	// keepsHolders is set if the elements pass through package keyholders.
	keepsHolders bool
	// isLenient is the option lenient_columns, by column.
	isLenient []bool
	assumes   assumptions

	hasLoggedTruncate atomic.Bool
}

func newDecoder(t *script.Table, e encoding) *decoder {
	d := &decoder{Decoder: service.NewDecoder(t), table: t, debezium: e.debezium, assumes: assumptionsOf(t, e.debezium)}
	d.keyColumns = slices.DeleteFunc(slices.Clone(t.Key), t.IsMetadata)
	d.isLenient = service.LenientColumns(t)
	d.hasUniqueRecordKeys = t.Bool("unique_record_keys")
	d.infersUniqueKeys = !t.Has("unique_record_keys")
	d.keepsHolders = d.debezium || !d.infersUniqueKeys && !d.hasUniqueRecordKeys
	if strings.EqualFold(t.Text("format", ""), "debezium") {
		d.types = newDebeziumTypes(t)
	} else {
		service.RejectOptions(t, "unless the format is 'debezium'", "time_unit", "decimal_handling")
	}
	return d
}

func locate(r *record) string {
	return fmt.Sprintf("topic %s, partition %d, offset %d", r.Topic, r.Partition, r.Offset)
}

// inputOf returns the value of a rejected record. Binary data has the text of a bytea.
func inputOf(r *record) string {
	input := r.Value
	if r.splitter != nil {
		input = r.splitter.WholeJSON()
	}
	if isBinary(input) {
		return value.OfBytes(input).S
	}
	return string(input)
}

// A recordPart is one of the JSON objects in a record.
type recordPart int

const (
	newRow    recordPart = iota
	formerRow            // only its primary key is used
	recordKey
)

// members returns the JSON value of each column in a part of a record. The schema is that of Kafka Connect, or "".
func (d *decoder) members(scratch []string, object, schema string, part recordPart) ([]string, error) {
	members, err := d.Members(scratch, object)
	if err != nil || !d.debezium {
		return members, err
	}
	if part == newRow {
		if i := slices.IndexFunc(members, isPlaceholder); i >= 0 {
			return nil, fmt.Errorf("column %s has Debezium's placeholder for an unchanged large value; remove the column, or set REPLICA IDENTITY FULL on the source table and take a new snapshot", d.table.Columns[i].Name)
		}
	}
	if d.types != nil {
		err = d.types.convert(members, schema, part)
	}
	return members, err
}

func (d *decoder) decode(ctx context.Context, r *record, e *service.Element) (err error) {
	if r.invalid != nil {
		return r.invalid
	}
	e.Deleted = r.Value == nil || jsondecode.IsNull(r.Value)
	if d.table.Key == nil && e.Deleted {
		return errors.New("the record is a tombstone; declare a PRIMARY KEY to apply deletions")
	}

	object := "{}"
	var event envelope
	switch {
	case e.Deleted:
	case !d.debezium && r.resolvedValue == nil:
		object = value.View(jsondecode.Trim(r.Value)) // the search for its members validates it
	default:
		object, err = service.Object(r.Value)
		if err == nil && d.debezium {
			event = envelopeOf(object, r.resolvedValue)
			object, e.Deleted, err = event.changedRow()
		} else if r.resolvedValue != nil {
			object = value.View(r.resolvedValue)
		}
		if err != nil {
			return err
		}
	}

	part := newRow
	if e.Deleted {
		part = formerRow
	}
	members, err := d.members(r.members[:0], object, event.schema, part)
	if err == nil {
		r.members = members
		err = d.setMetadata(members, r)
	}
	keyObject := "{}"
	if err == nil && r.Key != nil && len(d.keyColumns) > 0 {
		keyObject, err = d.mergeKey(members, r)
	}
	switch {
	case err != nil:
	case e.Deleted:
		e.Row, err = d.keyRow(members)
	default:
		e.Row, err = d.newRow(members, r.cells, object)
	}
	if err != nil {
		return err
	}
	if e.Deleted {
		e.ChangedAt = d.timeOfDeletion(r, &event)
	}
	if !d.debezium {
		return d.describeUpsert(keyObject, e)
	}
	return d.describe(ctx, r, &event, keyObject, members, e)
}

// newRow converts the members of an inserted or updated row.
func (d *decoder) newRow(members []string, cells []service.Cell, object string) (value.Row, error) {
	// Unlike other JSON, an event has every column of its source. A record with a schema has been checked against that.
	if d.types != nil {
		for i, member := range members {
			if member == "" && d.table.Used[i] && !d.isLenient[i] && !d.table.NotNull[i] {
				return "", service.Mismatch(d.table.Columns[i].Name, "the event lacks the column, which would be NULL",
					"change the declaration if the source has dropped or renamed the column")
			}
		}
	}
	return d.Row(members, cells, object)
}

func countMembers(object string) (n int) {
	if len(object) <= len("{}") { // the key of most records
		return 0
	}
	for range value.Members(object) {
		n++
	}
	return n
}

// mergeKey adds the columns of a record's key to those of its value. It returns the key's object, which is empty for plain text.
func (d *decoder) mergeKey(members []string, r *record) (keyObject string, _ error) {
	key := r.Key
	if r.resolvedKey != nil {
		key = r.resolvedKey
	}
	t := d.table
	keyObject = "{}"
	var scratch [32]string
	var inKey []string
	if len(key) > 0 && key[0] == '{' {
		object, err := service.Object(key)
		if err == nil {
			var schema string
			keyObject, schema = cutSchema(object)
			inKey, err = d.members(scratch[:0], keyObject, schema, recordKey)
		}
		if err != nil {
			return "", fmt.Errorf("key: %w", err)
		}
		if r.resolvedKey != nil {
			keyObject = value.View(r.Key) // with the fields that the table does not declare
		}
	} else {
		member := value.View(key)
		if len(key) == 0 || key[0] != '"' || key[len(key)-1] != '"' || !json.Valid(key) {
			member = string(value.AppendQuoted(nil, member))
		}
		inKey = append(scratch[:0], make([]string, len(members))...)
		inKey[d.keyColumns[0]] = member
	}
	for _, i := range d.keyColumns {
		if members[i] == "" {
			members[i] = inKey[i]
		}
		if inKey[i] == "" || inKey[i] != members[i] && !d.equal(t.Columns[i].Type, inKey[i], members[i]) {
			return "", fmt.Errorf("the record's key %.80q does not have the value of column %s; declare the columns of the key as the PRIMARY KEY, or remove the PRIMARY KEY", key, t.Columns[i].Name)
		}
	}
	return keyObject, nil
}

func (d *decoder) equal(t value.Type, a, b string) bool {
	x, errX := value.FromJSON(t, a, d.table.Zone)
	y, errY := value.FromJSON(t, b, d.table.Zone)
	return errX == nil && errY == nil && x.Null == y.Null && (x.Null || value.Normalize(t, x) == value.Normalize(t, y))
}

// keyRow returns a row with only the columns of the primary key.
func (d *decoder) keyRow(members []string) (value.Row, error) {
	b := value.StartRow(nil, len(members))
	for i, c := range d.table.Columns {
		if !slices.Contains(d.table.Key, i) {
			continue
		}
		v, err := value.FromJSON(c.Type, members[i], d.table.Zone)
		if err != nil {
			return "", fmt.Errorf("column %s of the key: %w", c.Name, err)
		} else if v.Null {
			return "", fmt.Errorf("the deletion lacks column %s of the primary key", c.Name)
		}
		b = value.Set(b, 0, i, c.Type.Kind, v)
	}
	return value.Row(b), nil
}

// cutSchema splits the wrapper that Kafka Connect adds with schemas.enable=true. The schema is "" if there is none.
func cutSchema(object string) (payload, schema string) {
	for key, member := range value.Members(object) {
		switch key {
		case "payload":
			payload = member
		case "schema":
			schema = member
		}
	}
	switch {
	case !strings.HasPrefix(payload, "{") || schema == "":
		return object, ""
	case schema[0] != '{':
		return payload, ""
	}
	return payload, schema
}

// changedRow returns the new or deleted row of an event.
func (v *envelope) changedRow() (row string, deleted bool, err error) {
	switch op := v.op; op {
	case `"d"`:
		return cmp.Or(v.formerRow, "{}"), true, nil // without a row, the record's key identifies it
	case `"c"`, `"u"`, `"r"`:
		if v.newRow != "" {
			return v.newRow, false, nil
		}
		return "", false, fmt.Errorf("the event has op %s, but no row after the change", op)
	case "":
		return "", false, errors.New("the record has no op, so it is not a Debezium change event; use format = 'json'")
	default:
		return "", false, fmt.Errorf("op %.20s does not refer to a single row, so the table cannot apply it", op)
	}
}

// isPlaceholder reports whether a JSON value is Debezium's default for an unavailable value: as text, in Base64 or
// hexadecimal, or as an array of numbers or UUIDs.
func isPlaceholder(member string) bool {
	if len(member) < len(placeholders[0]) { // the shortest
		return false
	}
	if strings.HasPrefix(member, "[") {
		member = strings.ReplaceAll(member, " ", "")
	}
	return slices.ContainsFunc(placeholders, func(p string) bool { return strings.Contains(member, p) })
}

var placeholders = []string{
	"__debezium_unavailable_value", "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==", "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565",
	"[95,95,100,101,98,101,122,105,117,109,95,117,110,", "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
}
