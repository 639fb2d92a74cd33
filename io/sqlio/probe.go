package sqlio

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/util/outage"
)

// whileServerAnswers runs call, and cancels it with an outage if the server stops answering. A commit is safe to repeat,
// because its tokens show whether the server has executed it.
func (d *database) whileServerAnswers(ctx context.Context, call func(context.Context) error) error {
	w := outage.Watchdog{Subject: "the database sink " + d.name, Probe: d.probe, Cancellations: int(d.cancellations.Load())}
	err := w.Run(ctx, call)
	if errors.Is(err, outage.ErrNoAnswer) {
		d.cancellations.Add(1)
		return d.wrap(err)
	}
	return err
}

// probe implements [outage.Watchdog.Probe].
func (d *database) probe(ctx context.Context) error {
	// SQLite has no server. Another connection may wait for the sink's own lock, or open another in-memory database.
	if d.isSQLite() {
		return nil
	}

	// A wait for a connection of the pool is not the server's fault, and the sink itself may hold the only one.
	before := d.db.Stats()
	if before.MaxOpenConnections > 0 && before.InUse >= before.MaxOpenConnections {
		return nil
	}
	err := d.db.PingContext(ctx)
	if d.db.Stats().WaitCount > before.WaitCount {
		return nil
	}
	return err
}

// isSQLite relies on the name of the driver until the database has been detected. A wrapper can hide that name.
func (d *database) isSQLite() bool {
	if traits := d.traits.Load(); traits != nil {
		return traits.isSQLite
	}
	return strings.Contains(strings.ToLower(fmt.Sprintf("%T", d.db.Driver())), "sqlite")
}

// Endpoint implements [outage.Client].
func (s *typedSink[T]) Endpoint() outage.Endpoint { return s.database.endpoint() }

func (d *database) endpoint() outage.Endpoint {
	return outage.Endpoint{Address: outage.AddressOfDatabase(d.db), HasConnected: func() bool { return d.traits.Load() != nil }}
}

// Endpoint implements [outage.Client].
func (in sourceInput) Endpoint() outage.Endpoint {
	return outage.Endpoint{Address: outage.AddressOfDatabase(in.db)}
}
