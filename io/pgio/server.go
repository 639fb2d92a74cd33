package pgio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model/source"
)

// fullIdentityCaveat accompanies advice to set REPLICA IDENTITY FULL, which can make the application's updates fail.
const fullIdentityCaveat = "only if the publication has no column list and, from PostgreSQL 18, publishes every generated column"

// requestTimeout limits connection attempts and status queries.
const requestTimeout = 30 * time.Second

// sessionParameters are the PostgreSQL session parameters. They make values have the same text format on every connection. They
// also override any timeouts and row security configured for the role, which could interrupt the snapshot or hide rows
// from it.
var sessionParameters = map[string]string{
	"client_encoding": "UTF8", "DateStyle": "ISO", "IntervalStyle": "postgres", "TimeZone": "UTC",
	"extra_float_digits": "3", "bytea_output": "hex", "row_security": "off", "synchronous_commit": "local",
	"statement_timeout": "0", "idle_in_transaction_session_timeout": "0", "client_min_messages": "warning",
	"jit": "off", // the server overestimates recursive catalog queries, and would compile them at each check
}

type conn struct{ *pgconn.PgConn }

func (c *capture) connect(ctx context.Context, replication bool) (conn, error) {
	config, err := pgconn.ParseConfig(c.URL)
	if err != nil { // the parser's error may quote the password
		return conn{}, errors.New("Options.URL is invalid or names an unreadable file; use postgres://user:password@host:port/database, with special characters percent-encoded")
	}
	for name := range sessionParameters { // the server ignores case, and would apply two spellings in random order
		maps.DeleteFunc(config.RuntimeParams, func(other, _ string) bool { return strings.EqualFold(name, other) })
	}
	maps.Copy(config.RuntimeParams, sessionParameters)
	delete(config.RuntimeParams, "replication")
	if replication {
		config.RuntimeParams["replication"] = "database"
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	pg, err := pgconn.ConnectConfig(ctx, config)
	if err == nil {
		c.hasConnected.Store(true)
	}
	db := conn{pg}
	if err == nil && db.majorVersion() >= 17 { // older servers would reject it as a session parameter
		if err = db.exec(ctx, "SET transaction_timeout = 0"); err != nil {
			db.close()
		}
	}
	return db, err
}

// Endpoint implements [outage.Client].
func (c *capture) Endpoint() outage.Endpoint {
	return outage.Endpoint{Address: outage.AddressOfDSN(c.URL), HasConnected: c.hasConnected.Load}
}

// majorVersion returns the server's major version.
func (c conn) majorVersion() (major int) {
	_, _ = fmt.Sscanf(c.ParameterStatus("server_version"), "%d", &major) // every server reports it
	return major
}

func (c conn) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.Close(ctx) // nothing is left to commit
}

func (c conn) startQuery(ctx context.Context, sql string, args ...string) *pgconn.ResultReader {
	values := make([][]byte, len(args))
	for i, arg := range args {
		values[i] = []byte(arg)
	}
	return c.ExecParams(ctx, sql, values, nil, nil, nil)
}

// queryRows returns the result of a query as text. NULL is the empty string.
func (c conn) queryRows(ctx context.Context, sql string, args ...string) (rows [][]string, err error) {
	result := c.startQuery(ctx, sql, args...)
	for result.NextRow() {
		var row []string
		for _, v := range result.Values() {
			row = append(row, string(v))
		}
		rows = append(rows, row)
	}
	_, err = result.Close()
	return rows, err
}

// queryRow returns the first row of a query, or nil.
func (c conn) queryRow(ctx context.Context, sql string, args ...string) ([]string, error) {
	rows, err := c.queryRows(ctx, sql, args...)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	return rows[0], nil
}

func (c conn) exec(ctx context.Context, sql string) error { return c.Exec(ctx, sql).Close() }

func quoteIdentifier(s string) string { return `"` + strings.ReplaceAll(s, `"`, `""`) + `"` }
func quoteLiteral(s string) string    { return `'` + strings.ReplaceAll(s, `'`, `''`) + `'` }

// parseLSN parses a pg_lsn from the server. NULL is 0.
func parseLSN(s string) pglogrepl.LSN {
	lsn, _ := pglogrepl.ParseLSN(s)
	return lsn
}

// isTransient reports whether reconnecting may resolve err.
func isTransient(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		// Connection failures, exhausted resources and shutdowns; a slot that is still in use; a lock or transaction timeout.
		return strings.HasPrefix(e.Code, "08") || strings.HasPrefix(e.Code, "53") || strings.HasPrefix(e.Code, "57") || e.Code == "55006" || e.Code == "55P03" || e.Code == "25P04"
	}
	_, network := errors.AsType[net.Error](err)
	return network || errors.Is(err, errAlteredBeforeLock) || errors.Is(err, errSlotInUse) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || pgconn.SafeToRetry(err)
}

// A table is the catalog's description of the captured table.
type table struct {
	clusterID     string
	location      string // database and schema
	oid           uint32
	name          string   // quoted
	columns       []string // the columns that logical replication sends
	key           []keyColumn
	keyOrder      string // identifies the columns, types and collations of the primary key
	isPartitioned bool
}

// captured returns the table for FROM and LOCK, with its partitions and without inheritance children.
func (t *table) captured() string {
	if t.isPartitioned {
		return t.name
	}
	return "ONLY " + t.name
}

func (t *table) hasKeyColumn(name string) bool {
	return slices.ContainsFunc(t.key, func(k keyColumn) bool { return k.name == name })
}

// findKeyOperators adds the schemas of the primary key's operator classes to the connection's search path. ORDER BY
// finds them without it, but a comparison would fall back to the operator of another type, such as text for citext.
func (t *table) findKeyOperators(ctx context.Context, db conn) error {
	_, err := db.queryRow(ctx, `SELECT set_config('search_path', concat_ws(', ', nullif(current_setting('search_path'), ''), string_agg(opcnamespace::regnamespace::text, ', ')), false)
		FROM pg_index JOIN pg_opclass c ON c.oid = ANY (indclass) WHERE indrelid = $1 AND indisprimary AND opcnamespace <> 'pg_catalog'::regnamespace`, fmt.Sprint(t.oid))
	return err
}

// ordersKeysOf reports whether the keys in p belong to the table's current primary key.
func (t *table) ordersKeysOf(p position) bool {
	if p.Key != "" {
		return p.Key == t.keyOrder
	}
	differs := func(key string) bool { return key != "" && len(splitKeyColumns(key)) != len(t.key) }
	return !differs(p.Last) && !slices.ContainsFunc(p.Ranges, func(r keyRange) bool { return differs(r.After) })
}

type keyColumn struct {
	name string
	cast string // type and collation, in SQL
	// operandCast is "", or the cast of a domain to its enum type. PostgreSQL sorts such a domain, but has no operators for it.
	operandCast string
}

// hasChildren is an SQL condition on the pg_class row c, whose value is the argument of checkChildren.
const hasChildren = `relkind <> 'p' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid)`

// identityHasKey is an SQL condition on the pg_class row c: its replica identity includes the primary key.
const identityHasKey = `relreplident IN ('d', 'f') OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indisreplident)`

func (c *capture) checkChildren(exist string) error {
	if exist == "t" && !c.ExcludeChildren {
		return errors.New("the table has inheritance children, whose rows are not captured; set Options.ExcludeChildren, and read each child that you need with its own source")
	}
	return nil
}

func (c *capture) describeTable(ctx context.Context, db conn) (*table, error) {
	r, err := db.queryRow(ctx, `SELECT c.oid, c.oid::regclass, relkind IN ('r', 'p') AND relpersistence = 'p',
		relkind = 'p' OR `+identityHasKey+`,
		current_setting('wal_level'), (pg_control_system()).system_identifier, `+hasChildren+`, relpersistence,
		quote_ident(current_database()) || '.' || relnamespace::regnamespace, relkind = 'p',
		(SELECT indexrelid::regclass FROM pg_index WHERE indrelid = c.oid AND indisprimary AND NOT indisvalid AND relkind = 'p')
		FROM pg_class c WHERE c.oid = coalesce(to_regclass($1), to_regclass(quote_ident($1)))`, c.Table)
	switch {
	case err != nil:
		return nil, err
	case r == nil:
		return nil, errors.New("the table does not exist; check Options.Table and the database in Options.URL")
	case r[7] == "u":
		return nil, fmt.Errorf("changes of an unlogged table are not replicated; run ALTER TABLE %s SET LOGGED", r[1])
	case r[2] != "t":
		return nil, errors.New("views, foreign tables and temporary tables cannot be captured; name an ordinary or partitioned table")
	case r[10] != "":
		return nil, fmt.Errorf("the primary key does not cover all partitions; add it to each, and attach their indexes with ALTER INDEX %s ATTACH PARTITION", r[10])
	case r[3] != "t":
		return nil, fmt.Errorf("the replica identity is not the primary key; run ALTER TABLE %s REPLICA IDENTITY DEFAULT", r[1])
	case r[4] != "logical":
		return nil, fmt.Errorf("wal_level is %s; run ALTER SYSTEM SET wal_level = logical, and restart the server", r[4])
	}
	if err := c.checkChildren(r[6]); err != nil {
		return nil, err
	}
	t := &table{clusterID: r[5], location: r[8], oid: parseOID(r[0]), name: r[1], isPartitioned: r[9] == "t"}
	if _, err := c.listPartitions(ctx, db, t); err != nil {
		return nil, err
	}
	columns, err := db.queryRows(ctx, `SELECT attname, k.n, format_type(atttypid, atttypmod) || coalesce(' COLLATE ' || nullif(attcollation, 0)::regcollation::text, ''),
			attnum, attgenerated, EXISTS (SELECT FROM pg_attrdef, regexp_matches(adbin::text, ':varattno (\d+)', 'g') input
				WHERE adrelid = $1 AND adnum = attnum AND input[1]::int2 <> ALL (conkey)),
			(WITH RECURSIVE base(id) AS (SELECT atttypid UNION SELECT typbasetype FROM pg_type, base WHERE oid = id)
				SELECT '::' || id::regtype FROM pg_type, base WHERE oid = id AND typtype = 'e' AND id <> atttypid)
		FROM pg_attribute LEFT JOIN (SELECT u.*, conkey FROM pg_constraint, unnest(conkey) WITH ORDINALITY u(num, n)
			WHERE conrelid = $1 AND contype = 'p' AND NOT condeferrable) k ON k.num = attnum
		WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY k.n, attnum`, r[0])
	if err != nil {
		return nil, err
	}
	for _, column := range columns {
		name, inKey, cast, number, generated, usesNonKey := column[0], column[1] != "", column[2], column[3], column[4] != "", column[5] == "t"
		if generated && inKey && usesNonKey { // otherwise the other key columns identify a row
			return nil, fmt.Errorf("the primary key includes the generated column %s, which is not replicated; use a primary key of ordinary columns", name)
		}
		if generated {
			continue
		}
		t.columns = append(t.columns, name)
		if inKey {
			t.key = append(t.key, keyColumn{name, cast, column[6]})
			t.keyOrder += number + " " + cast + ";"
		}
	}
	if len(t.key) == 0 { // publishing such a table would make the application's updates fail
		return nil, errors.New("the table has no primary key, or a deferrable one; add a primary key that is not deferrable")
	}
	return t, c.checkTextColumns(t)
}

// checkFields verifies that each field has a column. Once the table has been read, an optional field may lack its
// column, as it may in the stream. An optional text column always may, because its name can come from a stored schema.
func (c *capture) checkFields(t *table, wasRead bool) error {
	for _, f := range c.fields {
		if f.incidental || f.optional && (wasRead || f.isText) {
			continue
		}
		if f.columnIndex(t.columns) < 0 {
			return fmt.Errorf("field %s matches none of the columns %v (generated columns are not replicated); give it a db tag with the column's name, or db:\"-\"", f.name, t.columns)
		}
	}
	return nil
}

// createPublicationAndSlot creates the publication and the replication slot, and returns the position at which a new
// job starts reading each of the tables. In a reread, old has the previous position of each table; otherwise it is nil.
func (c *capture) createPublicationAndSlot(ctx context.Context, old []position, captures ...*capture) ([]position, error) {
	db, err := c.connect(ctx, false)
	if err != nil {
		return nil, err
	}
	defer db.close()
	tables, positions := make([]*table, len(captures)), make([]position, len(captures))
	for i, c := range captures {
		if tables[i], err = c.describeTable(ctx, db); err != nil {
			return nil, c.nameSharedTable(err)
		}
		wasRead := old != nil && old[i].Table != 0
		if err := c.checkFields(tables[i], wasRead); err != nil {
			return nil, c.nameSharedTable(err)
		}
	}
	if err := c.createPublication(ctx, db, tables); err != nil {
		return nil, err
	}
	for i, t := range tables {
		positions[i] = position{Cluster: t.clusterID, Location: t.location, Table: t.oid, Reread: captures[i].Reread}
		if err := captures[i].checkCatalog(ctx, db, t, &positions[i]); err != nil {
			return nil, captures[i].nameSharedTable(err)
		}
	}
	waiting := time.AfterFunc(10*time.Second, func() {
		ctxlog.FromContext(ctx).Warn("the PostgreSQL snapshot is waiting for open transactions to end; see pg_stat_activity", "slot", c.Slot)
	})
	defer waiting.Stop()
	if err := c.createSlot(ctx, db); err != nil {
		return nil, fmt.Errorf("creating the slot: %w", err)
	}
	s, err := c.querySlotStatus(ctx, db)
	if err != nil {
		return nil, err
	}
	if s.confirmedFlushLSN == 0 {
		return nil, errors.New("another connection is still creating the slot, and waits for open transactions; retry when they have ended")
	}
	// The server cannot decode a change that is older than the publication, so start after any such change has committed.
	if _, err := awaitOpenTransactions(ctx, db); err != nil {
		return nil, err
	}
	// Transactions that committed before the start LSN are not streamed, so the snapshot must see them. However, a commit
	// becomes visible some time after it is written to the WAL, especially with synchronous replication.
	start, err := awaitOpenTransactions(ctx, db)
	for i := range positions {
		p := &positions[i]
		p.LSN, p.Timeline, p.ServerStart = max(start, s.confirmedFlushLSN), s.timeline, s.serverStart
	}
	return positions, err
}

// createSlot creates the replication slot if it is missing.
func (c *capture) createSlot(ctx context.Context, db conn) error {
	if c.temporary != nil {
		return c.temporary.create(ctx, c)
	}
	_, err := db.queryRow(ctx, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')
		WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1)`, c.Slot)
	return err
}

// connectToSlot returns a replication connection that may stream from the slot.
func (c *capture) connectToSlot(ctx context.Context) (conn, error) {
	if c.temporary != nil {
		return c.temporary.take()
	}
	return c.connect(ctx, true)
}

// awaitOpenTransactions waits until all currently open transactions have ended. It returns the end of the WAL before
// the wait, which it has flushed.
func awaitOpenTransactions(ctx context.Context, db conn) (pglogrepl.LSN, error) {
	end, err := db.queryRow(ctx, `SELECT pg_logical_emit_message(true, 'millrace', '')`)
	if err != nil {
		return 0, err
	}
	next, err := db.queryRow(ctx, `SELECT pg_current_xact_id()`)
	for err == nil {
		var r []string
		if r, err = db.queryRow(ctx, `SELECT 1 WHERE pg_snapshot_xmin(pg_current_snapshot()) > $1::xid8`, next[0]); r != nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return parseLSN(end[0]), err
}

// A slotStatus is the state of the replication slot and the WAL at one instant of the server's clock.
type slotStatus struct {
	serverTime                                 time.Time
	walFlushLSN, confirmedFlushLSN, restartLSN pglogrepl.LSN
	timeline                                   int32
	serverStart                                string
	requestedAt                                time.Time // by the local clock
}

func (c *capture) querySlotStatus(ctx context.Context, db conn) (s slotStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	requestedAt := time.Now()
	r, err := db.queryRow(ctx, `SELECT (extract(epoch FROM now()) * 1e6)::bigint, pg_current_wal_flush_lsn(), confirmed_flush_lsn, restart_lsn,
		wal_status, plugin = 'pgoutput' AND database = current_database(), ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int,
		`+serverStart+` FROM pg_replication_slots WHERE slot_name = $1`, c.Slot)
	switch {
	case err != nil:
		return s, err
	case r == nil:
		return s, streamLost("the slot no longer exists, so changes may be lost")
	case r[5] != "t":
		return s, errors.New("the slot belongs to another database or plugin; drop the slot if it is unused, or set Options.Slot to another name")
	case r[4] == "lost" && c.storesRows:
		return s, fmt.Errorf("the server removed WAL that the slot needs (see max_slot_wal_keep_size); run SELECT pg_drop_replication_slot('%s'), and restart the job, which reads the table again (%w)", c.Slot, source.ErrChanged)
	case r[4] == "lost":
		return s, fmt.Errorf("the server removed WAL that the slot needs (see max_slot_wal_keep_size); run SELECT pg_drop_replication_slot('%s'), and %s (%w)", c.Slot, resnapshotAdvice, source.ErrChanged)
	}
	micros, err := strconv.ParseInt(r[0], 10, 64)
	timeline, err2 := strconv.ParseInt(r[6], 10, 32)
	return slotStatus{time.UnixMicro(micros), parseLSN(r[1]), parseLSN(r[2]), parseLSN(r[3]), int32(timeline), r[7], requestedAt}, errors.Join(err, err2)
}

// checkSlot verifies that the replication slot still has all changes after position p. The server would silently skip
// missing changes.
func (c *capture) checkSlot(ctx context.Context, db conn, p position) (slotStatus, error) {
	s, err := c.querySlotStatus(ctx, db)
	switch {
	case err != nil:
	case s.confirmedFlushLSN == 0:
		err = streamLost("the slot is being recreated, so changes may be lost")
	case s.confirmedFlushLSN > p.LSN && c.storesRows:
		err = streamLost("the slot is confirmed up to %s, ahead of the checkpoint at %s, because the checkpoint is old, the slot was recreated or another job uses it", s.confirmedFlushLSN, p.LSN)
	case s.confirmedFlushLSN > p.LSN:
		err = fmt.Errorf("the slot is confirmed up to %s, ahead of the checkpoint at %s, because the checkpoint is old, the slot was recreated or another job uses it; restore the latest checkpoint, or %s (%w)", s.confirmedFlushLSN, p.LSN, resnapshotAdvice, source.ErrChanged)
	case s.walFlushLSN < max(p.LSN, p.Until):
		err = streamLost("the server's WAL ends at %s, before the checkpoint at %s, as after a restore from a backup", s.walFlushLSN, max(p.LSN, p.Until))
	}
	return s, err
}

// advanceSlot confirms the LSN of p to the server while no reader is streaming. It does nothing after a restart of the
// server, because advancing the slot would discard the WAL with which a reader verifies the history.
func (c *capture) advanceSlot(ctx context.Context, p position) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	db, err := c.connect(ctx, false)
	if err != nil {
		return err
	}
	defer db.close()
	for attempt := 0; ; attempt++ {
		_, err = db.queryRow(ctx, `SELECT pg_replication_slot_advance(slot_name, $2) FROM pg_replication_slots
			WHERE slot_name = $1 AND confirmed_flush_lsn < $2 AND (pg_control_system()).system_identifier = $3
			AND `+serverStart+`::text = $4`, c.Slot, markedLSN(p.LSN).String(), p.Cluster, p.ServerStart)
		if !isTransient(err) || attempt == 10 {
			return err
		}
		time.Sleep(20 * time.Millisecond) // the server releases the slot shortly after a reader has closed
	}
}
