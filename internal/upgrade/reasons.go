package upgrade

// The parts that several texts share.
const (
	deterministicAdvice = "compute values such as the current time upstream of the table, or downstream of transforms.Changes"
	renameQueryAdvice   = "undo the edit; or give new names to the query (its view, its target table or its name in Go)"
	renameInputsAdvice  = " and to any bounded table or Go source that it reads, and start once with -allow-dropped-state; " +
		"or accept results that may be wrong (-allow-partial %q)"
	upgradeCommand  = `stop the workers, and run "millrace upgrade -dir DIR OLD [flags] -- NEW [flags]" with the command lines of an old and a new worker`
	upgradeOrAccept = "workers do not rebuild state; " + upgradeCommand + "; or accept results that may be wrong "
	orAcceptWindows = "or accept incomplete first windows (-allow-partial %q)"
	orLoseWaiting   = "or accept their loss (-allow-partial %q)"
	restoreFirst    = `restore the checkpoint with the program that has written it, stop that worker, and run "millrace upgrade -dir DIR OLD [flags] -- NEW [flags]"`
)

// The reasons. Those that end in Advice are remedies.
var (
	Verbatim = newReason("%s")
	Both     = newReason("%s; %s")

	// Sources and sinks in a checkpoint.
	ResumesSplits            = newReason("%s to resume")
	ReadsFromStart           = newReason("read from its beginning")
	DropsPosition            = newReason("its read position")
	DropsPendingOutput       = newReason("its prepared but uncommitted output")
	DropsExistingOutput      = newReason("its existing output, at the destination where %s writes now")
	OtherConnector           = newReason("the checkpoint was taken with %s, but this job has %s")
	PendingOutputOfOtherSink = newReason("the checkpoint has output for the former sink that may not be delivered yet; " +
		"start once with that sink and stop the job gracefully, or give this transform a new name (model.Name) and discard that output (-allow-dropped-state)")
	AllowChangedIOAdvice    = newReason("if this is intended, for example because files were moved, allow it (-allow-changed-io, or millrace.Options.AllowChangedIO)")
	FormerDestinationAdvice = newReason("start once with the former destination, and stop the job gracefully; " +
		"or give the sink a new name, and discard that output (-allow-dropped-state)")
	MisdirectedOutput = newReason("the checkpoint has output for %s that may not be delivered yet, and the sink now writes to %s")

	// State in a checkpoint.
	KindInWindows      = newReason("%s in windows %s")
	RenamedFrom        = newReason("renamed from %s")
	OtherKind          = newReason("it was saved by a %s, and the transform is now a %s")
	OtherWindows       = newReason("it was saved in windows %s, and they are now %s")
	ChangedWhileFiring = newReason("the lateness or trigger has changed, but the checkpoint was taken while windows or timers were firing; " +
		"resume with the old version, and stop it with a named savepoint")
	AddedCell      = newReason("%s is new")
	OtherLateness  = newReason("the lateness was %s and is now %s")
	OtherTrigger   = newReason("the trigger was %s and is now %s; it is reset in open windows")
	DefaultTrigger = newReason("the default")
	SwappedInputs  = newReason("the state probably belongs to another unnamed transform of this kind: this one's inputs used to feed the one at %s, which was called %s; " +
		"name each with model.Name, and give this one model.FormerName(%q)")
	SwappedConsumers = newReason("the state probably belongs to another unnamed transform of this kind: this one feeds the transforms that %s (%s) fed; " +
		"name each with model.Name, and give this one model.FormerName(%q), or model.FormerName(%q) if only their consumers were exchanged")
	OtherNumberOfUnnamed = newReason("there are %s unnamed transforms of this kind (%s), and there were %s (%s), so the state may belong to another one; " +
		"name each with model.Name, and give model.FormerName(%q) to the one that should restore this state")

	// Why a consumer of a table is stale.
	NewRevision           = newReason("its revision has changed")
	EditedStatement       = newReason("the SQL that it is computed from has been edited")
	MovedDestination      = newReason("its destination has moved, and receives all rows")
	OtherColumns          = newReason("the fields of its rows now have other columns, so it receives all rows")
	OtherDestinationKey   = newReason("the key of its destination has changed, so it receives all rows")
	NewConsumer           = newReason("it is new")
	NewInput              = newReason("it has a new input")
	IncompatibleState     = newReason("its types, windows or kind have changed")
	AmbiguousState        = newReason("it has no name, and its state may belong to another transform")
	Requested             = newReason("a rebuild was requested")
	PendingCorrections    = newReason("an earlier upgrade did not finish correcting it")
	WasFedByStream        = newReason("its input was not a table before")
	OtherOrigins          = newReason("its input now comes from other transforms")
	SwitchedChangelog     = newReason("its input has changed between a table and a changelog")
	EditedSQL             = newReason("the SQL that computes its input from a table has been edited")
	OtherRows             = newReason("the functions that feed it now give other rows")
	OtherIntervals        = newReason("its rows now have other intervals or timestamps")
	OtherRowsOrTimestamps = newReason("the functions that feed it now give other rows or timestamps")
	OtherTransforms       = newReason("the transforms that feed it have changed")
	OtherCombiner         = newReason("its combiner has changed")
	OtherResults          = newReason("its function now gives other results")
	WasExempted           = newReason("an earlier start exempted it from a rebuild")
	NoDigests             = newReason("the checkpoint has no digest of its input")
	VaryingResults        = newReason("its function is not deterministic, so a change to it cannot be detected")
	FeedsRebuilt          = newReason("it feeds %s")
	InputIsRebuilt        = newReason("its input from %s is rebuilt")
	NeedsBoundedInput     = newReason("the query now needs other rows or columns of a bounded input, which has been read already")
	HoldsBoundedInput     = newReason("it holds rows of a bounded input that the query no longer reads")

	// Why a consumer cannot be rebuilt or corrected.
	SharesStateWithStream = newReason("it also holds elements of a stream, which cannot be read again")
	WouldCountTwice       = newReason("the rows have already passed through %s, and it would count them twice if it received them again")
	NoLedgerOfUnencodable = newReason("its rows cannot be encoded, so there is no record of the ones that it has received")
	HoldsStream           = newReason("it also holds elements from %s, which cannot be read again")
	ExpiredWindows        = newReason("%s no longer has the results of its expired windows")
	NoRecordOfOrigin      = newReason("there is no record of the rows that it has received from %s")
	OriginStoresNoRows    = newReason("%s does not store the rows that it has emitted")
	NoRecordOfElements    = newReason("there is no record of the elements that it has received")
	AbridgedLedger        = newReason("the checkpoint has only the keys of the rows that it has received, and it now needs whole rows to delete them; " +
		"if it writes to another destination, give it another name; otherwise first start a version in which it receives the same rows, and stop it")
	NoLedger = newReason("the checkpoint has no record of the rows that it has received; " +
		"to create one, first start the previous pipeline on the direct runner of this Millrace release, and stop it")
	LostTable         = newReason("it no longer reads all the tables whose rows it has received")
	WouldAddRowsAgain = newReason("its state holds the rows of the table, which the changelog would add again")
	UncorrectableRows = newReason("its earlier rows were recorded in a form that the edited statement cannot correct")
	UnconvertibleRows = newReason("the rows that it has received cannot be converted to the new type: %s")
	ReleasedRows      = newReason("%s released its rows when its input ended")

	// Rebuilds and their refusals.
	CannotRebuild         = newReason("%s, but it cannot be rebuilt: %s")
	AmbiguousNewConsumer  = newReason("either it or the one at %s is new, and only the new one must receive the existing rows")
	NameNewConsumerAdvice = newReason("give the new one a name (model.Name)")
	MustRebuild           = newReason("%s, so it must be rebuilt %s")
	FromEmptyTables       = newReason("from tables that are new and empty")
	UnknownName           = newReason("%s names no transform that is computed from a table")
	FromTables            = newReason("from %s")
	TableOfSize           = newReason("%s (%s)")
	Filled                = newReason("filled %s")
	FilledKeyStage        = newReason("filled with the rows that its sink has received")
	CorrectedAfterLoad    = newReason("it keeps its rows until the new sources have loaded, and is then corrected")
	CorrectedFrom         = newReason("corrected %s")
	DestinationIs         = newReason("%s is %s")
	InheritedVersions     = newReason("it keeps the versions of its table")
	DropsWaitingEvents    = newReason("only the events that still wait for the watermark")
	FilledWithVersions    = newReason("filled from %s, which has only the latest version of each key")
	ConsumersAdvice       = newReason("the consumers of tables are %s; a table that is read from a stream can be rebuilt only by reading the stream again")
	RecomputeAdvice       = newReason("to compute it from the original input, give the sources and the stateful transforms upstream of it new names (model.Name), or use a new state directory; " +
		"or accept results that may be wrong (-allow-partial %q, or millrace.Options.AllowPartial)")
	UndoOrRenameAdvice  = newReason("undo the change; or give it a new name (model.Name), so that it starts from the rows that are stored now; %s")
	BoundedStateAdvice  = newReason(renameQueryAdvice + renameInputsAdvice)
	BoundedSinkAdvice   = newReason(renameQueryAdvice + ", to its sink" + renameInputsAdvice)
	PermitRebuildAdvice = newReason("rebuilds are forbidden; start without -forbid-rebuild (millrace.Options.ForbidRebuild), or undo the change")

	// Partial results.
	Exempt              = newReason("it is exempt from the rebuild, and may not reflect the current rows of its tables")
	KeepsEarlierResults = newReason("%s, but it cannot be rebuilt, and keeps what it has computed so far")
	NotCorrected        = newReason("the transforms that feed it have changed, and the checkpoint has no record of the rows that it has received; " +
		"these are not corrected")
	OmitsEarlierInput = newReason("its results omit the input from before the upgrade")
	OmitsInputUntil   = newReason("its results omit the input from before the upgrade, which has timestamps up to %s")
	WithholdsWindows  = newReason("its results are complete for windows that start after %s; earlier windows are withheld")
	IncompleteWindows = newReason("its results are complete only for windows that start after %s")

	// Temporal joins.
	WouldMissVersions    = newReason("it is new, and would find no version of a key until the key changes")
	UsesUnstoredColumns  = newReason("it uses columns that the job has not stored (%s), so an event from before the table is read again may find no row")
	StoreColumnsAdvice   = newReason("first run the former script with a materialized view that uses the columns")
	OrAcceptMissesAdvice = newReason("%s; or accept that events find no row (-allow-partial %q)")

	RereadVersionsAdvice = newReason("read the versions from a source with a new name, which reads its input again").
				inSQL("join with the same table under a new name, which reads its input again")

	// Incomplete windows.
	CannotWithhold = newReason("it is new, so its open windows lack the input from before the upgrade, and this runner cannot withhold their results")
	StillWithholds = newReason("its open windows lack the input from before an upgrade, and this runner cannot withhold their results")

	IncompleteWindowsAdvice = newReason("feed it from a source with a new name, which reads its input again; " + orAcceptWindows).
				inSQL("declare its table again under a new name, which reads its input again; " + orAcceptWindows)
	CloseWindowsAdvice = newReason("continue on the direct runner until those windows have closed; " + orAcceptWindows)

	// Unverified results.
	NotDeterministic = newReason("a function between the table and this consumer is not deterministic, so the stored rows were not applied again; " + deterministicAdvice)
	ReadsRetractions = newReason("a function appears to treat retractions differently from rows, so the stored rows do not show what this consumer should hold; " +
		"move that function downstream of transforms.Changes")
	RemovesRows = newReason("the upgrade removes rows from it, and a function that feeds it receives panes; " +
		"if that function drops retractions, those rows include the deleted ones that it has kept; " +
		"such a function belongs downstream of transforms.Changes")
	LostZones = newReason("the stored rows have times that keep their offset but not their zone, so calendar arithmetic may give other results than it first did; " +
		"if a function does such arithmetic, call Time.In in it; a time that is stored in UTC does not cause this warning")
	UnknownZones = newReason("the functions that feed it now give other rows, and the checkpoint does not record whether its stored times were in UTC or in a zone such as Europe/London; " +
		"if a function does calendar arithmetic in such a zone, call Time.In in it")
	EarlierEdit      = newReason("after an earlier change to the program: %s; if its results are right, start once with -allow-partial %q")
	EarlierExemption = newReason("an earlier start exempted it from a rebuild, when %s; to compute it again, %s")
	InputWasRebuilt  = newReason("its input was rebuilt")
	UnreliableLedger = newReason("it has received retractions that differ from their rows, so it cannot be corrected; " +
		"a function that feeds it is not deterministic; " + deterministicAdvice + "; then %s")
	IgnoredDifference     = newReason("%s; if you have changed the function or its configuration, %s")
	DifferenceWithoutEdit = newReason("%s, although the program is unchanged, and it was left as it is; if they read the clock, " + deterministicAdvice + "; " +
		"if their configuration has changed, %s")
	OmittedPrecaution   = newReason("%s, and it was left as it is; if you have edited it or the functions that feed it, %s")
	OtherSinkKeys       = newReason("the sink now gives its rows other keys, and cannot delete the rows under the former keys")
	OtherSinkKeysAdvice = newReason("undo the edit; or empty the destination, and %s; if its rows keep their keys there, you need not empty it")
	FormerKeys          = newReason("the sink now gives its rows other keys, and cannot delete the rows under the former keys; " +
		"to remove those rows, empty the destination, and %s")
	UnencodableRows = newReason("its rows cannot be encoded, so a row whose key has changed, or that is no longer produced, stays in the destination; " +
		"to remove such rows, empty the destination, and %s")
	UncheckedReleasedRows = newReason("changes to the functions that feed it are not detected, because a table has released its rows; if you have edited them, %s")
	UncheckedUnstoredRows = newReason("%s does not store all rows that it has emitted, so changes to the functions from there on are not detected; " +
		"if you have edited them, %s")
	UncheckedWithoutLedger  = newReason("the checkpoint has no record of the rows that it has received; if you have edited the functions that feed it, %s")
	UncheckedFunctions      = newReason("changes to %s are not detected; if you have edited that, %s")
	TransformAt             = newReason("%s (%s)")
	ReviseAdvice            = newReason("give it a new model.Revision, and run millrace upgrade again")
	NewApplicationAdvice    = newReason("reprocess the input with a new -app")
	NewDirectoryAdvice      = newReason("reprocess the input with a new state directory")
	RenameSinkAdvice        = newReason("empty its destination, and give the sink a new name")
	RenameAdvice            = newReason("give it a new name (model.Name), and start once with -allow-dropped-state")
	RebuildAdvice           = newReason("start once with -rebuild %q")
	EmptyDestinationAdvice  = newReason("empty its destination, and %s")
	RereadApplicationAdvice = newReason("read all input again, with a new -app and empty target tables")
	RereadDirectoryAdvice   = newReason("read all input again, with a new -state-dir and empty target tables")

	// Why a mirror is not compared with its destination.
	RowsFromSideInput    = newReason("the job does not keep all rows of the result, because they come from a transform with a side input")
	RowsNotKept          = newReason("the job does not keep all rows of the result, because they come from windows or a stream, or cannot be encoded")
	RowsWithoutKeys      = newReason("the job does not record the rows by their keys")
	TableHasReleasedRows = newReason("a table has released its rows")
	PartialUpstream      = newReason("the result is partial, because %s lacks earlier input")
	ExemptUpstream       = newReason("the result is partial, because %s was exempted from a rebuild")
	DelayedUpstream      = newReason("%s may hold back rows until a window or timer fires")

	// Replaced tables.
	HoldsReplacedTable    = newReason("table %s replaces the table that it was computed from, so without a rebuild it would count the rows of both")
	NoExemptionAdvice     = newReason("start without -allow-partial %q")
	UpgradeReplacedAdvice = newReason("workers do not rebuild state; " + upgradeCommand)

	// Records without a description.
	UndescribedAddition = newReason("it is new, and the stored job has no description to check an edit against")
	UndescribedRemoval  = newReason("its state would be dropped, and the stored job has no description to check an edit against")
	UndescribedRewiring = newReason("it reads other sources, and the stored job has no description to check an edit against")
	UndescribedQuery    = newReason("its query has changed, and the stored job has no description to check an edit against")
	RunUnchangedAdvice  = newReason("run the unchanged program once with this version of Millrace, which stores the description, and then deploy the edit; " +
		"or accept results that may be wrong (-allow-partial %q)")

	// Edits of SQL.
	MovedSides     = newReason("the sides of a join have changed places, and this state cannot follow; to keep it, restore their order, and add new sides last")
	AmbiguousMatch = newReason("several parts of the edited statement could continue it; " +
		"to keep it, restart after each step of the edit, and edit one branch at a time")
	EditedGeneratedColumn   = newReason("the generated column %s has changed")
	UndoOrAcceptAdvice      = newReason("undo the edit; or %s; or accept results that may be wrong (-allow-partial %q)")
	MissedStream            = newReason("it is new, and does not receive the earlier rows of streams")
	KeepsWrittenRows        = newReason("the query has changed, and the rows that it has written from a stream stay as they are")
	EditedFilters           = newReason("its filters have changed, and it keeps the rows that the former filters selected")
	UnsharedGeneratedColumn = newReason("the generated column %s was added to its input or removed from it, and it keeps the earlier rows as they were")
	AddedAggregates         = newReason("the new aggregates (%s) are NULL in the open windows that already have rows")
	RemovedAggregates       = newReason("the open windows lose the former aggregates (%s)")
	StoredRowsOf            = newReason("the stored rows (%s) of %s")
	UndoAdvice              = newReason("undo the edit; or %s")
	TableOptionsAdvice      = newReason("restore the former options of the table; " +
		"or, to treat it as a new table, rename it in the script and start once with -allow-dropped-state")

	// Parts of SQL statements whose state cannot move.
	StateOfOtherTables    = newReason("it would continue the state of %s, which has read other tables")
	IndistinguishablePart = newReason("its state cannot be told from that of a similar part of the statement")
	StateOfOtherPart      = newReason("the parts of the statement have moved, and it would continue the state of another part: %s")
	FormerPartOf          = newReason("a former part of %s")

	// The stages of Kafka workers.
	AmbiguousStage        = newReason("it has no name, and the saved state may be that of another transform of its kind")
	UnreadableInFlight    = newReason("it may have in-flight elements that cannot be read: %s")
	Relocated             = newReason("it was %s, and is now %s")
	AllowRelocationAdvice = newReason("if it has only moved, allow that (-allow-changed-io)")
	OtherSink             = newReason("it was %s, and is now another sink")
	SinkWithOwnName       = newReason("a sink with a name of its own")
	RenameOtherSinkAdvice = newReason("the former sink may have pending output; " +
		"give this transform a new name (model.Name), and discard that output (-allow-dropped-state)")
	MisroutedElements = newReason("elements for the former sink in this position may be in flight; " +
		"name the sinks (model.Name), and give each existing one its former name, as in model.FormerName(\"Write#2\")")
	DestinationGetsChanges = newReason("its destination was %s, and is now %s, which receives only the rows that change from now on")
	DestinationNeedsRows   = newReason("its destination was %s, and is now %s, which must receive all rows")
	WouldMissRows          = newReason("it is new, and would miss the existing rows of %s")
	Rewired                = newReason("its input came from %s, and now comes from %s")
	OriginEdited           = newReason("its input comes from %s, whose columns or definition have changed")
	NotRebuilt             = newReason("%s; it is not rebuilt, and its results may be wrong")
	UpgradeAdvice          = newReason(upgradeOrAccept + "(-allow-partial %q, or kafka.Runner.AllowPartial)").inSQL(upgradeOrAccept + "(-allow-partial %q)")
	UpgradeMirrorAdvice    = newReason(upgradeCommand + ", adding -allow-changed-io to the latter; " +
		"or, if you have copied the rows, start the workers with -allow-changed-io")
	UpgradePartsAdvice = newReason("undo the edit; or " + upgradeCommand + ", which moves the state with its part of the statement")
	UTCDaysAdvice      = newReason("if an earlier release has started the job, its windows of days are in UTC; " +
		"to continue them, add SET day_windows = 'utc' at the start of the script")
	UpgradeDroppedAdvice = newReason("if it was renamed or moved, or is computed from tables, " + upgradeCommand)
	UpgradeStateAdvice   = newReason("undo the edit; or, if it is computed from tables, " + upgradeCommand + "; " +
		"or read all input again, with a new -app and empty target tables")

	// What Kafka workers find when they check functions.
	NoDigestsInVersion       = newReason("the previous version has not recorded the rows that it has received")
	OriginStoresSomeRows     = newReason("%s does not store all rows that it has emitted")
	UnencodableOrigin        = newReason("the rows that it receives from %s cannot be encoded")
	AfterReshuffle           = newReason("%s is downstream of a reshuffle")
	FailsOnStoredRow         = newReason("a function fails on a stored row of %s: %s")
	OtherRowType             = newReason("the type of the rows that it receives from %s has changed")
	VaryingRows              = newReason("a function between %s and it is not deterministic")
	OtherRowsOf              = newReason("the functions that feed it now give other rows for %s")
	OtherRowsWithUnknownKeys = newReason("the functions that feed it now give other rows for %s, and the previous version has not recorded their keys")
	OtherValuesOf            = newReason("the functions that feed it now give other values for the rows of %s")
	UncheckedByWorkers       = newReason("%s; if a function that feeds it has changed, do not start the workers, but run millrace upgrade")
	KeepsFormerValues        = newReason("%s; that is harmless if they add a value such as the current time; " +
		"if you have edited them, the written rows keep their former values until they change: to correct all rows, " + upgradeCommand)

	// A checkpoint that Kafka workers restore.
	UnknownProgram     = newReason("the checkpoint does not record its program")
	OtherProgram       = newReason("another program has taken the checkpoint")
	UncheckedByRestore = newReason("%s, and a restore does not compare functions; if you have edited those that feed it, " + restoreFirst)
	UpgradeFirstAdvice = newReason("workers do not rebuild state; " + restoreFirst)

	// Elements that wait for side inputs.
	LosesWaitingElements = newReason("it has elements that wait for a side input, and dropping its state would lose them").
				inSQL("it has rows of the stream that wait for a table to load, and dropping its state would lose them")
	MayLoseWaitingElements = newReason("elements may be in flight to it or wait for its side input, and dropping its state would lose them").
				inSQL("rows of the stream may be in flight to it or wait for a table to load, and dropping its state would lose them")
	LosesPendingLookups   = newReason("it has rows of the stream that wait for a query of the table, and dropping its state would lose them")
	NoLookupIsPending     = newReason("it has caught up with its input, stop it")
	ProcessWaitingAdvice  = newReason("run the former program until %s, and then repeat the edit; " + orLoseWaiting)
	NothingWaits          = newReason(`its progress line no longer shows "wait for side inputs", stop it`)
	NothingWaitsInWorkers = newReason(`the progress lines of its workers no longer show "wait for side inputs", stop them`)
	UpgradeWaitingAdvice  = newReason(upgradeCommand + ", which processes them first; " + orLoseWaiting)
	RestoreWaitingAdvice  = newReason(restoreFirst + "; " + orLoseWaiting)

	// A stage that restores its own log.
	SavepointHasOtherStage = newReason("the savepoint has the state of %s in this place; " +
		"transforms must keep their names and their order, so put %[1]s back, or start without the savepoint").
		inSQL("the savepoint has the state of %s in this place, so the query's windows, keys or joins, or the order of the statements, have changed; " +
			"undo that edit, or start without the savepoint")
	SavepointHasFewerUnnamed = newReason("there are %s unnamed transforms of this kind, and there were %s in the savepoint, so the state may belong to another one; " +
		"name the new ones with model.Name")
	SavepointHasSwappedState = newReason("the savepoint probably has the state of another transform without a name: this transform's input used to feed %s; " +
		"restore the previous order of the transforms, or start without the savepoint and name them with model.Name")
	NoRebuildsAdvice             = newReason("this runner cannot rebuild its results; undo the edit, or %s")
	RereadWithoutSavepointAdvice = newReason("start without the savepoint and read the input again")
	SavepointIsUnverified        = newReason("%s; if you have edited a function that feeds it, %s")
	SavepointWasUnverified       = newReason("an earlier deployment could not be checked for edits")
	StartWithoutSavepointAdvice  = newReason("start without the savepoint and read the input again; " +
		"to accept the results as they are, restore with -allow-partial %q (distributed.Runner.AllowPartial)")
	CopyRowsAdvice = newReason("this runner cannot fill a destination; undo the edit; or start without the savepoint and read the input again; " +
		"or copy the rows, and restore with -allow-partial %q (distributed.Runner.AllowPartial)")
	SavepointIsUnreadable    = newReason("the state %s in the savepoint cannot be read: %s")
	SavepointHasRenamedField = newReason("a field seems to have been renamed, and would lose its values: %s; " +
		"if they may be lost, allow it (-allow-dropped-state, or distributed.Runner.AllowDropped)")
	SavepointHasMoreState = newReason("the savepoint has state that the program no longer has: %s; " +
		"put it back, or allow it to be lost (-allow-dropped-state, or distributed.Runner.AllowDropped)")
)

// CombinerMayBeRenamed is the warning for an edit that a savepoint cannot tell from a harmless one.
var CombinerMayBeRenamed = newReason("its combiner has another type; unless you have only renamed the type, its results may be wrong, " +
	"so start without the savepoint and read the input again")
