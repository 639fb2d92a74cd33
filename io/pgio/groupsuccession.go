package pgio

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/model/source"
)

// This file lets the members of a group take over from the sources that an upgrade has dropped.

// Succeed implements sourcegroup.Successor.
func (m *memberSource) Succeed(ctx context.Context, replaced, dropped []source.Split) error {
	m.dropped = readPositions(dropped)
	former := readPositions(replaced)
	if former == nil {
		m.predecessor = nil
		return nil
	}
	if m.predecessor != nil { // an earlier attempt has checked it, and the server may now be restarting
		return nil
	}

	db, err := m.connect(ctx, false)
	if err != nil {
		return m.wrapError(err)
	}
	defer db.close()
	if err := m.checkLocation(ctx, db, former[0].position); err != nil {
		return m.wrapError(m.failOnDoubt(err))
	}
	m.predecessor = &former[0]
	return nil
}

// readPositions returns the positions of the tables that have been read. It omits the splits of other connectors.
func readPositions(splits []source.Split) (all []memberPosition) {
	for _, split := range splits {
		if p, err := parseMemberPosition(split); err == nil && p.Cluster != "" {
			all = append(all, p)
		}
	}
	return all
}

// formerSharedSlot returns the slot that the tables or their predecessors have shared, or "".
func (s *groupStream) formerSharedSlot() string {
	if t := s.firstOnSharedSlot(); t != nil {
		return t.state.position.SharedSlot
	}
	for _, t := range s.tables {
		if t.predecessor != nil && t.predecessor.SharedSlot != "" {
			return t.predecessor.SharedSlot
		}
	}
	return ""
}

// warnOfFormerSlots names the slots of predecessors that the group no longer reads.
func (s *groupStream) warnOfFormerSlots(ctx context.Context, shared string) {
	for _, t := range s.tables {
		if t.predecessor == nil {
			continue
		}
		if former := cmp.Or(t.predecessor.SharedSlot, t.Slot); former != shared && !s.isTakenOutside(former) {
			t.warnOfMove(ctx, former, shared)
		}
	}
}

// unpublishRemovedTables removes the tables that the job no longer reads from its publication. A publication that the
// user has named may have other subscribers. A failure does not affect results, so it causes only a warning.
func (s *groupStream) unpublishRemovedTables(ctx context.Context, src *sharedSource) {
	first := s.tables[0]
	if first.namesPublication {
		return
	}
	for _, p := range first.dropped {
		isReplaced := slices.ContainsFunc(s.tables, func(t *groupTable) bool { return t.predecessor != nil && t.predecessor.Table == p.Table })
		if p.SharedSlot != src.Slot || isReplaced {
			continue
		}
		if err := src.unpublish(ctx, p.position); err != nil {
			warnStillPublished(ctx, src.Publication, err)
		}
	}
}

// unpublish removes the table of a position from the publication, unless the source reads it under another name.
func (s *sharedSource) unpublish(ctx context.Context, p position) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	db, err := s.connect(ctx, false)
	if err != nil {
		return err
	}
	defer db.close()
	for _, c := range s.tables {
		if t, err := c.describeTable(ctx, db); err != nil || t.oid == p.Table {
			return err
		}
	}

	return dropFromPublication(ctx, db, p, s.Publication, s.Slot)
}

// ReleaseDropped implements sourcegroup.Successor for the removed tables that had slots of their own.
func (m *memberSource) ReleaseDropped(ctx context.Context) {
	if m.index > 0 {
		return
	}
	for _, p := range m.dropped {
		isInUse := slices.ContainsFunc(m.group.members, func(o *memberSource) bool { return o.Slot == p.OwnSlot || o.Publication == p.OwnSlot })
		if p.SharedSlot != "" || p.OwnSlot == "" || isInUse {
			continue
		}

		// Dropping a slot cannot be undone, so it is left to the user.
		ctxlog.FromContext(ctx).Warn("the slot of a table that the job no longer reads retains WAL", "slot", p.OwnSlot, "location", p.Location,
			"to do", fmt.Sprintf("run SELECT pg_drop_replication_slot('%s')", p.OwnSlot))
		if err := m.unpublishFromOwnSlot(ctx, p.position); err != nil {
			warnStillPublished(ctx, p.OwnSlot, err)
		}
	}
}

// unpublishFromOwnSlot removes the table of a position from the publication that has the name of its slot.
func (m *memberSource) unpublishFromOwnSlot(ctx context.Context, p position) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	db, err := m.connect(ctx, false)
	if err != nil {
		return err
	}
	defer db.close()
	return dropFromPublication(ctx, db, p, p.OwnSlot, p.OwnSlot)
}

func warnStillPublished(ctx context.Context, publication string, err error) {
	ctxlog.FromContext(ctx).Warn("a table that the job no longer reads is still published", "publication", publication, "error", err,
		"to do", "have the publication's owner run ALTER PUBLICATION with DROP TABLE")
}

func dropFromPublication(ctx context.Context, db conn, p position, publication, slot string) error {
	// The server and the slot show that this is the database of the position.
	name, err := db.queryRow(ctx, `SELECT prrelid::regclass FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
		WHERE pubname = $1 AND prrelid = $2 AND (pg_control_system()).system_identifier = $3
		AND EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $4 AND database = current_database())`,
		publication, fmt.Sprint(p.Table), p.Cluster, slot)
	if err != nil || name == nil {
		return err
	}
	drop := "ALTER PUBLICATION " + quoteIdentifier(publication) + " DROP TABLE ONLY " + name[0]
	if err := db.exec(ctx, drop); err != nil {
		return fmt.Errorf("%s: %w", drop, err)
	}
	return nil
}
