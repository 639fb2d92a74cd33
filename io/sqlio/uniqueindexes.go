package sqlio

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// A uniqueIndex is a unique index or an exclusion constraint.
type uniqueIndex struct {
	// fields has the written columns that the index names, also in expressions.
	fields []int
	// isExclusion is set if values can conflict without being equal.
	isExclusion, isDeferrable bool
}

// valueOf returns a text that is equal for rows that probably conflict. It ignores case, as many indexes do.
func (x uniqueIndex) valueOf(b *upsertBatch, row any) (text string) {
	for _, i := range x.fields {
		v := b.comparableValue(row, i)
		if bytes, ok := v.([]byte); ok { // some drivers return a stored text so
			v = string(bytes)
		}
		text += fmt.Sprintf("%#v,", v)
	}
	return strings.ToLower(text)
}

func (w *tableWriter) readUniqueIndexes(ctx context.Context) (indexes []uniqueIndex, err error) {
	schema, table := splitTableName(w.upserter.table)
	var rows [][]string
	switch w.keys.dialect {
	case postgres:
		rows, err = queryTexts(ctx, w.x.tx, `SELECT (SELECT string_agg(pg_get_indexdef(indexrelid, n, true), ' ') FROM generate_series(1, indnkeyatts) n), indisexclusion, NOT indimmediate
			FROM pg_index WHERE indrelid = $1::text::regclass AND (indisunique OR indisexclusion) ORDER BY indexrelid`, w.keys.fromClause)
	case mysql:
		rows, err = queryTexts(ctx, w.x.tx, `SELECT GROUP_CONCAT(column_name), '', '' FROM information_schema.statistics
			WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND non_unique = 0 GROUP BY index_name`, schema, table)
	default:
		rows, err = queryTexts(ctx, w.x.tx, `SELECT group_concat(coalesce(c.name, (SELECT sql FROM sqlite_master WHERE name = i.name))), '', ''
			FROM pragma_index_list(?) i, pragma_index_info(i.name) c WHERE i."unique" GROUP BY i.name`, table)
	}
	if err != nil {
		return nil, fmt.Errorf("listing the unique indexes of %s: %w", w.upserter.table, err)
	}

	for _, r := range rows {
		x := uniqueIndex{isExclusion: r[1] == "true", isDeferrable: r[2] == "true"}
		for i, quoted := range w.keys.quotedFieldColumns {
			if regexp.MustCompile(`(?i)(^|\W)` + regexp.QuoteMeta(quoted[1:len(quoted)-1]) + `($|\W)`).MatchString(r[0]) {
				x.fields = append(x.fields, i)
			}
		}
		if x.fields != nil {
			indexes = append(indexes, x)
		}
	}
	return indexes, nil
}
