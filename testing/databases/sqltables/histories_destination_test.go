package sqltables_test

import (
	"cmp"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// A destination is the database that has the sinks of a history of writes; see histories_writes_test.go.
type destination struct {
	*database
	// address and parameters form the job's URL, which is in urlFile.
	address    string
	parameters url.Values
	urlFile    string
}

// postgresDestination returns the database of the sources.
func (h *setting) postgresDestination() *destination {
	address := h.url
	address.RawQuery = ""
	return &destination{database: &h.database, address: address.String(), parameters: h.url.Query(), urlFile: h.urlFile}
}

// mysqlDestination returns a new database of the server.
func (h *setting) mysqlDestination(server *database) *destination {
	config, err := mysql.ParseDSN(os.Getenv("MILLRACE_MYSQL"))
	sqljob.Must(h.t, err)
	config.DBName = h.name
	_, err = server.Exec("CREATE DATABASE " + h.name)
	sqljob.Must(h.t, err)
	db, err := sql.Open("mysql", config.FormatDSN())
	sqljob.Must(h.t, err)

	d := &database{DB: db, t: h.t, driver: "mysql"}
	h.t.Cleanup(func() {
		defer db.Close()
		d.exec("DROP DATABASE " + h.name)
	})
	address := config.FormatDSN()
	return &destination{database: d, address: address, parameters: url.Values{}, urlFile: writeURL(h.t, address)}
}

// inDialect returns the text for the destination's server.
func (d *destination) inDialect(forPostgres, forMySQL string) string {
	if d.isMySQL() {
		return forMySQL
	}
	return forPostgres
}

// setForJob sets a variable of the sessions in which the job writes.
func (d *destination) setForJob(name, value string) {
	d.t.Logf("the job's sessions have %s = %s", name, value)
	d.parameters.Set(name, d.inDialect(value, "'"+value+"'"))
	d.urlFile = writeURL(d.t, d.address+"?"+d.parameters.Encode())
}

// speakGerman selects German messages for the job, if the server has that locale.
func (d *destination) speakGerman() {
	locale := d.inDialect("de_DE.UTF-8", "de_DE")
	if !d.isMySQL() {
		if _, err := d.Exec("SELECT set_config('lc_messages', $1, true)", locale); err != nil {
			d.t.Log("the messages stay English:", err)
			return
		}
	}
	d.setForJob("lc_messages", locale)
}

// restrictJob makes the job write in a role to which PostgreSQL's policies apply.
func (d *destination) restrictJob() {
	role := d.name + "_writer"
	d.exec(fmt.Sprintf("CREATE ROLE %s IN ROLE pg_read_all_data, pg_write_all_data; GRANT ALL ON SCHEMA public TO %[1]s", role))
	d.t.Cleanup(func() { d.exec("DROP OWNED BY "+role, "DROP ROLE "+role) })
	d.setForJob("role", role)
}

func (d *destination) migrate(statement string) {
	d.t.Helper()
	d.t.Log("destination:", statement)
	d.exec(statement)
}

// createSink creates a watched table and its child table. definition has the other columns that the job writes.
func (d *destination) createSink(s *watchedSink, definition string) {
	key := "k " + cmp.Or(s.keyType, "int") + " PRIMARY KEY"
	d.migrate(fmt.Sprintf("CREATE TABLE %s (%s, %s, mark text, created timestamp(6) DEFAULT current_timestamp(6)) %s", s.name, key, definition, s.partitioning))
	d.watch(s.name, strings.Split(s.columns, ", ")...)

	if s.partitioning == "" {
		key += ", FOREIGN KEY (k) REFERENCES " + s.name + " (k) ON DELETE CASCADE ON UPDATE CASCADE"
	}
	d.exec(fmt.Sprintf("CREATE %s %s_notes (%s)", d.inDialect("UNLOGGED TABLE", "TABLE"), s.name, key))
}

// declare returns the statement with which a script declares a sink.
func (d *destination) declare(s *watchedSink) string {
	return declaration(s.name+s.declared, "connector = 'database', driver = '"+d.driver+"'", d.urlFile)
}

// asOtherWriter runs statements that are not logged, and get no injected errors.
func (d *destination) asOtherWriter(statements ...string) {
	// At its default level, MySQL would also lock the rows that a statement only reads, and could deadlock with the job.
	tx, err := d.BeginTx(d.t.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	sqljob.Must(d.t, err)
	for _, s := range statements {
		_, err := tx.Exec(d.inDialect(unwatched, "") + s)
		sqljob.Must(d.t, err)
	}
	sqljob.Must(d.t, tx.Commit())
}

// addOthersData gives the new rows of a sink a mark and a child row.
func (d *destination) addOthersData(s *watchedSink) {
	d.asOtherWriter(
		fmt.Sprintf("INSERT INTO %s_notes SELECT k FROM %[1]s WHERE mark IS NULL AND %s", s.name, cmp.Or(s.hasNote, "true")),
		fmt.Sprintf("UPDATE %s SET mark = 'kept' WHERE mark IS NULL", s.name))
}

// othersData returns the data of each row of a sink that the job does not write.
func (d *destination) othersData(s *watchedSink) map[string]string {
	return d.rowsByKey(fmt.Sprintf("SELECT lower(concat(s.k)), mark, created, n.k IS NOT NULL FROM %s s LEFT JOIN %[1]s_notes n ON n.k = s.k", s.name))
}

// rowsByKey returns the rows of a query as texts that do not depend on the server. The key is the first column in lower
// case, because the keys of a history differ in case only if the destination takes them for equal.
func (d *database) rowsByKey(query string) map[string]string {
	var options []any
	if !d.isMySQL() { // a prepared statement would fail after a migration
		options = append(options, pgx.QueryExecModeSimpleProtocol)
	}
	rows, err := d.Query(query, options...)
	sqljob.Must(d.t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	sqljob.Must(d.t, err)

	values := make([]sql.NullString, len(columns))
	targets := make([]any, len(columns))
	for i := range values {
		targets[i] = &values[i]
	}
	byKey := map[string]string{}
	for rows.Next() {
		sqljob.Must(d.t, rows.Scan(targets...))
		var texts []string
		for _, v := range values {
			if !v.Valid {
				v.String = "NULL"
			}
			texts = append(texts, v.String)
		}
		byKey[strings.ToLower(texts[0])] = strings.Join(texts, ", ")
	}
	sqljob.Must(d.t, rows.Err())
	return byKey
}
