package pgio

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pglogrepl"
)

// A partitioned table is read as one table. Its snapshot queries the root, and its stream has the changes of each
// partition under that partition's OID; see streampartitions.go. With publish_via_partition_root, the server would omit
// the truncation of a partition.
//
// No message reports the rows that ATTACH, DETACH and DROP add or remove. This file finds them in the catalog.

// A partitionVersion identifies the catalog rows that make a relation part of the table. It is stored in positions.
type partitionVersion struct {
	// Link is the xmin of the pg_inherits row, which shows a partition that was detached and attached again.
	Link string `json:"link"`
	// File is the file node. It is empty if the partition is partitioned itself.
	File string `json:"file,omitempty"`
	// Toast is as in [catalogVersion].
	Toast string `json:"toast,omitempty"`
	// EmptyAt is set if the partition needed no reread because it was empty at this LSN. An earlier change may concern
	// a row that was never emitted.
	EmptyAt pglogrepl.LSN `json:"empty_at,omitempty"`
}

// A partition is the catalog's description of a direct or indirect partition.
type partition struct {
	partitionVersion
	oid, parent uint32
	name        string // quoted
	// wasCreatedInPlace is set if the partition is known to come from CREATE TABLE PARTITION OF.
	wasCreatedInPlace bool
	isReadable        bool // the role needs SELECT only on the root
}

// partitionTree lists the partitions of the table $1. Unlike pg_partition_tree, it waits for no lock. Like a query of
// the table, it omits a partition during DETACH CONCURRENTLY, which PostgreSQL 13 lacks.
const partitionTree = `WITH RECURSIVE tree(id, parent, link, depth) AS (SELECT $1::oid, 0::oid, '', 0
	UNION ALL SELECT inhrelid, inhparent, i.xmin::text, depth + 1 FROM pg_inherits i JOIN tree ON inhparent = id
	WHERE to_jsonb(i)->>'inhdetachpending' IS DISTINCT FROM 'true') `

// tableFile is an SQL expression that changes when the table $1, whose pg_class row is c, is rewritten or truncated. A
// new partition does not change it, because a relation's first file node is its OID.
const tableFile = `CASE WHEN c.relkind <> 'p' THEN c.relfilenode::text ELSE (` + partitionTree + `
	SELECT md5(coalesce(string_agg(relfilenode::text, ' ' ORDER BY id), '')) FROM tree JOIN pg_class ON oid = id WHERE relfilenode NOT IN (0, id)) END`

// partitionsQuery lists parents before their partitions. ATTACH updates the pg_attribute row of every user column, so
// a row from the command that created the system columns shows that the partition was never a table of its own. With
// EXISTS in place of the count, the server may join all of pg_attribute with itself.
const partitionsQuery = partitionTree + `SELECT id, parent, id::regclass, link, nullif(relfilenode, 0),
		(SELECT count(*) > 0 FROM pg_attribute a, pg_attribute s WHERE a.attrelid = id AND a.attnum > 0 AND s.attrelid = id AND s.attnum = -1
			AND a.xmin = s.xmin AND a.cmin = s.cmin AND a.xmax = '0' AND s.xmax = '0'),
		has_table_privilege(id, 'SELECT'),
		CASE WHEN relkind = 'p' THEN '' WHEN relpersistence <> 'p' THEN 'unlogged' WHEN NOT (` + identityHasKey + `) THEN 'identity'
			WHEN EXISTS (SELECT FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid WHERE prrelid = id AND pubname = $2
				AND coalesce(to_jsonb(r)->>'prqual', to_jsonb(r)->>'prattrs') IS NOT NULL) THEN 'filtered' END,
		nullif(reltoastrelid, 0)
	FROM tree JOIN pg_class c ON c.oid = id WHERE depth > 0 ORDER BY depth, c.oid`

func parseOID(s string) uint32 {
	oid, _ := strconv.ParseUint(s, 10, 32) // the server has printed it
	return uint32(oid)
}

// listPartitions returns the partitions of t, or an error if one of them cannot be captured. A table with a primary key
// has no foreign partition.
func (c *capture) listPartitions(ctx context.Context, db conn, t *table) (partitions []partition, _ error) {
	if !t.isPartitioned {
		return nil, nil
	}
	rows, err := db.queryRows(ctx, partitionsQuery, fmt.Sprint(t.oid), c.Publication)
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		name := r[2]
		switch r[7] {
		case "unlogged":
			return nil, fmt.Errorf("changes of the unlogged partition %s are not replicated; run ALTER TABLE %[1]s SET LOGGED", name)
		case "identity":
			return nil, fmt.Errorf("the replica identity of partition %s is not the primary key; run ALTER TABLE %[1]s REPLICA IDENTITY DEFAULT", name)
		case "filtered":
			return nil, fmt.Errorf("publication %s has a row filter or column list for partition %s, so changes may be lost; set Options.Publication to a new name", c.Publication, name)
		}
		partitions = append(partitions, partition{
			partitionVersion: partitionVersion{Link: r[3], File: r[4], Toast: r[8]},
			oid:              parseOID(r[0]), parent: parseOID(r[1]), name: name,
			wasCreatedInPlace: r[5] == "t", isReadable: r[6] == "t",
		})
	}
	return partitions, nil
}

// checkPartitions returns the current versions of the partitions. It also returns a doubt if rows may have entered or
// left the table without a message since p.Catalog was recorded.
func (c *capture) checkPartitions(ctx context.Context, db conn, t *table, p position) (map[uint32]partitionVersion, error) {
	partitions, err := c.listPartitions(ctx, db, t)
	if err != nil || !t.isPartitioned {
		return nil, err
	}
	now := map[uint32]partitionVersion{}
	for _, part := range partitions {
		now[part.oid] = part.partitionVersion
	}
	if p.Catalog == nil {
		return now, nil
	}
	for oid, old := range p.Catalog.Partitions {
		if now[oid].Link != old.Link {
			return now, changesLost("a partition was detached or dropped")
		}
	}

	wasAttached := map[uint32]bool{}
	var oldToasts, newToasts string // one migration can rewrite all partitions, and must have one ID
	for _, part := range partitions {
		old, isKnown := p.Catalog.Partitions[part.oid]
		if !isKnown {
			old.File = fmt.Sprint(part.oid)
			wasAttached[part.oid] = !part.wasCreatedInPlace || wasAttached[part.parent]
		}
		part.EmptyAt = old.EmptyAt
		switch {
		case part.File == "": // its own partitions follow
		case wasAttached[part.oid]:
			part.EmptyAt, err = checkEmpty(ctx, db, part)
		case part.File == old.File || !p.Streaming: // readSnapshot compares the files of an unfinished snapshot

		// A new file is treated as in checkContinuity, for a table that the publication does not name.
		case c.storesRows:
			err = changesLost("partition %s was truncated or rewritten", part.name)
		case old.Toast != "" && part.Toast != "":
			oldToasts += old.Toast + " "
			newToasts += part.Toast + " "
		case part.isReadable:
			err = checkRewrite(ctx, db, part.name, part.oid)
		}
		if err != nil {
			return now, err
		}
		now[part.oid] = part.partitionVersion
	}
	return now, c.checkToastTables(oldToasts, newToasts)
}

// checkEmpty returns an LSN at which an attached partition was empty, or a doubt.
func checkEmpty(ctx context.Context, db conn, part partition) (pglogrepl.LSN, error) {
	r, err := db.queryRow(ctx, `SELECT pg_current_wal_insert_lsn() WHERE pg_relation_size($1::oid) = 0`, fmt.Sprint(part.oid))
	if err != nil {
		return 0, err
	}
	if r == nil {
		return 0, attachedError(part.name)
	}
	return parseLSN(r[0]), nil
}

func attachedError(name string) error {
	return changesLost("partition %s was attached, and may have had rows", name)
}

// checkSnapshotPartitions must be called while the snapshot holds its locks. They do not block ATTACH, so the snapshot
// may have rows of a partition that is detached again as soon as they are released.
func (c *capture) checkSnapshotPartitions(ctx context.Context, t *table, p position) error {
	if !t.isPartitioned {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	db, err := c.connect(ctx, false) // the snapshot's connections see the former catalog
	if err != nil {
		return err
	}
	defer db.close()
	_, err = c.checkPartitions(ctx, db, t, p)
	return err
}

// checkPartitionedPublication is checkPublication for a partitioned table, which pg_publication_tables does not list.
func (c *capture) checkPartitionedPublication(ctx context.Context, db conn) error {
	r, err := db.queryRow(ctx, `SELECT pubviaroot FROM pg_publication WHERE pubname = $1 AND pubinsert AND pubupdate AND pubdelete AND pubtruncate`, c.Publication)
	switch {
	case err != nil:
		return err
	case r == nil:
		return c.unpublishedError()
	case r[0] == "t":
		return c.viaRootError()
	}
	return nil
}

func (c *capture) viaRootError() error {
	return changesLost("publication %s uses publish_via_partition_root, which omits the truncation of a partition; set Options.Publication to a new name", c.Publication)
}
