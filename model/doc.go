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
// The remaining names are exported only because the library's transforms and runners are in other packages. Each is
// marked "Not for users". A program never needs them: it builds its own transforms from package transforms, and its own
// connectors from packages source and sink.
//
// A transform adds itself to the graph with these:
//
//   - add a node: [Pipeline.Add] takes a [Definition] of [Input] collections; [Add1] and [OutputOf] type its outputs
//   - report a construction error at the user's line: [Pipeline.Fail], [UserSite]
//   - name a helper transform after its main transform: [Pipeline.Beside]
//   - accept an option that only some transforms support: [Request], [Requesting], [PartRequests]
//   - forward a [LateData] option within a composite transform: [PartLate], [PartLateOf], [GiveLate]
//   - declare a user metric: [Pipeline.AddMetric]
//
// A runner reads the finished graph with these:
//
//   - the transforms: [Pipeline.Nodes], and each [Node] with its [Class] and [Traits]
//   - the untyped collections: [Pipeline.Collections], [PCollection.Collection], and each [Collection] with its
//     [Windowing] and [Consumer] list
//   - the names that match transforms to saved state: [Numbered], [Pipeline.Numbered], [Pipeline.PartOf], [Renaming],
//     [Pipeline.Renamings], [Pipeline.Owners]
//   - the user metrics: [Pipeline.Metrics]
//   - a copy of the graph with added shuffles: [Pipeline.Spread]
//
// The engine evaluates triggers with [TriggerTree], [NewTriggerTree], [Wakeups] and [TriggerContext.Set].
package model
