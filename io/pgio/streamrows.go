package pgio

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

// A tuple is a row of a replication message.
type tuple struct {
	values  [][]byte
	omitted []bool
	key     []byte
}

// buildRelationDecoder prepares the decoder for the table's columns in the latest relation message. It is not called
// until a change may have to be emitted, because older changes, which the snapshot already reflects, may lack a column
// that was added since.
func (s *stream) buildRelationDecoder(ctx context.Context) (err error) {
	var names []string
	var oids []uint32
	types := pgtype.NewMap()
	for _, c := range s.relation.Columns {
		oid := c.DataType
		if base, ok := types.TypeForName(s.baseTypes[oid]); ok { // as in the result of a snapshot query
			oid = base.OID
		}
		names, oids = append(names, c.Name), append(oids, oid)
	}
	if s.relation.decoder, err = newDecoder(s.newRow, s.fields, s.table, names, oids); err != nil {
		return err
	}
	s.relation.decoder.parser = s.newRowParser(s.relation.decoder)
	if len(s.relation.decoder.fieldsWithoutColumn) > 0 {
		if err := s.checkPublication(ctx, s.db, s.table); err != nil { // the column may exist, but not be published
			return err
		}
		if err := s.checkMissingColumns(ctx, names); err != nil {
			return err
		}
		ctxlog.FromContext(ctx).Info("some optional fields are nil, because the table has no column for them", "table", s.Table, "fields", s.relation.decoder.fieldsWithoutColumn)
	}
	for _, i := range s.relation.decoder.keyColumnIndexes {
		if s.relation.Columns[i].Flags&1 == 0 {
			return changesLost("the primary key or the replica identity has changed")
		}
	}
	return nil
}

// checkMissingColumns is called if the columns of a change, which have the given names, leave an optional field nil. That
// is correct only if the table had no such column.
func (s *stream) checkMissingColumns(ctx context.Context, names []string) error {
	if s.storesRows {
		if s.pos.RereadAt == 0 && s.pos.hasColumnMissingFrom(names) {
			return changesLost("a change lacks a column that the table has now, because the column was renamed or added")
		}
		return nil
	}

	// A rename must be found before its first change is emitted.
	if err := s.checkCatalog(ctx, s.db, s.table, &s.pos); err != nil || !s.pos.hasColumnMissingFrom(names) {
		return err
	}

	// The change predates the field's column, unless it has that column under a name that is gone.
	current, err := s.db.queryRows(ctx, `SELECT attname FROM pg_attribute WHERE attrelid = $1`, fmt.Sprint(s.pos.Table))
	if err != nil {
		return err
	}
	gone := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(current, func(r []string) bool { return r[0] == name })
	})
	if len(gone) == 0 {
		return nil
	}
	fields := s.relation.decoder.fieldsWithoutColumn
	event := fmt.Sprintf("a change has the former columns %v and none for the fields %v, as after a rename", gone, fields)
	return s.requireAcceptance(eventID(s.pos.Table, gone, fields), event, "those fields may be nil in such changes")
}

// handleRowMessage handles an insert, update or delete. The old row is nil for an insert. For an update, it is present
// only if the key changed or the table has REPLICA IDENTITY FULL.
func (s *stream) handleRowMessage(ctx context.Context, op Op, relation uint32, before, after *pglogrepl.TupleData, full bool) error {
	if isOwn, err := s.ownsRowChange(ctx, relation); err != nil || !isOwn {
		return err
	}
	s.relation = s.relations[relation]
	if replayed, err := s.recordCommit(); replayed || s.inAllSnapshotRanges() {
		return err
	}
	if s.relation.decoder == nil {
		if err := s.buildRelationDecoder(ctx); err != nil {
			return err
		}
	}
	old, now := &s.before, &s.after
	if before != nil {
		s.loadTuple(old, before, nil, !full)
	}
	if after != nil {
		s.loadTuple(now, after, before, false)
	}
	switch {
	case op == Delete:
		return s.addRowChange(ctx, Delete, old, nil)
	case before != nil && !bytes.Equal(old.key, now.key):
		if err := s.addRowChange(ctx, Delete, old, nil); err != nil {
			return err
		}
		return s.addRowChange(ctx, Insert, now, nil)
	case full:
		return s.addRowChange(ctx, op, now, old)
	}
	return s.addRowChange(ctx, op, now, nil)
}

// ownsRowChange reports whether a row change of a relation is one of the table.
func (s *stream) ownsRowChange(ctx context.Context, oid uint32) (bool, error) {
	announced := s.announced
	s.announced = false
	if s.table.isPartitioned {
		return s.isPartition(ctx, oid)
	}

	// The server describes a relation just before its first change, also if it then publishes the change as another's.
	if announced && oid != s.pos.Table && !s.inAllSnapshotRanges() {
		return false, changesLost("publication %s published changes of the table as those of its partitioned parent; set Options.Publication to a new name", s.Publication)
	}
	return oid == s.pos.Table, nil
}

// identityOwner returns the table or partition whose replica identity applies to the current change.
func (s *stream) identityOwner() string {
	if s.table.isPartitioned {
		return quoteIdentifier(s.relation.Namespace) + "." + quoteIdentifier(s.relation.RelationName)
	}
	return s.table.name
}

// loadTuple fills t from data. Unchanged TOAST values come from the old row if it has them.
func (s *stream) loadTuple(t *tuple, data, old *pglogrepl.TupleData, keyOnly bool) {
	t.values, t.omitted = t.values[:0], t.omitted[:0]
	for i, c := range data.Columns {
		if c.DataType == pglogrepl.TupleDataTypeToast && old != nil && old.Columns[i].DataType == pglogrepl.TupleDataTypeText {
			c = old.Columns[i]
		}
		t.values = append(t.values, c.Data)
		t.omitted = append(t.omitted, c.DataType == pglogrepl.TupleDataTypeToast || keyOnly && c.DataType == pglogrepl.TupleDataTypeNull)
	}
	t.key = s.relation.decoder.appendKey(t.key[:0], t.values)
}

func (s *stream) addRowChange(ctx context.Context, op Op, row, before *tuple) error {
	if !s.countChangeAndCheckUnread() {
		return nil
	}
	reflected, err := s.inSnapshot(ctx, row.key)
	if reflected || err != nil {
		return err
	}
	c := Change[any]{Op: op, KeyHash: hashKey(row.key)}
	if op == Delete {
		c.Row, c.Missing, err = s.relation.decoder.decode(row.values, row.omitted)
	} else {
		c.Row, c.Missing, err = s.relation.decoder.decodeNewRow(row.values, row.omitted)
	}
	if err != nil {
		return s.decodingError(err)
	}
	if len(c.Missing) > 0 && op == Insert && s.storesRows && s.pos.RereadAt == 0 {
		return changesLost("a row's primary key changed, and PostgreSQL omitted the large values of %v; to avoid such rereads, run ALTER TABLE %s REPLICA IDENTITY FULL (%s)", c.Missing, s.identityOwner(), fullIdentityCaveat)
	}
	if len(c.Missing) > 0 && op != Delete && !s.PartialUpdates {
		return fmt.Errorf("PostgreSQL omitted the unchanged large values of %v from an update; set Options.PartialUpdates and check Change.Missing, or run ALTER TABLE %s REPLICA IDENTITY FULL (%s) and %s", c.Missing, s.identityOwner(), fullIdentityCaveat, resnapshotAdvice)
	}
	var oldRow any
	if before != nil {
		oldRow, _, err = s.relation.decoder.decode(before.values, nil)
		if err != nil {
			return s.decodingError(err)
		}
	}
	s.addChange(c, oldRow)
	return nil
}

// decodingError starts a scheduled reread early, because the migration may have corrected the value. It never causes
// a reread, which would hide a field of the wrong type.
func (s *stream) decodingError(err error) error {
	if s.pos.RereadAt != 0 {
		return changesLost("a change before the scheduled reread is unreadable: %v", err)
	}
	if s.storesRows {
		return fmt.Errorf("%w; to skip this version instead, correct the row, %s", err, rereadAdvice)
	}
	return err
}
