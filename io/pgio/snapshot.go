package pgio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/model"
)

// snapshotChunkRows is the number of rows per query of the snapshot.
const snapshotChunkRows = 32 * maxBatchRows

// beginSnapshot locks the table before the snapshot is taken, because TRUNCATE is not MVCC-safe. The lock timeout breaks
// a possible deadlock: a TRUNCATE waits for the planner's lock, a worker's lock request queues behind the TRUNCATE, and
// the planner waits for the worker.
const beginSnapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL lock_timeout = '10s'; LOCK TABLE %s IN ACCESS SHARE MODE"

// errAlteredBeforeLock is transient, because a new session describes the table again.
var errAlteredBeforeLock = errors.New("the table was altered while its snapshot was starting")

// A keyRange is a range of primary keys that was read in one MVCC snapshot. It ends where the next range begins.
type keyRange struct {
	After string `json:"after,omitempty"` // exclusive lower bound; empty for the first range
	// The snapshot sees the committed transactions before Xmax, except those in Running. These are the low 32 bits
	// of transaction IDs, as in the replication protocol.
	Xmax    uint32   `json:"xmax"`
	Running []uint32 `json:"running,omitempty"`
}

// parseSnapshotRange parses the text of a pg_snapshot: xmin:xmax:xip,xip.
func parseSnapshotRange(after, snapshot string) (keyRange, error) {
	var xids []uint32
	for _, s := range strings.FieldsFunc(snapshot, func(r rune) bool { return r == ':' || r == ',' }) {
		xid, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			return keyRange{}, err
		}
		xids = append(xids, uint32(xid))
	}
	if len(xids) < 2 {
		return keyRange{}, fmt.Errorf("invalid snapshot %q", snapshot)
	}
	return keyRange{after, xids[1], xids[2:]}, nil
}

func (r keyRange) seesTransaction(xid uint32) bool {
	return int32(xid-r.Xmax) < 0 && !slices.Contains(r.Running, xid) // transaction IDs wrap around
}

// A snapshotChunk is one query of the initial snapshot. It covers the primary keys between its two bounds, excluding
// the lower and including the upper bound. An empty bound means no limit.
type snapshotChunk struct {
	afterKey, lastKey string
	batches           chan *batch
}

// readSnapshot sends the rows after p.Last in key order, and returns the position at which streaming starts. One
// connection (the planner) divides the keys into chunks, and worker connections read the chunks in the same MVCC
// snapshot, which is new unless the ID of an exported one is given.
func (s *session) readSnapshot(ctx context.Context, p position, exported string) (position, error) {
	conns := make([]conn, 1+s.SnapshotConnections)
	for i := range conns {
		db, err := s.connect(ctx, false)
		if err != nil {
			return p, err
		}
		defer db.close()
		conns[i] = db
	}
	planner, workers := conns[0], conns[1:]
	if err := planner.exec(ctx, fmt.Sprintf(beginSnapshot, s.table.captured())); err != nil {
		return p, err
	}
	if exported != "" {
		if err := planner.exec(ctx, "SET TRANSACTION SNAPSHOT "+quoteLiteral(exported)); err != nil {
			return p, err
		}
	}
	if t, err := s.describeTable(ctx, planner); err != nil {
		return p, err
	} else if t.oid != p.Table || t.keyOrder != s.table.keyOrder {
		return p, errAlteredBeforeLock
	}
	for _, db := range conns { // after describeTable, whose type names depend on the search path
		if err := s.table.findKeyOperators(ctx, db); err != nil {
			return p, err
		}
	}
	r, err := planner.queryRow(ctx, `SELECT pg_export_snapshot(), pg_current_snapshot(), `+tableFile+` FROM pg_class c WHERE c.oid = $1`, fmt.Sprint(p.Table))
	if err != nil {
		return p, err
	}
	// This commit flushes the WAL, so that a server crash cannot undo an asynchronous commit that the snapshot sees.
	until, err := workers[0].queryRow(ctx, `SELECT pg_logical_emit_message(true, 'millrace', '')`)
	if err != nil {
		return p, err
	}
	if p.Last != "" && (p.File != r[2] || !s.table.ordersKeysOf(p)) {
		// The table may have been truncated since the previous key range was read. That change would apply to only some of
		// the snapshot's rows, so retract all emitted rows and start again. With another key, p.Last does not bound those rows.
		if s.storesRows {
			return p, changesLost("the table was truncated, altered or given another primary key during its snapshot")
		}
		ctxlog.FromContext(ctx).Warn("the table was truncated, altered or given another primary key during its snapshot; restarting the snapshot", "table", s.Table)
		p.Last, p.Ranges = "", nil
		if err := s.sendBatch(ctx, &batch{base: p, items: []changeWithPosition{{Change: Change[any]{Op: Truncate}}}}); err != nil {
			return p, err
		}
	}
	current, err := parseSnapshotRange(p.Last, r[1])
	if err != nil {
		return p, err
	}
	p.Ranges, p.Until, p.File = append(slices.Clip(p.Ranges), current), parseLSN(until[0]), r[2]
	p.Key = s.table.keyOrder

	// An error in the planner ends its snapshot. A worker that had yet to import it would then hide that error with its own.
	for _, db := range workers {
		if err := db.exec(ctx, fmt.Sprintf(beginSnapshot, s.table.captured())+"; SET TRANSACTION SNAPSHOT "+quoteLiteral(r[0])); err != nil {
			return p, err
		}
	}

	g, running := errgroup.WithContext(ctx)
	ordered, work := make(chan snapshotChunk, len(workers)), make(chan snapshotChunk)
	g.Go(func() error { return s.planSnapshotChunks(running, planner, p.Last, ordered, work) })
	for _, db := range workers {
		g.Go(func() error { return s.readSnapshotChunks(running, db, p, work) })
	}
	g.Go(func() error {
		return receiveEach(running, ordered, func(c snapshotChunk) error {
			return receiveEach(running, c.batches, func(b *batch) error { return s.sendBatch(running, b) })
		})
	})
	if err := g.Wait(); err != nil {
		return p, err
	}
	if err := s.checkSnapshotPartitions(ctx, s.table, p); err != nil {
		return p, err
	}
	end := p
	end.Streaming, end.Last, end.File = true, "", ""
	if p.Rereading {
		end.Rereading = false
		end.Time = p.rereadRowTime()
		return end, s.sendMarker(ctx, endReread, p.Time, end)
	}
	return end, s.sendBatch(ctx, &batch{end: &end})
}

// receiveEach calls fn for the values of c until c is closed. Producers close a channel only after success, so that a
// failed chunk cannot be mistaken for a complete one.
func receiveEach[V any](ctx context.Context, c <-chan V, fn func(V) error) error {
	for {
		select {
		case v, open := <-c:
			if !open {
				return nil
			}
			if err := fn(v); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func sendOrCancel[V any](ctx context.Context, c chan<- V, v V) error {
	select {
	case c <- v:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *session) planSnapshotChunks(ctx context.Context, db conn, after string, queues ...chan snapshotChunk) error {
	for {
		sql, args := s.table.chunkQuery(nil, after, "")
		last, err := db.queryRow(ctx, fmt.Sprintf("%s OFFSET %d LIMIT 1", sql, snapshotChunkRows-1), args...)
		if err != nil {
			return err
		}
		c := snapshotChunk{afterKey: after, batches: make(chan *batch, snapshotChunkRows/maxBatchRows)}
		if last != nil {
			c.lastKey = strings.Join(last, "\x00") + "\x00"
		}
		for _, q := range queues {
			if err := sendOrCancel(ctx, q, c); err != nil {
				return err
			}
			if last == nil {
				close(q)
			}
		}
		if after = c.lastKey; last == nil {
			return nil
		}
	}
}

func (s *session) readSnapshotChunks(ctx context.Context, db conn, base position, work <-chan snapshotChunk) error {
	var columns []string
	for _, f := range s.fields {
		if i := f.columnIndex(s.table.columns); i >= 0 && !s.table.hasKeyColumn(s.table.columns[i]) {
			columns = append(columns, s.table.columns[i])
		}
	}
	op := Snapshot
	var at model.Timestamp
	if base.Rereading {
		op = rereadRow
		at = base.rereadRowTime()
	}
	var d *decoder
	return receiveEach(ctx, work, func(c snapshotChunk) (err error) {
		sql, args := s.table.chunkQuery(columns, c.afterKey, c.lastKey)
		result := db.startQuery(ctx, sql, args...)
		var b *batch
		for size := 0; result.NextRow(); {
			if d == nil {
				var names []string
				var oids []uint32
				for _, f := range result.FieldDescriptions() {
					names, oids = append(names, f.Name), append(oids, f.DataTypeOID)
				}
				if d, err = newDecoder(s.newRow, s.fields, s.table, names, oids); err != nil {
					return s.failOnDoubt(err)
				}
				d.parser = s.newRowParser(d)
			}
			if b == nil {
				b, size = &batch{base: base, items: make([]changeWithPosition, 0, maxBatchRows), keys: make([]byte, 0, 12*maxBatchRows)}, 0
			}
			values, from := result.Values(), len(b.keys)
			row, _, err := d.decodeNewRow(values, nil)
			if err != nil {
				return err
			}
			b.keys = d.appendKey(b.keys, values)
			b.items = append(b.items, changeWithPosition{Change: Change[any]{Op: op, Row: row, LSN: rereadID(at), KeyHash: hashKey(b.keys[from:])}, table: s.index, timestamp: at, keyStart: from, keyEnd: len(b.keys)})
			for _, v := range values {
				size += len(v)
			}
			if len(b.items) == maxBatchRows || size >= maxBatchBytes {
				if err := sendOrCancel(ctx, c.batches, b); err != nil {
					return err
				}
				b = nil
			}
		}
		if _, err = result.Close(); err == nil && b != nil {
			err = sendOrCancel(ctx, c.batches, b)
		}
		if err == nil {
			close(c.batches)
		}
		return err
	})
}

// chunkQuery selects the primary key and the other columns of the rows in (after, last], in key order.
func (t *table) chunkQuery(otherColumns []string, after, last string) (sql string, args []string) {
	var columns, operands []string
	for _, k := range t.key {
		columns, operands = append(columns, quoteIdentifier(k.name)), append(operands, quoteIdentifier(k.name)+k.operandCast)
	}
	key := strings.Join(operands, ", ")
	for _, name := range otherColumns {
		columns = append(columns, quoteIdentifier(name))
	}
	sql = fmt.Sprintf("SELECT %s FROM %s WHERE true", strings.Join(columns, ", "), t.captured())
	if after != "" {
		sql += fmt.Sprintf(" AND (%s) > %s", key, t.bindKey(&args, after))
	}
	if last != "" {
		sql += fmt.Sprintf(" AND (%s) <= %s", key, t.bindKey(&args, last))
	}
	return sql + " ORDER BY " + key, args
}

// bindKey appends a key to args, and returns a row expression with the types and collations of the primary key.
func (t *table) bindKey(args *[]string, key string) string {
	var params []string
	for i, v := range splitKeyColumns(key) {
		*args = append(*args, v)
		params = append(params, fmt.Sprintf("$%d::%s%s", len(*args), t.key[i].cast, t.key[i].operandCast))
	}
	return "(" + strings.Join(params, ", ") + ")"
}

// keySortsAfter reports whether a sorts after b. Only the server can compare keys of arbitrary types and collations.
func (t *table) keySortsAfter(ctx context.Context, db conn, a, b string) (bool, error) {
	if len(t.key) == 1 && (t.key[0].cast == "integer" || t.key[0].cast == "bigint") {
		x, errX := strconv.ParseInt(splitKeyColumns(a)[0], 10, 64)
		y, errY := strconv.ParseInt(splitKeyColumns(b)[0], 10, 64)
		if errX == nil && errY == nil {
			return x > y, nil
		}
	}
	var args []string
	sql := "SELECT 1 WHERE " + t.bindKey(&args, a) + " > " + t.bindKey(&args, b)
	r, err := db.queryRow(ctx, sql, args...)
	return r != nil, err
}
