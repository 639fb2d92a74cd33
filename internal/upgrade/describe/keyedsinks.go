package describe

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// This file finds the sinks that apply changes by key. Their ledgers record what the destination holds under each key,
// which stays known even if retractions differ from their rows.

// describeDestination sets the key and the [engine.DestinationKind] of a mirror's tap.
func (in *Input) describeDestination() {
	if !in.Mirror || len(in.Taps) != 1 || len(in.untapped) > 0 {
		return
	}
	tap := in.Taps[0]
	switch {
	case takesUpserts(in.Node) && tap.Edge == in.Consumer:
		// Write keeps only the latest row of each key, unless the keys are unique already.
		tap.Destination = engine.UniqueKeys
	case in.mirrorsChangesOf(tap):
		if key := mirrorKeyOf(in.Node); key != nil && !tap.HasKey() {
			tap.UseSinkKey(key)
		}
		if !tap.HasKey() {
			return
		}
		tap.Destination = engine.SharedKeys
		if in.ExpectsUniqueKeys() && !sharesKeysBetweenBarriers(in.Node) {
			tap.Destination = engine.UniqueKeys
		}
	}
}

// mirrorsChangesOf reports whether the consumer is a [sink.Mirroring] that receives the unmodified changelog of the rows
// at a tap.
func (in *Input) mirrorsChangesOf(tap *engine.Tap) bool {
	_, mirrors := sinkOf(in.Node).(sink.Mirroring)
	return mirrors && tap.Edge.Node.Traits.EmitsChanges && len(in.unchecked) == 0
}

// hasKeyedLedger reports whether the input's ledger follows the keys of its destination.
func (in *Input) hasKeyedLedger() bool {
	return slices.ContainsFunc(in.Taps, func(tap *engine.Tap) bool { return tap.Destination != engine.CountsRows })
}

// sharesKeysBetweenBarriers reports whether the last change that reaches n may not have the row of its key.
func sharesKeysBetweenBarriers(n *model.Node) bool {
	s, ok := sinkOf(n).(mirror.UniqueKeySink)
	return ok && s.AssumesUniqueKeys()
}

func takesUpserts(n *model.Node) bool {
	w, ok := n.Spec.(interface{ TakesUpserts() bool })
	return ok && w.TakesUpserts()
}

// sinkOf returns the sink that n writes to, or nil.
func sinkOf(n *model.Node) any {
	if w, ok := n.Spec.(interface{ Writes() any }); ok {
		return w.Writes()
	}
	return nil
}

// hasOwnKey reports whether the sink n identifies rows by another key than that of a model.KV.
func hasOwnKey(n *model.Node) bool {
	if s, ok := sinkOf(n).(mirror.KeyedSink); ok {
		if keys := s.RowKeys(); keys != nil {
			return !keys.IsKVKey
		}
	}
	return mirrorKeyOf(n) != nil
}

// mirrorKeyOf returns the function by which the sink n identifies rows, or nil if it has none of its own.
func mirrorKeyOf(n *model.Node) func(dst []byte, row any) ([]byte, error) {
	s, ok := sinkOf(n).(interface {
		MirrorKey() func([]byte, any) ([]byte, error)
	})
	if !ok {
		return nil
	}
	return s.MirrorKey()
}
