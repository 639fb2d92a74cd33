package describe

import "github.com/millrace/millrace/internal/sinkcontract/mirror"

// abridgeLedger lets the ledger of a sink that deletes by key omit the rest of each row. A correction then retracts key
// rows, so no user code may lie between the tap and the sink.
func (in *Input) abridgeLedger() {
	keyRows := mirror.KeyRowsOf(sinkOf(in.Node))
	if keyRows == nil || len(in.Taps) != 1 || len(in.untapped) > 0 || len(in.unchecked) > 0 {
		return
	}
	tap := in.Taps[0]
	feedsSink := tap.Edge == in.Consumer || tap.Edge.Node.Traits.EmitsChanges
	if feedsSink && tap.KeepsRows && !tap.KeepsOrigin && tap.Coder.Type() == keyRows.Type {
		tap.Abridge(keyRows.Copy)
	}
}
