package pgio

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/model/source"
)

// A columnVersion identifies the catalog rows with which DDL can change a column's values. The stream reports no such
// change.
type columnVersion struct {
	Number string   `json:"number"`           // attnum
	Xmin   string   `json:"xmin"`             // of the pg_attribute row
	File   string   `json:"file"`             // see tableFile
	Labels []string `json:"labels,omitempty"` // a hash of each enum value, also within other types
	// Parts has the xmin of each enum value, which shows a renaming that was undone, and the attribute numbers of each
	// composite type. Older positions lack it and Horizon.
	Parts []string `json:"parts,omitempty"`
	// Horizon is a transaction ID. All earlier transactions had ended when this version was read.
	Horizon string `json:"horizon,omitempty"`
	Type    string `json:"type,omitempty"` // without its modifiers
	// Fields names the fields that read the column, if the source stores its table. Older positions lack it.
	Fields []string `json:"fields,omitempty"`
	// Trimmed is set for a char(n) that is read as text without its padding. Earlier releases have stored the padding.
	Trimmed bool `json:"trimmed,omitempty"`
}

// hasNewField reports whether the stored rows lack a field that now reads the column, as after a field was renamed.
func (v columnVersion) hasNewField(old columnVersion) bool {
	return old.Fields != nil && !containsAll(old.Fields, v.Fields)
}

const columnVersionQuery = `SELECT attname, attnum, a.xmin, ` + tableFile + `, labels, concat_ws(' ', enums, composites),
		pg_snapshot_xmin(pg_current_snapshot())::text::bigint % 4294967296, format_type(atttypid, NULL)
	FROM pg_attribute a JOIN pg_class c ON c.oid = attrelid, LATERAL (
		WITH RECURSIVE parts(id) AS (SELECT a.atttypid WHERE a.atttypid >= 16384 -- not built in
			UNION SELECT part FROM parts JOIN pg_type t ON t.oid = id, LATERAL (SELECT greatest(typbasetype, typelem)
				UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0
				UNION ALL SELECT rngsubtype FROM pg_range WHERE rngtypid = id) inner_types(part) WHERE part >= 16384)
		SELECT string_agg(left(md5(oid || ' ' || enumlabel), 8), ' ' ORDER BY oid) AS labels, string_agg(oid || ':' || xmin, ' ' ORDER BY oid) AS enums,
			(SELECT string_agg(id || ':' || (SELECT string_agg(attnum::text, ',' ORDER BY attnum) FROM pg_attribute
				WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped), ' ' ORDER BY id) FROM parts JOIN pg_type t ON t.oid = id) AS composites
		FROM pg_enum, parts WHERE enumtypid = id) types
	WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum`

// mayDifferFrom reports whether the column was added, replaced or rewritten, an enum value was renamed, or a
// composite type has other attributes.
func (v columnVersion) mayDifferFrom(ctx context.Context, db conn, old columnVersion, table string) (bool, error) {
	if v.Number != old.Number || !containsAll(v.Labels, old.Labels) || !containsAll(v.Parts, old.Parts) {
		return true, nil
	}
	if suspect := v.Xmin != old.Xmin && v.File != old.File; !suspect || old.Horizon == "" {
		return suspect, nil
	}
	// A rewrite by ALTER TABLE gives every row a new xmin, so an older row shows that the file is from VACUUM FULL or CLUSTER.
	// A change of the type also recreates the default. An older default shows that another column caused the rewrite, which
	// updates every column that was added with a default.
	r, err := db.queryRow(ctx, `SELECT 1 FROM ((SELECT xmin FROM ONLY `+table+` LIMIT 10000)
		UNION ALL SELECT xmin FROM pg_attrdef WHERE adrelid = $2::text::regclass AND adnum = $3) r WHERE age(xmin) > age($1::xid) LIMIT 1`, old.Horizon, table, v.Number)
	return r == nil, err
}

func containsAll(list, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(s string) bool { return !slices.Contains(list, s) })
}

// checkColumns returns the versions of the columns that fields read. If DDL may have changed emitted rows, it schedules
// a reread, makes an unfinished snapshot restart, or else fails. Only the user can rule out such a change, because the
// catalog looks the same after a rewrite with and without a USING clause.
func (c *capture) checkColumns(ctx context.Context, db conn, table string, p *position) (map[string]columnVersion, error) {
	rows, err := db.queryRows(ctx, columnVersionQuery, fmt.Sprint(p.Table))
	if err != nil {
		return nil, err
	}
	var names, altered []string
	for _, r := range rows {
		names = append(names, r[0])
	}
	versions := map[string]columnVersion{}
	for _, f := range c.fields {
		if i := f.columnIndex(names); i >= 0 {
			readers := versions[names[i]].Fields
			if c.storesRows {
				readers = append(readers, f.name)
			}
			versions[names[i]] = columnVersion{rows[i][1], rows[i][2], rows[i][3], strings.Fields(rows[i][4]), strings.Fields(rows[i][5]), rows[i][6], rows[i][7], readers, f.isText && rows[i][7] == "character"}
		} else { // keep the name of a dropped column, which may return
			for name := range p.columns() {
				if f.columnIndex([]string{name}) != 0 {
					continue
				}
				if err := c.checkRename(f, *p, name, rows); err != nil {
					return nil, err
				}
				versions[name] = columnVersion{}
			}
		}
	}
	if err := c.reportTypeChanges(ctx, p.columns(), versions); err != nil {
		return nil, err
	}
	migration := crc32.NewIEEE() // omits the file, so that a VACUUM FULL does not invalidate the ID
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		v := versions[name]
		old, known := p.columns()[name]
		if c.storesRows && p.columns() != nil && (v.Number == "") != (old.Number == "") { // added or dropped
			altered = append(altered, name)
			fmt.Fprintln(migration, p.Table, name, old.Number, v.Number, v.Xmin, v.Labels, v.Parts)
			continue
		}
		if known && v.Trimmed && !old.Trimmed {
			return versions, c.scheduleReread(ctx, db, p, changesLost("the stored rows have the padding of column %s", name))
		}
		if v.hasNewField(old) {
			return versions, c.scheduleReread(ctx, db, p, changesLost("the stored rows lack one of the fields %v, which read column %s", v.Fields, name))
		}
		if !known || v.Number == "" { // the stream reports a missing column, and only a pointer field can do without it
			continue
		}
		if differs, err := v.mayDifferFrom(ctx, db, old, table); err != nil {
			return nil, err
		} else if differs {
			altered = append(altered, name)
			fmt.Fprintln(migration, p.Table, name, old.Number, v.Number, v.Xmin, v.Labels, v.Parts)
		}
	}
	switch id := fmt.Sprintf("%08x", migration.Sum32()); {
	case len(altered) == 0 || c.accepts(id):
	case c.storesRows:
		return versions, c.scheduleReread(ctx, db, p, changesLost("migration %s added, dropped, rewrote or replaced the columns %v, or altered their type", id, altered))
	case !p.Streaming:
		p.File = "" // see readSnapshot
	default:
		event := fmt.Sprintf("the columns %v were rewritten or replaced, or their type was altered, so rows that were already read may be stale", altered)
		return nil, c.requireAcceptance(id, event, "the migration kept every value")
	}
	return versions, nil
}

// checkRename fails if the former column of a pointer field has another name among the rows of columnVersionQuery. The
// field would be nil although its values exist. The stream reports the missing column of any other field.
func (c *capture) checkRename(f field, p position, former string, rows [][]string) error {
	number := p.columns()[former].Number
	i := slices.IndexFunc(rows, func(r []string) bool { return r[1] == number })
	id := eventID(p.Table, former, number)
	if i < 0 || !f.optional || f.isText || c.accepts(id) {
		return nil
	}
	return fmt.Errorf("column %s was renamed to %s, so field %s would be nil; tag the field db:%[2]q or, to let it be nil, add %[4]q to Options.AcceptMigrations (%[5]w)",
		former, rows[i][0], f.name, id, source.ErrChanged)
}

// reportTypeChanges calls TextColumns.CheckTypes. Before a snapshot, old is nil.
func (c *capture) reportTypeChanges(ctx context.Context, old, now map[string]columnVersion) error {
	var changed []string
	for name, v := range now {
		if former, isKnown := old[name]; isKnown && v.Type != former.Type && (former.Type != "" || former.Number == "") {
			changed = append(changed, name)
		}
	}
	if c.checkTypes == nil || old != nil && changed == nil {
		return nil
	}
	return c.checkTypes(ctx, changed)
}

// hasEnumKey reports whether a field reads a key column that contains an enum.
func (t *table) hasEnumKey(p position) bool {
	return slices.ContainsFunc(t.key, func(k keyColumn) bool { return len(p.columns()[k.name].Labels) > 0 })
}

// hasColumnMissingFrom reports whether a field reads an existing column that is not among the names.
func (p position) hasColumnMissingFrom(names []string) bool {
	for name, v := range p.columns() {
		if v.Number != "" && !slices.Contains(names, name) {
			return true
		}
	}
	return false
}

// lacksFieldOf reports whether the rows up to p are known to have been read without one of the fields of c.
func (p position) lacksFieldOf(c *capture) bool {
	var read []string
	for _, v := range p.columns() {
		read = append(read, v.Fields...)
	}
	return read != nil && slices.ContainsFunc(c.fields, func(f field) bool { return !f.incidental && !slices.Contains(read, f.name) })
}

func (p position) columns() map[string]columnVersion {
	if p.Catalog == nil {
		return nil
	}
	return p.Catalog.Columns
}
