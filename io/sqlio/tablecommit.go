package sqlio

import (
	"context"
	"database/sql"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
)

// A tableCommit is the share of one sink in a commit. It lasts across the commit's attempts.
type tableCommit struct {
	*database
	chunks      []chunk // not known to be committed
	laterChunks []chunk // left for later transactions; see runInParts
	quarantine  rejection.Quarantine
	// isRepeated is set if a chunk was already committed. Another Commit may look up its token again, so old tokens must stay.
	isRepeated bool

	// table is nil for a user's own function. Between transactions, it only reads the fields and keys of rows.
	table *upsertPlan
	// referrers has the foreign keys to this table from the tables of the commit, including itself.
	referrers []referrer
	// isLinked is set if the commit has other tables.
	isLinked bool
	// net is nil unless the elements are changes.
	net *netDifference
	// stuckKeys has the keys whose net changes have failed in every order.
	stuckKeys map[string]bool
}

// A rowChange is a write or a deletion of one row, or an element for a user's own function.
type rowChange struct {
	tableRow
	id    rowID
	index int // see eventIndex
	role  role
	// isOldHalf is set for the deletion that is part of an update of the key.
	isOldHalf bool
	// isHeld is set if the row is in quarantine.
	isHeld bool
}

func (c *rowChange) deletes() bool { return c.role&deletions != 0 }

func (c *rowChange) quarantineID() string {
	if c.isOldHalf {
		return c.id.String() + "-old"
	}
	return c.id.String()
}

// deletesLate reports whether deletions must wait until the rows that refer to them have their new references. Otherwise
// they come first, which releases unique values before other rows take them.
func (t *tableCommit) deletesLate() bool { return len(t.referrers) > 0 }

// prepare omits the committed chunks, and nets the others. It precedes the transaction, which would meanwhile be idle.
func (t *tableCommit) prepare(ctx context.Context, tempDir string) error {
	var uncommitted []chunk
	for _, c := range t.chunks {
		known, err := isCommitted(ctx, t.db, c.token())
		if err == nil && !known && c.batch.formerType != nil {
			err = t.quarantineChunk(c)
		}
		if err != nil {
			return err
		}
		if !known && c.batch.formerType == nil {
			uncommitted = append(uncommitted, c)
		}
	}
	if len(uncommitted) < len(t.chunks) {
		t.chunks = uncommitted
		t.isRepeated = true
		t.net = nil
	}
	if !t.isChangelog || t.net != nil {
		return nil
	}

	var err error
	if t.table, err = t.upserter.keyReader(); err != nil {
		return t.upserter.wrap(err)
	}
	if t.table.dialect, err = t.upserter.loadDialect(ctx, t.db); err != nil {
		return err
	}
	t.net, err = t.computeNet(ctx, tempDir)
	return err
}

func (t *tableCommit) roleAt(position int, s side) role {
	switch {
	case t.net != nil:
		return t.net.roles[eventIndex(position, s)]
	case s == newSide && t.hasBoundedResult:
		return netWrite | newKey
	case s == newSide:
		return netWrite
	}
	return 0
}

// eachGroup visits the changes with the given roles in order, up to MaxRows of one batch at a time.
func (t *tableCommit) eachGroup(roles role, visit func([]rowChange) error) error {
	maxRows := t.rowsPerCall()
	mayBeHeld := !t.quarantine.IsEmpty()
	var group []rowChange
	isSelected := func(position int) bool { return (t.roleAt(position, oldSide)|t.roleAt(position, newSide))&roles != 0 }
	err := t.eachElement(t.chunks, isSelected, func(position int, id rowID, element any) error {
		if len(group) >= maxRows || len(group) > 0 && group[0].id.batch != id.batch {
			if err := visit(group); err != nil {
				return err
			}
			group = group[:0]
		}
		for s := range sides {
			c := rowChange{id: id, index: eventIndex(position, s), role: t.roleAt(position, s)}
			if c.role&roles == 0 {
				continue
			}
			c.tableRow = t.rowOf(element, s)
			c.isOldHalf = s == oldSide && t.rowOf(element, newSide).row != nil
			c.isHeld = mayBeHeld && t.quarantine.Holds(c.quarantineID())
			if !c.isHeld || t.mustAdopt(&c) {
				group = append(group, c)
			}
		}
		return nil
	})
	if err != nil || len(group) == 0 {
		return err
	}
	return visit(group)
}

// mustAdopt reports whether a quarantined change still makes its element the owner of the stale row; see [keyOwners.adopt].
func (t *tableCommit) mustAdopt(c *rowChange) bool {
	return t.tracksOwners() && c.role&netWrite != 0 && t.net.gains[c.index] <= 0
}

// send executes the statements for changes. The guard may be nil.
func (t *tableCommit) send(ctx context.Context, tx *sql.Tx, changes []rowChange, guard deletionGuard) error {
	if t.upserter == nil {
		return t.elements.apply(ctx, tx, changes)
	}
	return t.upserter.applyWith(ctx, t.table, tx, func(b *upsertBatch) error {
		b.guard = guard
		b.values = make([]any, 0, len(changes)*len(b.fields))
		if !t.upserter.inserts {
			b.bufferedKeys = make(map[string]bool, len(changes))
		}
		for i := range changes {
			if err := t.add(ctx, b, &changes[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

func (t *tableCommit) add(ctx context.Context, b *upsertBatch, c *rowChange) error {
	if check := t.upserter.checkRow; check != nil && !c.isHeld && !c.deletes() {
		if err := check(ctx, c.value); err != nil {
			return err
		}
	}
	owners := &t.upserter.owners
	affectsOwner := t.tracksOwners() && c.role != stepWrite
	switch {
	case c.isHeld:
		return owners.adopt(ctx, b, c.tableRow)
	case affectsOwner && c.deletes():
		return owners.release(ctx, b, c.tableRow, c.role == departure)
	case affectsOwner:
		return owners.write(ctx, b, c.tableRow, int(t.net.gains[c.index]))
	case c.deletes():
		return b.delete(ctx, c.row)
	}
	return b.upsert(ctx, c.row)
}
