// Package model describes a pipeline: its collections, the transforms between
// them, and how each collection is cut into windows and panes. It builds the
// graph and checks it; it knows nothing of how a graph runs.
//
// All other packages may import this one, and it imports none of them.
// Its invariant: each node of the graph is sound. A mistake made while
// building is recorded once, with the user's line, and makes no node. Nor do the
// transforms that are applied to its result, and they report nothing: the mistake
// is reported once.
//
// # For programs
//
// Programs write these names as model.X:
//
//   - the graph: [Pipeline], [PCollection], [KV], and the options [Name], [FormerName]
//     and [WithRetractions]; [Pipeline.ScopeName] and [Pipeline.InScope] for a transform that is made of others
//   - time: [Timestamp] and [NoTimestamp], [Window], [Pane], and [Meta], which has all three of an [Element]
//   - windowing: [WindowingStrategy], with [PaneMode], [PaneBehavior] and
//     [TimestampCombiner]; [LateData] for what is dropped
//   - [Combiner]; [Inverter] for one that takes values out again, and [Unmerger] for one that takes accumulators out
//   - what goes wrong: [BuildError], [UserError], [SourceError], each with its [Site]
//
// # For authors of windows and triggers
//
// These are the interfaces to implement:
//
//   - [WindowFn], and what one may be as well: [MergingWindowFn], [OverlapMerging],
//     [SlicingWindowFn], [ElementWindowFn]
//   - [Trigger], with [TriggerContext] and [TriggerCell]
//
// # Not for users
//
// Some names are exported only because verbs and runners are in other packages. A
// program needs none of them, and the doc of each says so. They are in the files internal_*.go:
//
//   - the graph: [Node], [Collection] and [Windowing], with all that these are made of
//   - how verbs add to it: [Definition], [Pipeline.Add], [Request], [UserSite] and their helpers
//   - how the engine asks triggers: [TriggerTree] and [Wakeups]
package model
