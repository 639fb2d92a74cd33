package upgrade

// A Reason is the type of a [Note]. Package explain has the text of each. The numbers are not stored.
type Reason uint16

// The reasons. Those that end in Advice are remedies.
const (
	// Verbatim has one text, and Both has two notes.
	Verbatim Reason = iota + 1
	Both

	// Sources and sinks in a checkpoint.
	ResumesSplits
	ReadsFromStart
	DropsPosition
	DropsPendingOutput
	DropsExistingOutput
	OtherConnector
	PendingOutputOfOtherSink
	AllowChangedIOAdvice
	FormerDestinationAdvice
	MisdirectedOutput

	// State in a checkpoint.
	KindInWindows
	RenamedFrom
	OtherKind
	OtherWindows
	ChangedWhileFiring
	AddedCell
	OtherLateness
	OtherTrigger
	DefaultTrigger
	SwappedInputs
	SwappedConsumers
	OtherNumberOfUnnamed

	// Why a consumer of a table is stale.
	NewRevision
	EditedStatement
	MovedDestination
	OtherDestinationKey
	NewConsumer
	IncompatibleState
	AmbiguousState
	Requested
	PendingCorrections
	WasFedByStream
	OtherOrigins
	SwitchedChangelog
	EditedSQL
	OtherRows
	OtherIntervals
	OtherRowsOrTimestamps
	OtherTransforms
	OtherCombiner
	OtherResults
	WasExempted
	NoDigests
	VaryingResults
	FeedsRebuilt
	InputIsRebuilt
	NeedsBoundedInput
	HoldsBoundedInput

	// Why a consumer cannot be rebuilt or corrected.
	SharesStateWithStream
	WouldCountTwice
	NoLedgerOfUnencodable
	HoldsStream
	ExpiredWindows
	NoRecordOfOrigin
	OriginStoresNoRows
	NoRecordOfElements
	NoLedger
	LostTable
	WouldAddRowsAgain
	UncorrectableRows
	UnconvertibleRows
	ReleasedRows

	// Rebuilds and their refusals.
	CannotRebuild
	AmbiguousNewConsumer
	NameNewConsumerAdvice
	MustRebuild
	FromEmptyTables
	UnknownName
	FromTables
	TableOfSize
	Filled
	CorrectedFrom
	CorrectedAfterLoad
	DestinationIs
	FilledWithVersions
	DropsWaitingEvents
	InheritedVersions
	ConsumersAdvice
	RecomputeAdvice
	UndoOrRenameAdvice
	BoundedStateAdvice
	BoundedSinkAdvice
	PermitRebuildAdvice

	// Partial results.
	Exempt
	KeepsEarlierResults
	NotCorrected
	OmitsEarlierInput
	OmitsInputUntil
	WithholdsWindows
	IncompleteWindows
	MissedVersions

	// Unverified results.
	NotDeterministic
	ReadsRetractions
	RemovesRows
	LostZones
	UnknownZones
	EarlierEdit
	EarlierExemption
	InputWasRebuilt
	UnreliableLedger
	IgnoredDifference
	DifferenceWithoutEdit
	OmittedPrecaution
	FormerKeys
	OtherSinkKeysAdvice
	OtherSinkKeys
	UnencodableRows
	UncheckedReleasedRows
	UncheckedUnstoredRows
	UncheckedWithoutLedger
	UncheckedFunctions
	TransformAt
	ReviseAdvice
	NewApplicationAdvice
	NewDirectoryAdvice
	RenameSinkAdvice
	RenameAdvice
	RebuildAdvice
	EmptyDestinationAdvice
	RereadApplicationAdvice
	RereadDirectoryAdvice

	// Why a mirror is not compared with its destination.
	RowsFromSideInput
	RowsNotKept
	RowsWithoutKeys
	TableHasReleasedRows
	PartialUpstream
	ExemptUpstream
	DelayedUpstream

	// Edits of SQL.
	AmbiguousMatch
	MovedSides
	EditedGeneratedColumn
	UnrecordedMatch
	UndoOrAcceptAdvice
	MissedStream
	MatchedByPosition
	KeepsWrittenRows
	EditedFilters
	UnsharedGeneratedColumn
	AddedAggregates
	RemovedAggregates
	StoredRowsOf
	UndoAdvice
	TableOptionsAdvice

	// Parts of SQL statements whose state cannot move.
	StateOfOtherTables
	IndistinguishablePart
	StateOfOtherPart
	MovedParts
	FormerPartOf

	// The stages of Kafka workers.
	StageOfOtherKind
	StageInOtherWindows
	AmbiguousStage
	UnreadableInFlight
	Relocated
	AllowRelocationAdvice
	OtherSink
	SinkWithOwnName
	RenameOtherSinkAdvice
	MisroutedElements
	DestinationGetsChanges
	DestinationNeedsRows
	WouldMissRows
	WouldMissVersions
	Rewired
	NotRebuilt
	UpgradeAdvice
	UpgradeMirrorAdvice
	UpgradePartsAdvice
	UpgradeDroppedAdvice
	UpgradeStateAdvice

	// What Kafka workers find when they check functions.
	NoDigestsInVersion
	OriginStoresSomeRows
	UnencodableOrigin
	AfterReshuffle
	FailsOnStoredRow
	OtherRowType
	VaryingRows
	OtherRowsOf
	OtherRowsWithUnknownKeys
	OtherValuesOf
	UncheckedByWorkers
	KeepsFormerValues

	// A checkpoint that Kafka workers restore.
	UnknownProgram
	OtherProgram
	UncheckedByRestore
	UpgradeFirstAdvice

	// A stage that restores its own log.
	SavepointHasOtherStage
	SavepointHasOtherKind
	SavepointHasOtherWindows
	SavepointHasFewerUnnamed
	SavepointHasSwappedState
	SavepointHasOtherPart
	SavepointHasOtherSQL
	SavepointLacksReader
	SavepointHasOtherRows
	SavepointIsUnverified
	SavepointWasUnverified
	StartWithoutSavepointAdvice
	SavepointIsUnreadable
	SavepointHasMoreState
)
