package dbtx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/internal/util/outage"
)

// A Watchdog is an [outage.Watchdog] for the queries of one connector. The zero value is ready for use.
type Watchdog struct{ cancellations atomic.Int32 }

// Run runs call, and cancels it with an outage if the server stops answering.
func (w *Watchdog) Run(ctx context.Context, db *sql.DB, subject string, call func(context.Context) error) error {
	probe := func(ctx context.Context) error { return probe(ctx, db) }
	err := outage.Watchdog{Subject: subject, Probe: probe, Cancellations: int(w.cancellations.Load())}.Run(ctx, call)
	if errors.Is(err, outage.ErrNoAnswer) {
		w.cancellations.Add(1)
	}
	return err
}

// Reset forgets the cancelled calls, after each of which the watchdog waits longer.
func (w *Watchdog) Reset() { w.cancellations.Store(0) }

func probe(ctx context.Context, db *sql.DB) error {
	// SQLite has no server. Another connection may wait for the caller's own lock, or open another in-memory database.
	if strings.Contains(strings.ToLower(fmt.Sprintf("%T", db.Driver())), "sqlite") {
		return nil
	}

	// A wait for a connection of the pool is not the server's fault, and the caller itself may hold the only one.
	before := db.Stats()
	if before.MaxOpenConnections > 0 && before.InUse >= before.MaxOpenConnections {
		return nil
	}
	err := db.PingContext(ctx)
	if db.Stats().WaitCount > before.WaitCount {
		return nil
	}
	return err
}
