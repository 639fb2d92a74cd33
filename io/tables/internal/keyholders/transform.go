package keyholders

import (
	"context"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// Resolve returns the upserts for the changes of each declared key. The function locate describes a key in a warning.
//
// State: the row and the identity of each holder, except for events with [Event.IsUnique].
func Resolve(changes model.PCollection[model.KV[value.Row, Change]], locate func(key value.Row) string, name model.Option) model.PCollection[Upsert] {
	r := &resolver{state: state.NewValue[keyState]("holders"), expiry: state.NewEventTimer("early"), locate: locate}
	return transforms.ParDoKeyed(changes, transforms.KeyedDoFn[value.Row, Change, Upsert](r), name)
}

type resolver struct {
	state state.Value[keyState]
	// expiry fires when the watermark passes the first early departure, because every partition has then been read that far.
	expiry state.EventTimer
	locate func(key value.Row) string
}

func (r *resolver) Cells() []state.Cell { return []state.Cell{r.state, r.expiry} }

// StateIsOptional implements describe.OptionalState, because the events of a row without a holder still reach the table.
func (r *resolver) StateIsOptional() {}

func (r *resolver) Process(ctx context.Context, e *transforms.Keyed[value.Row, Change], out transforms.Output[Upsert]) error {
	s := r.state.Get(e)
	early := len(s.Early)
	result := s.apply(&e.Value, e.Timestamp)
	r.store(e, s)
	if len(s.Early) != early {
		r.scheduleExpiry(e, s)
	}

	if result.doubt != noDoubt {
		w := warnings[result.doubt]
		if log := warncode.ChangesAmbiguous.Report(ctx, w.message); log.Enabled(ctx, slog.LevelWarn) {
			log.Warn(w.message, "row", r.locate(e.Key), "to do", w.remedy)
		}
	}
	if result.Row != "" {
		out.EmitAt(result.at, result.Upsert)
	}
	return nil
}

func (r *resolver) OnTimer(_ context.Context, f *transforms.Firing[value.Row], _ transforms.Output[Upsert]) error {
	s := r.state.Get(f)
	s.Early = slices.DeleteFunc(s.Early, func(d earlyDeparture) bool { return d.At < f.At })
	r.store(f, s)
	r.scheduleExpiry(f, s)
	return nil
}

func (r *resolver) store(scope state.Scope, s keyState) {
	if s.isEmpty() {
		r.state.Clear(scope)
	} else {
		r.state.Set(scope, s)
	}
}

func (r *resolver) scheduleExpiry(scope state.Scope, s keyState) {
	first := model.EndOfGlobalWindow
	for _, d := range s.Early {
		first = min(first, d.At+1)
	}
	if first < model.GlobalWindow.MaxTimestamp() {
		r.expiry.Set(scope, first)
	} else {
		r.expiry.Clear(scope)
	}
}

// warnings describes each doubt. None is an error, because ordinary tables have the same events.
var warnings = [doubts]struct{ message, remedy string }{
	assumedTruncated: {
		"a row is discarded, because another row was inserted with its record key; this is correct after a TRUNCATE or repeated events",
		"if rows share record keys, set provide.transaction.metadata=true in Debezium, and take a new snapshot",
	},
	assumedSameRow: {
		"a row is replaced or deleted, although the event describes another row with its record key; this is correct for partial rows or repeated events",
		"if rows share record keys, take a new snapshot with Debezium; otherwise set unique_record_keys = true",
	},
	assumedOtherRow: {
		"a row is kept, because the event describes another row with its key; this is correct unless the row has changed without an event",
		"after ALTER TABLE has changed values, take a new snapshot with Debezium, or set its provide.transaction.metadata=true",
	},
	assumedPresent: {
		"an older row returns, because a later row has left its key; this is correct unless a TRUNCATE has removed the older row",
		"set provide.transaction.metadata=true in Debezium",
	},
	assumedUnheld: {
		"a row without a stored holder has changed its key; FOR SYSTEM_TIME AS OF may find it under the former key, and such rows are lost if another row takes their key and leaves it",
		"unless the event is repeated or out of order, take a new snapshot with Debezium",
	},
	assumedAllRows: {
		"several rows with one key are removed, because the event does not identify its former row; this is correct after repeated events, or a TRUNCATE, whose other rows remain",
		"if rows share keys, set REPLICA IDENTITY FULL on the source table, and take a new snapshot",
	},
	foundTruncated: {
		"a row has left the source without an event; unless events were repeated, the table keeps the other rows of that TRUNCATE",
		"read a new snapshot from an empty topic, and set skipped.operations=none in Debezium",
	},
	assumedShared: {
		"an older row remains after a deletion with its record key; this is correct unless a TRUNCATE has removed that row",
		"if rows never share record keys, set unique_record_keys = true, and read the topic again",
	},
}
