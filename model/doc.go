// Package model describes a pipeline: its collections, the transforms between them, and the windowing of each
// collection. It builds and validates the graph, and is independent of how the graph is executed.
//
// Any other package may import this one, which imports none of them. Invariant: every node of the graph is valid. A
// construction error is recorded once, with the source line of the user's call, and adds no node. Transforms applied to
// the failed transform's output are omitted without further errors.
//
// # For programs
//
// Programs use these names:
//
//   - the graph: [Pipeline], [PCollection], [KV], and the options [Name], [FormerName] and [WithRetractions];
//     [Pipeline.ScopeName] and [Pipeline.InScope] for composite transforms
//   - time: [Timestamp] and [NoTimestamp], [Window], [Pane], and [Meta], which holds all three for an [Element]
//   - windowing: [WindowingStrategy], with [PaneMode], [PaneBehavior] and [TimestampCombiner]; [LateData] for
//     dropped elements
//   - aggregation: [Combiner], optionally an [Inverter] or [Unmerger]
//   - errors: [BuildError], [UserError] and [SourceError], each with its [Site]
//
// # For authors of windows and triggers
//
// These are the interfaces to implement:
//
//   - [WindowFn], and optionally [MergingWindowFn], [OverlapMerging], [SlicingWindowFn] and [ElementWindowFn]
//   - [Trigger], with [TriggerContext] and [TriggerCell]
//
// # Not for users
//
// Some names are exported only because transforms and runners are in other packages. They are declared in the files
// internal_*.go and marked "Not for users":
//
//   - the graph: [Node], [Collection], [Windowing] and their parts
//   - graph construction: [Definition], [Pipeline.Add], [Request], [UserSite] and their helpers
//   - trigger evaluation: [TriggerTree] and [Wakeups]
package model
