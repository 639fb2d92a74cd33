// Package binding connects the state cells declared with package state to the host, which is the code that stores their
// contents: the engine, or state.Local in unit tests.
//
// Each cell has a [Declaration]. [Bind] assigns a DoFn's cells their indexes in a [Layout]. The host implements
// [Access] and passes a [Frame] to the DoFn as the Scope of each call. It keeps one [CellState] per cell, key and window,
// which the cell's [Spec] creates, encodes, merges and expires.
//
// The package does not depend on the concrete types of cell states, or on how they are stored. Invariant: only a cell's
// own methods and its Spec read or modify the contents of its cell states.
package binding
