package sqlio

import (
	"context"
	"errors"

	"github.com/millrace/millrace/internal/util/outage"
)

// whileServerAnswers runs call, and cancels it with an outage if the server stops answering. A commit is safe to repeat,
// because its tokens show whether the server has executed it.
func (d *database) whileServerAnswers(ctx context.Context, call func(context.Context) error) error {
	if traits := d.traits.Load(); traits != nil && traits.isSQLite { // a wrapper can hide the name of its driver
		return call(ctx)
	}
	err := d.watchdog.Run(ctx, d.db, "the database sink "+d.name, call)
	if errors.Is(err, outage.ErrNoAnswer) {
		return d.wrap(err)
	}
	return err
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
