package sqltables_test

import (
	"fmt"
	"strings"
)

// This file watches the writes to tables of PostgreSQL and MySQL. The key of a watched table is its column k.

// unwatched starts a transaction of PostgreSQL that fires no triggers.
const unwatched = "SET LOCAL session_replication_role = replica; "

func (d *database) isMySQL() bool { return d.driver == "mysql" }

// createWriteLog creates the table writes, which gets a row for each committed write to a watched table.
func (d *database) createWriteLog() {
	if d.isMySQL() {
		// A trigger cannot identify its transaction, so each write counts as one.
		d.exec("CREATE TABLE writes (txid serial, sink text, operation text, k text, is_unchanged boolean DEFAULT false)",
			"CREATE TABLE attempts (n serial)",
			"CREATE TABLE failures (after_attempt bigint, failing int, number int)",
			"INSERT INTO failures VALUES (0, 0, 0)",
			`CREATE PROCEDURE log_write(sink text, operation text, k text) BEGIN
				DECLARE failure int;
				INSERT INTO attempts VALUES ();
				SET failure = (SELECT number FROM failures WHERE last_insert_id() BETWEEN after_attempt + 1 AND after_attempt + failing);
				IF failure IS NOT NULL THEN SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = failure, MESSAGE_TEXT = '`+transientError+`'; END IF;
				INSERT INTO writes (sink, operation, k) VALUES (sink, operation, k);
			END`)
		return
	}
	d.exec(`CREATE UNLOGGED TABLE writes (txid bigint, sink text, operation text, k text, is_unchanged boolean);
		CREATE FUNCTION log_write() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO writes VALUES (txid_current(), TG_ARGV[0], TG_OP, coalesce(OLD.k, NEW.k), OLD::text = NEW::text);
			RETURN NULL;
		END $$;
		CREATE SEQUENCE statements`)
	d.failStatements(0, 0, "lock_not_available")
}

// watch logs the writes to a table. In MySQL, it logs only the updates that change one of the columns, because the server
// runs triggers even for a row that it does not write.
func (d *database) watch(table string, columns ...string) {
	if d.isMySQL() {
		var comparisons []string
		for _, c := range columns {
			comparisons = append(comparisons, fmt.Sprintf("CAST(OLD.%s AS binary) <=> CAST(NEW.%[1]s AS binary)", c))
		}
		const trigger = "CREATE TRIGGER %s_%s AFTER %[2]s ON %[1]s FOR EACH ROW IF NOT (%[3]s) THEN CALL log_write('%[1]s', '%[2]s', %[4]s); END IF"
		d.exec(fmt.Sprintf(trigger, table, "INSERT", "false", "NEW.k"),
			fmt.Sprintf(trigger, table, "UPDATE", strings.Join(comparisons, " AND "), "OLD.k"),
			fmt.Sprintf(trigger, table, "DELETE", "false", "OLD.k"))
		return
	}
	d.exec(fmt.Sprintf(`CREATE TRIGGER log AFTER INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW EXECUTE FUNCTION log_write('%[1]s');
		CREATE TRIGGER fail AFTER INSERT OR UPDATE OR DELETE ON %[1]s EXECUTE FUNCTION fail_statement()`, table))
}

const transientError = "an injected transient error"

// failStatements lets some statements on watched tables pass, and fails the next ones with a condition. A sequence counts
// them, because a rollback does not reset it. MySQL counts rows, because it lacks triggers for statements.
func (d *database) failStatements(passing, failing int, condition string) {
	if d.isMySQL() {
		numbers := map[string]int{"lock_not_available": 1205, "deadlock_detected": 1213, "serialization_failure": 1213}
		d.exec("INSERT INTO attempts VALUES ()")
		last := d.text("SELECT max(n) FROM attempts")()
		d.exec(fmt.Sprintf("UPDATE failures SET after_attempt = %s + %d, failing = %d, number = %d", last, passing, failing, numbers[condition]))
		return
	}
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
	d.checkNetWritesWhere("true")
}

// checkNetWritesWhere is like checkNetWrites for the logged writes that satisfy a condition.
func (d *database) checkNetWritesWhere(condition string) {
	d.t.Helper()
	writes := "SELECT sink, k FROM writes WHERE " + condition
	d.forbid("deleted and inserted in one transaction", writes+" AND operation <> 'UPDATE' GROUP BY txid, sink, k HAVING count(DISTINCT operation) = 2")
	d.forbid("updated without a change", writes+" AND is_unchanged")
}

// forbid fails the test if a query returns any row. Its columns are sink and k.
func (d *database) forbid(fault, query string) {
	d.t.Helper()
	found := d.text("SELECT concat(count(*), ' of ', sink, ', such as ', min(k), ';') FROM (" + query + ") faults GROUP BY sink")()
	if found != "" {
		d.t.Errorf("rows %s: %s", fault, found)
	}
}
