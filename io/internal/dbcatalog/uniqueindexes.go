package dbcatalog

import (
	"context"
	"fmt"
)

// A UniqueIndex is a unique index or an exclusion constraint.
type UniqueIndex struct {
	Name  string
	Terms []IndexTerm
	// Predicate is "" unless the index is a partial one of PostgreSQL.
	Predicate    string
	IsDeferrable bool
}

// An IndexTerm is a column or an expression. A generated column has both.
type IndexTerm struct {
	Column, Expression string
	// Operator is true for conflicting values. It may begin with a collation.
	Operator string
}

// UniqueIndexes returns the unique indexes of a table, including its primary key.
func (d Dialect) UniqueIndexes(ctx context.Context, q Executor, table string) (indexes []UniqueIndex, err error) {
	schema, name := SplitTableName(table)
	var rows [][]string
	switch d {
	case Postgres: // a view has the indexes of its table
		rows, err = QueryTexts(ctx, q, `SELECT indexrelid::regclass::text, attname,
				CASE WHEN attname IS NULL THEN pg_get_indexdef(indexrelid, n, true) ELSE (SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = indrelid AND adnum = attnum AND attgenerated <> '') END,
				concat((SELECT format('COLLATE %s.%I ', collnamespace::regnamespace, collname) FROM pg_collation c WHERE c.oid = indcollation[n - 1]),
					COALESCE((SELECT oprname FROM pg_constraint, pg_operator o WHERE conindid = indexrelid AND o.oid = conexclop[n]), '=')),
				pg_get_expr(indpred, indrelid), NULLIF(indimmediate, true)
			FROM pg_index CROSS JOIN generate_series(1, indnkeyatts) n LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[n - 1]
			WHERE (indisunique OR indisexclusion) AND indrelid IN (SELECT $1::text::regclass::oid UNION SELECT refobjid FROM pg_rewrite r JOIN pg_depend ON objid = r.oid
				WHERE classid = 'pg_rewrite'::regclass AND ev_type = '1' AND ev_class = $1::text::regclass) ORDER BY 1, n`, d.QuoteTable(table))
	case MySQL: // MariaDB has no expressions, and ignores the comment
		rows, err = QueryTexts(ctx, q, "SELECT index_name, IF(sub_part IS NULL, column_name, ''), COALESCE(CONCAT('LEFT(`', REPLACE(column_name, '`', '``'), '`, ', sub_part, ')'), "+
			`/*!80013 expression, */ (SELECT generation_expression FROM information_schema.columns c WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND c.column_name = s.column_name)), '=', '', ''
			FROM information_schema.statistics s WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND non_unique = 0 ORDER BY 1, seq_in_index`, schema, name, schema, name)
	default: // only the statement that has created an index has its expressions, so they are compared as one list
		rows, err = QueryTexts(ctx, q, `SELECT i.name, c.name, (SELECT substr(rtrim(sql), instr(sql, '(') + 1, length(rtrim(sql)) - instr(sql, '(') - 1) FROM sqlite_master WHERE name = i.name AND cid < 0),
			CASE WHEN cid < 0 THEN '=' ELSE 'COLLATE ' || coll || ' =' END, '', '' FROM pragma_index_list(?) i, pragma_index_xinfo(i.name) c WHERE i."unique" AND c.key ORDER BY 1`, name)
	}
	if err != nil {
		return nil, fmt.Errorf("listing the unique indexes of %s: %w", table, err)
	}

	for i, r := range rows {
		if i == 0 || r[0] != rows[i-1][0] {
			indexes = append(indexes, UniqueIndex{Name: r[0], Predicate: r[4], IsDeferrable: r[5] != ""})
		}
		x := &indexes[len(indexes)-1]
		x.Terms = append(x.Terms, IndexTerm{r[1], r[2], r[3]})
	}
	return indexes, nil
}
