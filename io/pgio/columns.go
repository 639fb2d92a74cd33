package pgio

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

// A columnVersion identifies the catalog rows with which DDL can change a column's values. The stream reports no such
// change.
type columnVersion struct {
	Number string   `json:"number"`           // attnum
	Xmin   string   `json:"xmin"`             // of the pg_attribute row
	File   string   `json:"file"`             // the table's file node
	Labels []string `json:"labels,omitempty"` // a hash of each enum value, also within domains and arrays
}

const columnVersionQuery = `SELECT attname, attnum, a.xmin, relfilenode, CASE WHEN atttypid >= 16384 THEN ( -- not built in
		WITH RECURSIVE parts(id) AS (SELECT atttypid UNION SELECT greatest(typbasetype, typelem) FROM pg_type, parts WHERE oid = id)
		SELECT string_agg(left(md5(oid || ' ' || enumlabel), 8), ' ' ORDER BY oid) FROM pg_enum, parts WHERE enumtypid = id) END
	FROM pg_attribute a JOIN pg_class c ON c.oid = attrelid WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum`

// mayDifferFrom reports whether the column was added, dropped, replaced or rewritten, or an enum value was renamed.
func (v columnVersion) mayDifferFrom(old columnVersion) bool {
	return v.Number != old.Number || v.Xmin != old.Xmin && v.File != old.File ||
		slices.ContainsFunc(old.Labels, func(label string) bool { return !slices.Contains(v.Labels, label) })
}

// checkColumns returns the versions of the columns that fields read, and warns of DDL that may have changed emitted
// rows. It cannot fail the job, because the catalog looks the same after DDL that keeps all values, such as a wider type.
func (c *capture) checkColumns(ctx context.Context, db conn, p position) (map[string]columnVersion, error) {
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
			versions[names[i]] = columnVersion{rows[i][1], rows[i][2], rows[i][3], strings.Fields(rows[i][4])}
		} else { // keep the name of a dropped column, which may return
			for name := range p.columns() {
				if f.columnIndex([]string{name}) == 0 {
					versions[name] = columnVersion{}
				}
			}
		}
	}
	for name, v := range versions {
		if old, known := p.columns()[name]; known && v.mayDifferFrom(old) && (p.Streaming || len(p.Ranges) > 0) {
			altered = append(altered, name)
		}
	}
	if slices.Sort(altered); len(altered) > 0 {
		ctxlog.FromContext(ctx).Warn("ALTER TABLE or ALTER TYPE may have changed values, which PostgreSQL does not replicate; if it has, "+resnapshotAdvice,
			"table", c.Table, "columns", altered)
	}
	return versions, nil
}

func (p position) columns() map[string]columnVersion {
	if p.Catalog == nil {
		return nil
	}
	return p.Catalog.Columns
}
