package keyholders

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// Resolve returns the upserts for the changes of each declared key. The function locate describes a key in an error.
//
// A change fails the job if its result is right only provided that no row has changed without an event, unless
// hasCompleteEvents declares that.
//
// State: the row and the identity of each holder, except for events with [Event.IsUnique].
func Resolve(changes model.PCollection[model.KV[value.Row, Change]], hasCompleteEvents bool, locate func(key value.Row) string, name model.Option) model.PCollection[Upsert] {
	r := &resolver{state: state.NewValue[keyState]("holders"), expiry: state.NewEventTimer("early"), locate: locate, hasCompleteEvents: hasCompleteEvents}
	return transforms.ParDoKeyed(changes, transforms.KeyedDoFn[value.Row, Change, Upsert](r), name)
}

type resolver struct {
	state state.Value[keyState]
	// expiry fires when the watermark passes the first early departure, because every partition has then been read that far.
	expiry state.EventTimer
	locate func(key value.Row) string

	hasCompleteEvents bool
}

func (r *resolver) Cells() []state.Cell { return []state.Cell{r.state, r.expiry} }

// StateIsOptional implements describe.OptionalState, because the events of a row without a holder still reach the table.
func (r *resolver) StateIsOptional() {}

func (r *resolver) Process(ctx context.Context, e *transforms.Keyed[value.Row, Change], out transforms.Output[Upsert]) error {
	s := r.state.Get(e)
	early := len(s.Early)
	result := s.apply(&e.Value, e.Timestamp)
	if result.doubt != noDoubt && !r.hasCompleteEvents {
		if err := r.report(ctx, result.doubt, e.Key); err != nil {
			return err
		}
	}

	r.store(e, s)
	if len(s.Early) != early {
		r.scheduleExpiry(e, s)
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
