// Package transforms provides the operations from which pipelines are built: functions from typed PCollections to
// typed PCollections (see package model).
//
// Each transform documents its schematic type, such as PCollection[T] -> PCollection[U], and its state. A window
// expires, releasing that state, when the watermark reaches its end plus the allowed lateness. Calling a transform
// only adds a node to the pipeline. An invalid argument is recorded as a construction error with the caller's line,
// and downstream transforms are omitted.
//
// Tasks call user functions concurrently, so shared variables need a lock. A function must not modify its input
// elements, which other transforms may also receive, or a value that it has emitted. streamtest.CheckContracts
// reports both. A panic fails the job.
//
// # Reading and writing
//
//   - read a source: [Read], or [Backfill] for history followed by a live stream
//   - create elements: [Create], [CreateList], [GenerateSequence], [Impulse], [PeriodicImpulse]
//   - write or consume elements: [Write], [Print], [ForEach], [ForEachElement]
//
// The connectors under io have shorter forms, such as textio.Read.
//
// # Transforming single elements
//
//   - convert or select: [Map], [MapElement], [FlatMap], [Filter], [FilterMap]
//   - emit any number of results, to one or more outputs: [Do], [Do2], [Do3], or [ParDo] with setup and teardown
//   - add, remove or exchange keys: [KeyBy], [Keys], [Values], [Swap]
//   - merge or split collections: [Flatten], [Partition]
//
// # Handling failures and calling services
//
//   - call a function that can fail: [TryMap]
//   - call a service: [Async], [AsyncBatches], with [LimitRate] or [GroupIntoBatches] upstream
//   - continue without the failed elements: [DeadLetters]
//   - classify an error: [Permanent], [NoDeadLetter], [ErrSkip]
//
// # Time and windows
//
//   - set event times: [WithTimestamps], and [SplitAhead] to divert those in the future
//   - set windows and triggers: [Window], and [EachPane] to count every pane downstream
//   - order or delay elements: [OrderByTime], [Wait]
//   - process time series: [CombineOver] for running aggregates, [TimeWeightedMean], [FillGaps] with [Linear],
//     [DetectSilence] for keys without recent elements
//   - detect sequences of events: [MatchPattern], [GroupIntoSessions]
//
// # Aggregating
//
//   - per key and window: [CombinePerKey], [Reduce] with [Add], [Count], [LatestPerKey], [SamplePerKey], [GroupByKey]
//   - per window: [CombineGlobally], [Sample]
//   - combiners: [Sum], [Counting], [Mean], [Min], [Max], [Top]; [Field] and [Combine2] compose them
//   - remove duplicates: [Distinct] per window, [Deduplicate] or [DeduplicateByProcessingTime] for a period
//
// # Joining
//
//   - by key and window, or two tables: [Join], [LeftJoin], [FullJoin], [SemiJoin], [AntiJoin], with the option [On]
//   - events that are close in time: [JoinWithin], [LeftJoinWithin], [FullJoinWithin]
//   - an event with the version valid at its time: [JoinAsOf], with the options [ValidFor] and [HistoryRetention]
//   - a row with the row that it references: [JoinByForeignKey], [LeftJoinByForeignKey]
//   - all values of a key from several inputs: [CoGroup], [CoGroup3], [CoGroup4], [CoGroup5]
//
// # Tables
//
//   - build a table from a stream: [Table], [UpsertTable] with deletions, [MergeTable] with partial updates,
//     [ExpiringTable] with a time to live
//   - keep the latest row of each key: [LatestRow]
//   - keep rows for a period of processing time: [FilterByTime]
//   - reduce the update rate: [Suppress], or [NetChanges] for a sink
//   - keep the other rows of a mirror's destination: [SharedDestination]
//   - convert a table to a changelog: [Changes]
//   - declare that a function maps keys one-to-one: [KeepsKeys]
//
// # Side inputs
//
//   - create one: [AsSingleton], [AsSingletonOr], [AsIterable], [AsMap], [AsMultimap], and [Both] for two
//   - read one: [MapWith], [FilterWith], [DoWith]; in a function with state, [WithSide] and [SideValue], [SideValueIn]
//
// # Custom transforms, parallelism and tests
//
//   - keep state per key: [DoKeyed], or [ParDoKeyed] with timers, or [CoParDoKeyed] with two inputs;
//     [SideOutput] for several outputs
//   - name a group of transforms: [Composite]
//   - balance the load: [Reshuffle], [SpreadHotKeys]
//   - call a user function in a unit test: [OutputTo], [MapViewOf], [MultimapViewOf]
package transforms
