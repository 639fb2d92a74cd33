package upgrade

// Evidence holds the facts that a runner finds by running the program's code or reading the state. Any part may be missing.
type Evidence struct {
	Matching Matching
	// IsOldProgram is set if this program has just saved the state, so that nothing has been edited.
	IsOldProgram bool
	// Stages describes how the stored state fits each stage, by the stage's first transform.
	Stages map[*Node]StageFit
	// Resumptions holds the answers of the sources whose descriptions have changed.
	Resumptions map[*Node]Resumption
	// Rows describes how the rows in ledgers fit their current types.
	Rows map[StoredRows]RowFit

	// Replay and Doubts come from the tables of a checkpoint, and Functions from those of the Kafka runner's key groups.
	Replay    *Replay
	Doubts    map[*Input]Doubt
	Functions *FunctionCheck
	// Waiting holds those of [Decision.DroppedBuffers] that have elements.
	Waiting map[string]bool
	// ChangedByRebuild is an input that has failed the check of [Work.MustKeepRows], or nil.
	ChangedByRebuild *Input
}

// A StageFit describes how stored state fits the types of a stage.
type StageFit struct {
	States []StateFit
	// Undeclared names the states in a stage's log that the stage no longer has.
	Undeclared []string
	// InFlightFailure, if not empty, is the reason why the stage cannot decode the elements that the old job has sent.
	InFlightFailure string
	// IsMisrouted is set if those elements may be meant for another sink.
	IsMisrouted bool
	// HasOtherSources is set if an input of the stage derives from other sources. It is for [Stored.HasOnlyStages].
	HasOtherSources bool
}

// A StateFit describes how one stored state fits its current type. Its texts come from the coders.
type StateFit struct {
	Cell string
	// Fresh is set if nothing is stored.
	Fresh bool
	// Changes lists the fields that are converted. Added and Dropped list the cells and timers of a stateful function.
	Changes, Added, Dropped []string
	Lost                    []Loss
	// Failure, if not empty, is the reason why the state cannot be read.
	Failure string
}

// A Loss is a field whose values are not carried over. See runners.Loss.
type Loss struct {
	StartsAtZero          bool
	In, Field, Type, Hint string
}

// A Resumption states whether the positions of a source are valid for its new input. Failure may explain why they are not.
type Resumption struct {
	Continues bool
	Failure   string
}

// StoredRows identifies the rows of a stored schema that a tap would continue.
type StoredRows struct {
	Tap    *Tap
	Schema string
}

// A RowFit is like a [StateFit], for the rows in a ledger. It is zero if their type is unchanged.
type RowFit struct {
	HasEvolved bool
	Failure    string
}

// A Replay is the result of replaying the checkpoint's tables through the current code.
type Replay struct {
	Tables  map[*Node]Replayed
	Digests map[*Tap]Digest
}

// Replayed describes the rows that a table has emitted again.
type Replayed struct {
	Rows int64
	// Outdated is set if the transform's function now gives other results than those that it retains. Varies is set if it
	// gives other results on each call. HasOffsets is set if a row has a time with an offset from UTC.
	Outdated, Varies, HasOffsets bool
}

// A Digest identifies a multiset of rows. Sample is the part of Sum that comes from one key group.
type Digest struct {
	Rows        int64
	Sum, Sample uint64
}
