package sqlio

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"reflect"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/transforms"
)

// This file describes the key of a sink to [transforms.Write], which fails if rows share it.

// keyReader returns a plan that only reads the keys and fields of rows, without a database.
func (u *upserter) keyReader() (*upsertPlan, error) {
	fields, err := u.row.fields()
	if err != nil {
		return nil, err
	}
	plan := &upsertPlan{relation: &relation{fields: fields}}
	for _, column := range u.keyColumns {
		i := indexOfColumn(fields, column)
		if i < 0 {
			return nil, fmt.Errorf("%v has no field for the key column %q; add one, or map the rows to a struct with a field per column", u.row.Type, column)
		}
		plan.keyFieldIndexes = append(plan.keyFieldIndexes, i)
	}
	return plan, nil
}

// RowKeys implements [mirror.KeyedSink].
func (d *database) RowKeys() *mirror.RowKeys {
	u := d.upserter
	if u == nil || len(u.keyColumns) == 0 {
		return nil
	}
	reader, err := u.keyReader()
	if err != nil { // the commit reports it
		return nil
	}

	// The prefix identifies the key columns, so that rows stored under other columns are never restored.
	columns := fnv.New32a()
	for _, column := range u.keyColumns {
		fmt.Fprintln(columns, column)
	}
	prefix := columns.Sum(nil)

	appendKey := func(dst []byte, row any) ([]byte, error) {
		key, err := reader.keyOf(d.tableRowOf(row))
		dst = append(append(dst, prefix...), key...)
		switch {
		case err == nil:
			return dst, nil
		case d.isMirror:
			return dst, fmt.Errorf("sqlio.Mirror: %s: %w", u.table, err)
		}

		// The commit rejects the row, which may then be quarantined.
		return binary.AppendUvarint(append(dst, 0), identify(row)), nil
	}
	return &mirror.RowKeys{
		Destination: mirror.Describe("table "+u.table, u.keyColumns),
		Append:      appendKey, IsKVKey: d.isKVKey, AreDistinct: d.hasDistinctRows,
		RequireDistinct: func() { d.hasBoundedResult = true },
	}
}

// FormatRow implements [mirror.RowFormatter], for a sink with RowKeys.
func (d *database) FormatRow(row any) string {
	reader, _ := d.upserter.keyReader() // RowKeys has checked it
	return string(reader.jsonOf(d.tableRowOf(row), everyField))
}

// tableRowOf converts a pointer to a row of the pipeline into a pointer to a row of the table.
func (d *database) tableRowOf(row any) any {
	switch {
	case d.isMirror:
		return row
	case !d.isChangelog:
		return d.rowOf(row, newSide).row
	}
	change := reflect.New(d.elements.typ)
	change.Elem().Field(0).SetUint(uint64(transforms.Insert))
	change.Elem().Field(2).Set(reflect.ValueOf(row).Elem())
	return d.rowOf(change.Interface(), newSide).row
}

// MirrorKey returns the function by which upgrades identify the rows of a [Mirror], or nil if they use the keys of
// model.KV rows.
func (d *database) MirrorKey() func(dst []byte, row any) ([]byte, error) {
	if !d.isMirror || d.isKVKey {
		return nil
	}
	return d.RowKeys().Append
}
