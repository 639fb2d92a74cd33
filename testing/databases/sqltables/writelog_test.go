package sqltables_test

import "fmt"

// This file watches the writes to tables of PostgreSQL. The key of a watched table is its column k.

// unwatched starts a transaction that fires no triggers.
const unwatched = "SET LOCAL session_replication_role = replica; "

// createWriteLog creates the table writes, which gets a row for each committed write to a watched table.
func (d *database) createWriteLog() {
	d.exec(`CREATE UNLOGGED TABLE writes (txid bigint, sink text, operation text, k text, is_unchanged boolean);
		CREATE FUNCTION log_write() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO writes VALUES (txid_current(), TG_TABLE_NAME, TG_OP, coalesce(OLD.k, NEW.k), OLD::text = NEW::text);
			RETURN NULL;
		END $$;
		CREATE SEQUENCE statements`)
	d.failStatements(0, 0, "lock_not_available")
}

func (d *database) watch(table string) {
	d.exec(fmt.Sprintf(`CREATE TRIGGER log AFTER INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW EXECUTE FUNCTION log_write();
		CREATE TRIGGER fail AFTER INSERT OR UPDATE OR DELETE ON %[1]s EXECUTE FUNCTION fail_statement()`, table))
}

const transientError = "an injected transient error"

// failStatements lets some statements on watched tables pass, and fails the next ones with a condition. A sequence counts
// them, because a rollback does not reset it.
func (d *database) failStatements(passing, failing int, condition string) {
	d.exec(fmt.Sprintf(`SELECT setval('statements', 1, false);
		CREATE OR REPLACE FUNCTION fail_statement() RETURNS trigger LANGUAGE plpgsql AS $$
		DECLARE n bigint := nextval('statements') - %d; BEGIN
			IF n BETWEEN 1 AND %d THEN RAISE %s USING MESSAGE = '%s'; END IF;
			RETURN NULL;
		END $$`, passing, failing, condition, transientError))
}

// checkNetWrites checks the properties that hold on every runner, even without whole source transactions.
func (d *database) checkNetWrites() {
	d.t.Helper()
	d.forbid("deleted and inserted in one transaction",
		"SELECT sink, k FROM writes GROUP BY txid, sink, k HAVING bool_or(operation = 'DELETE') AND bool_or(operation = 'INSERT')")
	d.forbid("updated without a change", "SELECT sink, k FROM writes WHERE is_unchanged")
}

// forbid fails the test if a query returns any pair of a table and a key.
func (d *database) forbid(fault, query string) {
	d.t.Helper()
	found := d.text("SELECT format('%s of %s, such as %s;', count(*), sink, min(k)) FROM (" + query + ") faults (sink, k) GROUP BY sink")()
	if found != "" {
		d.t.Errorf("rows %s: %s", fault, found)
	}
}
