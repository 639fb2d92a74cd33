// Package schema describes the types of an operator's state, and the differences between a stored description and
// the current one. The state backend and the distributed runners use it to check upgrades.
//
// Invariant: the text form is stored in checkpoints, so [Parse] accepts every text that [Schema.Text] ever returned.
package schema

import (
	"slices"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model/coder"
)

// A Schema describes the encoding of a declared state. Its text form is stored with the state.
type Schema struct {
	Key, Value *coder.Schema
	// Frame is the schema of the operator's metadata for each value, or nil.
	Frame *coder.Schema
	// EmittedPanes is the schema of the panes that an aggregation retains for retraction, or nil.
	EmittedPanes *coder.Schema
	// Cells and Timers describe a DoFn's state cells and timers, in stored order.
	Cells  []StateCellSchema
	Timers []TimerSchema
}

// A StateCellSchema describes a state cell of a DoFn.
type StateCellSchema struct {
	Name, Kind string
	Expires    bool
	// Clock is the time domain of the TTL. It is "" if there is no TTL or an older version saved the state.
	Clock string
	Types []binding.TypeSpec
}

// A TimerSchema describes a timer of a DoFn.
type TimerSchema struct {
	Name, Clock string
	Family      bool
}

// An Upgrade describes how state saved by another pipeline version is migrated.
type Upgrade struct {
	// Cell is the name of the declared state.
	Cell string
	// Fresh is set if there is no saved state.
	Fresh bool
	// Changes lists the fields that are converted when read.
	Changes []string
	// Lost lists the fields whose values this upgrade discards.
	Lost []DiscardedField
	// Added and Dropped list a DoFn's new and removed state cells and timers. The contents of removed ones are lost.
	Added, Dropped []string
	// Incompatible is the reason why the state is incompatible, or nil.
	Incompatible error
}

// AppendUnique appends line to list unless it is already present.
func (u *Upgrade) AppendUnique(list *[]string, line string) {
	if !slices.Contains(*list, line) {
		*list = append(*list, line)
	}
}
