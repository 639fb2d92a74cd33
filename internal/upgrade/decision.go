package upgrade

// A Decision is the result of [Decide].
type Decision struct {
	// Changes are in pipeline order, followed by the state that only the old job has.
	Changes []Change
	// FromStreams holds the consumers of streams that an edit may have affected.
	FromStreams []Ref

	// The remaining fields are set only for a checkpoint.

	// Unverified describes the existing consumers whose results may differ from those of a run from scratch.
	Unverified []Warning
	// Rebuilt holds the inputs whose state is discarded and filled from tables. Corrected holds the mirrors that receive
	// the differences between their ledgers and their tables. Adopted holds the inputs whose digests and ledgers are
	// replaced without any effect on the consumer. Seeded holds the mirrors that have no ledger yet, and whose ledger must
	// be filled from the tables before these are rebuilt.
	Rebuilt, Corrected, Adopted, Seeded []*Input
	// Work is indexed by [Input.ID], and Outcomes by [Node.ID].
	Work     []Work
	Outcomes []Outcome
	// IsUnchanged is set if the old job had the same executable, arguments and graph.
	IsUnchanged bool
	// IsPrecautionary is set if something is rebuilt or corrected, but only as a precaution.
	IsPrecautionary bool

	// Verifiable holds the inputs whose digests a [Replay] of TablesToReplay can compute. NeedsReplay is set if the graph has
	// changed so that the job needs those digests. The runner then decides again.
	Verifiable     []*Input
	TablesToReplay []*Node
	NeedsReplay    bool
	// Suspects holds the inputs about which the runner should look for a [Doubt] before it acts.
	Suspects []*Input
	// DroppedBuffers names the dropped states in which elements may wait for a side input. The runner must look for
	// [Evidence.Waiting] before it acts.
	DroppedBuffers []string
}

// A Verdict is what happens to the state of a source, sink or transform. See runners.Verdict.
type Verdict uint8

// The verdicts.
const (
	Kept Verdict = iota + 1
	Migrated
	New
	Dropped
	Refused
	Rebuilt
)

// An Item is the kind of thing that a change concerns.
type Item string

// The items.
const (
	Source Item = "source"
	State  Item = "state"
	Sink   Item = "sink"
)

// A Change is the decision about one source, sink or state. It has the fields of runners.PlanChange, before they are worded.
type Change struct {
	Verdict                     Verdict
	What                        Item
	Name, Site                  string
	Subject                     *Note
	Details                     []*Note
	Lost                        []Loss
	Derived, Corrected          bool
	Partial, Unverified, Remedy *Note
	// IsReminder is set if an earlier start of the same program has warned about Unverified.
	IsReminder bool
	// IsAccepted is set if -allow-partial names the unverified consumer.
	IsAccepted bool
}

// A Warning states why the results of a consumer may be wrong.
type Warning struct {
	Consumer Ref
	Note     *Note
}

// Work describes how a runner brings one input up to date.
type Work struct {
	// Saved is the old job's record of the input, or nil. Its taps are in the order of the input's.
	Saved *TableInput
	// Tables are the stored tables that fill the input. A new mirror also receives the rows of UntappedTables directly.
	Tables, UntappedTables []*Node
	// Rewrites is set if a correction includes the unchanged rows.
	Rewrites bool
	// KeepsRecord is set if the input seems stale but is left as it is, together with its digests and ledgers.
	KeepsRecord bool
	// FillsVersions is set if the input receives the rows of [Input.VersionTable].
	FillsVersions bool
	// FillsKeyStage is set if a runner without rebuilds must fill the input from its tables when it imports the checkpoint.
	FillsKeyStage bool
	// AwaitsSources is set if the rebuilt rows are provisional, because a source has not been read. They may fail meanwhile.
	// IsDeferred is set if the input must then receive nothing, and is corrected once its sources have loaded.
	AwaitsSources, IsDeferred bool
	// IsDeferrable is set if the runner may treat the input as deferred, as for a sink that commits together with such an input.
	IsDeferrable bool
	// MustKeepRows is set if the runner must check that the rebuild gives the input the rows that it has. If not, the runner
	// discards the rebuild, and decides again with [Evidence.ChangedByRebuild].
	MustKeepRows bool
	// Comparison is set for a sink with a [Destination].
	Comparison Comparison

	// These are the fields of the input's next [TableInput].
	Revisions         string
	Stale, Unverified *Note
}

// A Comparison states whether a mirror is compared with its destination.
type Comparison struct {
	// Saved is the old job's record of the destination, or nil.
	Saved *Destination
	// IsNew is set if the job has not yet written to the destination with its current key.
	IsNew bool
	// IsNeeded is set if the destination may have rows that the ledger does not account for.
	IsNeeded bool
	// WasRequested is set if -rebuild applies to the mirror.
	WasRequested bool
	// Obstacle is the reason why the destination may rightly have rows that the ledger lacks, or nil.
	Obstacle *Note
}

// An Outcome describes a transform after the upgrade.
type Outcome struct {
	IsRebuilt bool
	Partial   *Partial
	// RetainsRows is set for a table that has all its rows, and will keep them after its input has ended.
	RetainsRows bool
	// HasZonedTimes is set for a table whose stored times have lost their zones.
	HasZonedTimes bool
}
