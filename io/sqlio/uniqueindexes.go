package sqlio

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
)

// A uniqueIndex is a unique index or an exclusion constraint.
type uniqueIndex struct {
	name  string
	terms []indexTerm
	// predicate is "" unless the index is partial.
	predicate    string
	isDeferrable bool
}

// An indexTerm is a column or an expression. A generated column has both.
type indexTerm struct {
	column, expression string
	// operator is true for conflicting values. It may begin with a collation.
	operator string
}

func (d dialect) readUniqueIndexes(ctx context.Context, q executor, table string) (indexes []uniqueIndex, err error) {
	schema, name := splitTableName(table)
	var rows [][]string
	switch d {
	case postgres: // a view has the indexes of its table
		rows, err = queryTexts(ctx, q, `SELECT indexrelid::regclass::text, attname,
				CASE WHEN attname IS NULL THEN pg_get_indexdef(indexrelid, n, true) ELSE (SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = indrelid AND adnum = attnum AND attgenerated <> '') END,
				concat((SELECT format('COLLATE %s.%I ', collnamespace::regnamespace, collname) FROM pg_collation c WHERE c.oid = indcollation[n - 1]),
					COALESCE((SELECT oprname FROM pg_constraint, pg_operator o WHERE conindid = indexrelid AND o.oid = conexclop[n]), '=')),
				pg_get_expr(indpred, indrelid), NULLIF(indimmediate, true)
			FROM pg_index CROSS JOIN generate_series(1, indnkeyatts) n LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[n - 1]
			WHERE (indisunique OR indisexclusion) AND indrelid IN (SELECT $1::text::regclass::oid UNION SELECT refobjid FROM pg_rewrite r JOIN pg_depend ON objid = r.oid
				WHERE classid = 'pg_rewrite'::regclass AND ev_type = '1' AND ev_class = $1::text::regclass) ORDER BY 1, n`, d.quoteTable(table))
	case mysql: // MariaDB has no expressions, and ignores the comment
		rows, err = queryTexts(ctx, q, "SELECT index_name, IF(sub_part IS NULL, column_name, ''), COALESCE(CONCAT('LEFT(`', REPLACE(column_name, '`', '``'), '`, ', sub_part, ')'), "+
			`/*!80013 expression, */ (SELECT generation_expression FROM information_schema.columns c WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND c.column_name = s.column_name)), '=', '', ''
			FROM information_schema.statistics s WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND non_unique = 0 ORDER BY 1, seq_in_index`, schema, name, schema, name)
	default: // only the statement that has created an index has its expressions, so they are compared as one list
		rows, err = queryTexts(ctx, q, `SELECT i.name, c.name, (SELECT substr(rtrim(sql), instr(sql, '(') + 1, length(rtrim(sql)) - instr(sql, '(') - 1) FROM sqlite_master WHERE name = i.name AND cid < 0),
			CASE WHEN cid < 0 THEN '=' ELSE 'COLLATE ' || coll || ' =' END, '', '' FROM pragma_index_list(?) i, pragma_index_xinfo(i.name) c WHERE i."unique" AND c.key ORDER BY 1`, name)
	}
	if err != nil {
		return nil, fmt.Errorf("listing the unique indexes of %s: %w", table, err)
	}

	for i, r := range rows {
		if i == 0 || r[0] != rows[i-1][0] {
			indexes = append(indexes, uniqueIndex{name: r[0], predicate: r[4], isDeferrable: r[5] != ""})
		}
		x := &indexes[len(indexes)-1]
		x.terms = append(x.terms, indexTerm{r[1], r[2], r[3]})
	}
	return indexes, nil
}

// isKey reports whether an index consists of the columns of the sink's key.
func (p *upsertPlan) isKey(x uniqueIndex) bool {
	indexed := lists.Map(x.terms, func(t indexTerm) string { return t.column })
	key := lists.Map(p.keyFieldIndexes, func(i int) string { return p.written[i].name })
	slices.Sort(indexed)
	slices.Sort(key)
	return slices.Equal(indexed, key)
}

// conflictCondition returns an SQL condition for the stored rows that conflict with a row in an index, or "" if the
// index has nothing that the sink writes. It ignores the other columns.
func (p *upsertPlan) conflictCondition(a *statementArgs, x uniqueIndex, row any) string {
	bindField := func(i int) string { return a.bindAs(p.written[i], p.fieldValue(row, i), roundedType(p.written[i])) }
	var terms []string
	for _, t := range x.terms {
		if i := slices.IndexFunc(p.written, func(c column) bool { return c.name == t.column }); i >= 0 {
			terms = append(terms, fmt.Sprintf("%s %s %s", p.quotedFieldColumns[i], t.operator, bindField(i)))
		}
		if t.expression != "" {
			fields := lists.Map(p.allFields(), func(i int) string { return bindField(i) + " AS " + p.quotedFieldColumns[i] })
			terms = append(terms, fmt.Sprintf("(%s) %s (SELECT %[1]s FROM (SELECT %[3]s) sent)", t.expression, t.operator, strings.Join(fields, ", ")))
		}
	}
	if terms != nil && x.predicate != "" {
		terms = append(terms, "("+x.predicate+")")
	}
	return strings.Join(terms, " AND ")
}
