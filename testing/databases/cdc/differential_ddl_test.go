package cdc_test

import "slices"

// A migration is DDL that leaves a table that can be captured. In its statements, @ is the publication.
type migration struct {
	sql      string
	then     string // a statement that cannot share a transaction
	requires func(*experiment) bool
	errors   []string // the documented errors that it may cause in Changes
	// The catalog shows that a column's values may have changed if its definition and the table's file both have.
	redefines, rewrites bool
}

var migrations = []migration{
	{sql: "ALTER TABLE items ADD IF NOT EXISTS extra int DEFAULT 7"},
	{sql: "ALTER TABLE items ADD IF NOT EXISTS noise float8 DEFAULT random()", rewrites: true},
	{sql: "ALTER TABLE items ADD IF NOT EXISTS derived bool GENERATED ALWAYS AS (ok IS NULL) STORED", rewrites: true},
	{sql: "ALTER TABLE items DROP IF EXISTS extra, DROP IF EXISTS noise, DROP IF EXISTS derived"},
	{sql: "ALTER TABLE items ALTER id TYPE bigint", redefines: true, rewrites: true, errors: []string{"primary key changed before", "does not match the rows read so far"}},
	{sql: "ALTER TABLE items ALTER large SET DEFAULT 'default', ALTER large SET STATISTICS 50", redefines: true},
	{sql: "ALTER TABLE items RENAME TO moved; UPDATE moved SET counts = NULL; ALTER TABLE moved RENAME TO items"},
	{sql: "ALTER TYPE mood ADD VALUE IF NOT EXISTS 'glad' BEFORE 'happy'"},
	{sql: "ALTER TABLE items REPLICA IDENTITY FULL"},
	{sql: "ALTER TABLE items REPLICA IDENTITY DEFAULT"},
	{sql: "ALTER TABLE items REPLICA IDENTITY USING INDEX items_pkey"},
	{sql: "VACUUM FULL items", rewrites: true},
	{sql: "CLUSTER items USING items_pkey", rewrites: true},
	{sql: "REINDEX TABLE CONCURRENTLY items"},
	{sql: "TRUNCATE items", rewrites: true},
	{sql: "ALTER TABLE items REPLICA IDENTITY NOTHING; INSERT INTO items ($columns) VALUES $row ON CONFLICT DO NOTHING; ALTER TABLE items REPLICA IDENTITY DEFAULT",
		errors: []string{"replica identity has changed"}},
	{sql: "ALTER TABLE items RENAME words TO away; UPDATE items SET away = NULL; ALTER TABLE items RENAME away TO words", redefines: true,
		errors: []string{"columns [words]", "field Words has no column"}},
	{sql: "ALTER PUBLICATION @ SET (publish = 'insert'); DELETE FROM items WHERE ok; ALTER PUBLICATION @ SET (publish = 'insert, update, delete, truncate')",
		errors: []string{"were set again", "the publication has omitted changes"}},
	{sql: "ALTER TABLE items ALTER large TYPE text USING upper(large)", redefines: true, rewrites: true},
	{sql: "ALTER TABLE items DROP document, ADD document jsonb DEFAULT '7'", errors: []string{alteredError}},
	{sql: "ALTER TYPE mood RENAME VALUE 'ok' TO 'was'; ALTER TYPE mood RENAME VALUE 'sad' TO 'ok'; ALTER TYPE mood RENAME VALUE 'was' TO 'sad'",
		errors: []string{alteredError, "does not match the rows read so far"}},
	{sql: `CREATE TABLE fresh (LIKE items INCLUDING ALL); INSERT INTO fresh ($columns) SELECT $columns FROM items WHERE ok IS NOT FALSE;
		ALTER TABLE items RENAME TO old; ALTER TABLE fresh RENAME TO items; DROP TABLE old; ALTER INDEX fresh_pkey RENAME TO items_pkey`,
		errors: []string{"the table was recreated", "does not publish all changes"}},

	// The following migrations leave few traces in the catalog.
	{sql: "ALTER TABLE items ALTER whole TYPE numeric USING whole::numeric % 1000 * 100",
		redefines: true, rewrites: true, requires: func(e *experiment) bool { return !slices.Contains(e.key, "whole") }},
	{sql: `ALTER PUBLICATION @ SET (publish = 'insert'); DELETE FROM items WHERE ok; UPDATE items SET counts = '{"hidden":1}';
		ALTER PUBLICATION @ SET (publish = 'insert, update, delete, truncate'); ALTER PUBLICATION @ OWNER TO pg_monitor`,
		errors: []string{"were set again"}, requires: func(e *experiment) bool { return !e.publishesAllTables }},
	{sql: "ALTER TABLE items SET UNLOGGED; INSERT INTO items ($columns) VALUES $row ON CONFLICT DO NOTHING; UPDATE items SET words = '{ok,ok,ok}'; ALTER TABLE items SET LOGGED",
		then: "VACUUM FULL items", errors: []string{"SET UNLOGGED"}, requires: func(e *experiment) bool { return e.publishesAllTables }},
}
