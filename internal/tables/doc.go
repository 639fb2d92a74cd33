// Package tables has the operators of tables, and the indexes that they share with windows that have retractions.
//
// A table is a collection in the global window whose rows are replaced or deleted by retractions. Its operators receive
// batches of changes, and emit the changes of their results. They have no triggers, windows or timers.
//
//   - [Aggregate] keeps an accumulator and a result for each key. It computes combines, Distinct, Top, GroupByKey and joins.
//   - [Index] finds equal values in a list. [ValueIndex] and [Positions] adapt it to lists that are changed in different ways.
//   - [Tree] recomputes a combine that cannot subtract, such as a maximum, from partial accumulators.
//   - [JoinIndex] links each result of a join to its rows, so that a change retracts only its own results.
//
// Keys, values and results are passed as pointers in interfaces, so that none of this code is compiled for each user type.
// Package engine connects an Aggregate to a task, and encodes its state.
//
// Invariant: like the engine, this package is deterministic, and does no I/O. Indexes are never stored. They are built
// again at the first change after their key has been loaded.
package tables
