// Package aggregation has the engine's operators for Combine, GroupByKey, CoGroup and joins by key. Start with group.go.
// The windowing strategy selects one of three operators (operators.go), so unused features add no overhead:
//
//   - alignedWindowOp (aligned*.go, sliding*.go) aggregates aligned windows under the default trigger.
//   - tableOp (table*.go, deferred.go) aggregates and joins tables. It connects a task to an Aggregate of package tables,
//     which also has the indexes that triggerOp uses for windows with many retained values.
//   - triggerOp (trigger.go and most other files) aggregates with merging windows, other triggers or retractions.
//
// A GroupByKey may fire a group that is larger than memory (spool.go).
//
// A sender may pre-aggregate its elements (lift.go, preaggregate.go). The operators refer to keys and accumulators by table
// index ([backend.Entry]), and share the generic code in typed.go and the stored forms in saved.go.
//
// Invariant: the operators emit the panes that testing/suites/internal/reference defines.
package aggregation
