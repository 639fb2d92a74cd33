package pgio

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A catalogVersion identifies the catalog rows that make the server publish the table. The stream does not report that
// the table was unpublished for a while, and the current settings do not show it either. However, a change that is
// undone leaves a row with a new OID or xmin. A value is immutable, because positions share it.
type catalogVersion struct {
	Publication string `json:"publication"` // name
	OID         string `json:"oid"`         // of the publication
	Xmin        string `json:"xmin"`        // of the publication's row, which holds the publish option
	Settings    string `json:"settings"`    // hash of that row
	// RowVersions lists the ctid of each version of that row that has not been vacuumed. It is nil in older positions,
	// and if the source stores its table.
	RowVersions []string `json:"row_versions,omitempty"`
	// Memberships identifies each reason for the publication to include the table: "all" tables, the "table" itself, or
	// its schema or partitioned parent. The table was always included if one of them has lasted.
	Memberships []string `json:"memberships"`
	File        string   `json:"file"` // the table's file node
	// Toast is the OID of the table's TOAST table. It is empty if there is none, and in older positions.
	Toast string `json:"toast,omitempty"`
	// Columns has the version of each column that a field reads. It is nil in older positions.
	Columns map[string]columnVersion `json:"columns,omitempty"`
	// PrimaryKey is the OID of the constraint. It is empty in older positions.
	PrimaryKey string `json:"primary_key,omitempty"`
	// Partitions has the direct and indirect partitions of the table, by OID.
	Partitions map[uint32]partitionVersion `json:"partitions,omitempty"`
}

// catalogVersionQuery finds memberships in pg_depend, because the catalogs of publications differ between versions. An
// indirect membership includes the versions of the rows that link the table to its parents or schema.
const catalogVersionQuery = `WITH family AS (SELECT $2::oid AS id UNION SELECT relid FROM pg_partition_ancestors($2::oid)),
	links AS (SELECT 'pg_class'::regclass::oid AS class, id, '' AS version FROM family UNION ALL
		SELECT refclassid, refobjid, xmin::text FROM pg_depend, family
		WHERE classid = 'pg_class'::regclass AND objid = id AND refclassid = 'pg_namespace'::regclass)
	SELECT p.oid, p.xmin, md5(p::text), concat_ws(' ', CASE WHEN puballtables THEN 'all' END,
		(SELECT string_agg(CASE WHEN id = $2 AND version = '' THEN 'table:' || d.objid ELSE concat_ws(':', d.objid, version,
			(SELECT sum(xmin::text::bigint) FROM pg_inherits, family WHERE inhrelid = family.id)) END, ' ' ORDER BY d.objid)
		FROM links JOIN pg_depend d ON d.refclassid = class AND d.refobjid = id AND d.refobjsubid = 0
		JOIN pg_depend m ON m.classid = d.classid AND m.objid = d.objid
		WHERE m.refclassid = 'pg_publication'::regclass AND m.refobjid = p.oid)),
		relfilenode, c.oid::regclass, relpersistence, to_regclass($3)::oid <> c.oid, ` + hasChildren + `, pubviaroot AND relispartition,
		EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND NOT indimmediate),
		(SELECT oid FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p'), nullif(reltoastrelid, 0)
	FROM pg_publication p, pg_class c WHERE pubname = $1 AND c.oid = $2`

// checkCatalog verifies that the server has published every change of the table since p.Catalog was recorded, and
// updates p.Catalog.
func (c *capture) checkCatalog(ctx context.Context, db conn, t *table, p *position) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := db.queryRow(ctx, catalogVersionQuery, c.Publication, fmt.Sprint(p.Table), c.Table)
	switch {
	case err != nil:
		return err
	case r == nil:
		return c.unpublishedError()
	case r[7] == "t":
		return changesLost("the table was recreated or replaced by another table with its name")
	case r[6] != "p":
		return changesLost("the table is unlogged; run ALTER TABLE %s SET LOGGED", r[5])
	case r[10] == "t":
		return changesLost("the primary key has become deferrable, so two rows may share a key; replace it with one that is not deferrable")
	}
	if err := c.checkChildren(r[8]); err != nil {
		return err
	}
	old := p.Catalog
	now := &catalogVersion{Publication: c.Publication, OID: r[0], Xmin: r[1], Settings: r[2], Memberships: strings.Fields(r[3]), File: r[4], Toast: r[12], PrimaryKey: r[11]}
	if !c.storesRows {
		if now.RowVersions, err = listRowVersions(ctx, db, old, now); err != nil {
			return err
		}
	}
	if c.storesRows && old != nil && (old.Publication != now.Publication || old.OID != now.OID) {
		return streamLost("publication %s is not the one that the checkpoint was read through", c.Publication)
	}
	if t.isPartitioned && len(now.Memberships) == 0 {
		return c.unpublishedError()
	}
	if mayUseRoot := r[9] == "t"; mayUseRoot || old == nil || old.Xmin != now.Xmin || !slices.Equal(old.Memberships, now.Memberships) {
		if err := c.checkPublication(ctx, db, t); err != nil {
			return err
		}
	}
	if now.Columns, err = c.checkColumns(ctx, db, r[5], p); err != nil {
		return err
	}
	now.Partitions, err = c.checkPartitions(ctx, db, t, *p)
	if err := c.scheduleReread(ctx, db, p, err); err != nil {
		return err
	}
	if old == nil || old.Publication != now.Publication && old.OID != now.OID { // Options.Publication has changed
		p.Catalog = now
		return nil
	}
	if err := c.scheduleReread(ctx, db, p, c.checkContinuity(ctx, db, r[5], *p, now)); err != nil {
		return err
	}
	p.Catalog = now
	return nil
}

// checkContinuity returns a doubt if the table may have been unpublished between p.Catalog and now. Some evidence also
// has harmless causes. A source that stores its table can afford to doubt it, but the others look for a proof.
func (c *capture) checkContinuity(ctx context.Context, db conn, name string, p position, now *catalogVersion) error {
	old := p.Catalog
	lasting := slices.DeleteFunc(slices.Clone(now.Memberships), func(m string) bool { return !slices.Contains(old.Memberships, m) })
	switch {
	case old.OID != now.OID || len(lasting) == 0:
		return changesLost("the table was removed from publication %s and added again, or its column list or row filter was changed, so changes may be lost", c.Publication)
	case old.Xmin != now.Xmin && c.storesRows:
		return changesLost("the options of publication %s were set again, so changes may be lost", c.Publication)
	case old.Xmin != now.Xmin && !now.isNextVersionOf(old):
		event := fmt.Sprintf("publication %s was altered several times, so changes may be lost if its options were set again", c.Publication)
		if err := c.requireAcceptance(eventID(now.OID, now.Xmin), event, "its publish option was never restricted"); err != nil {
			return err
		}
	case c.storesRows && old.PrimaryKey != "" && old.PrimaryKey != now.PrimaryKey:
		return changesLost("the primary key was replaced")
	}

	// PostgreSQL does not let a table become unlogged while a publication names it. A snapshot restarts after a rewrite.
	if !p.Streaming || old.File == now.File || slices.ContainsFunc(lasting, func(m string) bool { return strings.HasPrefix(m, "table:") }) {
		return nil
	}
	if c.storesRows {
		return changesLost("the table was rewritten or truncated, which can hide an unlogged period because publication %s does not name the table", c.Publication)
	}
	if old.Toast != "" && now.Toast != "" {
		return c.checkToastTables(old.Toast, now.Toast)
	}
	return checkRewrite(ctx, db, name, p.Table)
}

// listRowVersions returns now.RowVersions. The function currtid2 follows any version of a row to the latest one. The slot
// keeps vacuum from removing the versions that the stream has yet to pass.
func listRowVersions(ctx context.Context, db conn, old, now *catalogVersion) ([]string, error) {
	const maxRowsPerPage = 291
	rows, err := db.queryRows(ctx, `SELECT version FROM pg_publication p,
			generate_series(0, pg_relation_size('pg_publication') / current_setting('block_size')::int - 1) page, generate_series(1, $3::int) item,
			CAST(format('(%s,%s)', page, item) AS tid) version
		WHERE p.oid = $1 AND p.xmin = $2::xid AND currtid2('pg_catalog.pg_publication', version) = p.ctid`, now.OID, now.Xmin, fmt.Sprint(maxRowsPerPage))
	if rows == nil && old != nil && old.Xmin == now.Xmin { // the row has just been updated, which the next check counts
		return old.RowVersions, err
	}
	return slices.Concat(rows...), err
}

// isNextVersionOf reports whether the publication's row was updated only once since old, as by a new owner. Both versions
// publish all changes, so none was lost.
func (v *catalogVersion) isNextVersionOf(old *catalogVersion) bool {
	if old.RowVersions == nil {
		return len(v.RowVersions) == 2
	}
	added := slices.DeleteFunc(slices.Clone(v.RowVersions), func(ctid string) bool { return slices.Contains(old.RowVersions, ctid) })
	return len(added) == 1 && len(v.RowVersions) > 1
}

// checkToastTables compares the OIDs of TOAST tables before and after a rewrite. TRUNCATE, VACUUM FULL and CLUSTER keep
// them. ALTER TABLE replaces them, both for SET UNLOGGED and for a column.
func (c *capture) checkToastTables(old, now string) error {
	if old == now {
		return nil
	}
	event := "ALTER TABLE has rewritten the table or a partition, as SET UNLOGGED and SET LOGGED do, and changes of an unlogged table are not replicated"
	return c.requireAcceptance(eventID(now), event, "it was never unlogged")
}

// checkRewrite fails if a table without a TOAST table got its new file from SET LOGGED.
// ALTER TABLE inserts all rows again, and updates
// pg_class in the same command. In contrast, VACUUM FULL keeps the xmin of each row, rows that follow a TRUNCATE
// are newer than the pg_class row, and a rewrite for a column also updates pg_attribute.
func checkRewrite(ctx context.Context, db conn, name string, oid uint32) error {
	r, err := db.queryRow(ctx, `SELECT 1 FROM (SELECT xmin, cmin FROM ONLY `+name+` WHERE xmax = '0' LIMIT 10000) r, pg_class c
		WHERE c.oid IN (SELECT $1::oid UNION SELECT indexrelid FROM pg_index WHERE indrelid = $1 AND indisprimary) AND r.xmin = c.xmin
		AND NOT EXISTS (SELECT FROM pg_attribute a WHERE attrelid = $1 AND a.xmin = c.xmin)
		GROUP BY c.xmin::text HAVING min(r.cmin::text::bigint) <= min(c.cmin::text::bigint)`, fmt.Sprint(oid))
	if r != nil {
		return changesLost("the table was rewritten as by SET UNLOGGED and SET LOGGED, and changes of an unlogged table are not replicated")
	}
	return err
}
