package explain

import "github.com/millrace/millrace/internal/upgrade"

// The parts that several texts share.
const (
	deterministicAdvice = "compute values such as the current time upstream of the table, or downstream of transforms.Changes"
	renameQueryAdvice   = "undo the edit; or give new names to the query (its view, its target table or its name in Go)"
	renameInputsAdvice  = " and to any bounded table or Go source that it reads, and start once with -allow-dropped-state; " +
		"or accept results that may be wrong (-allow-partial %q)"
	missedVersions = "it finds no version of a key until the key changes, because it cannot be filled from a stored table; " +
		"to read all versions again, read them from a "
	upgradeCommand  = `stop the workers, and run "millrace upgrade -dir DIR OLD [flags] -- NEW [flags]" with the command lines of an old and a new worker`
	upgradeOrAccept = "workers do not rebuild state; " + upgradeCommand + "; or accept results that may be wrong "
	restoreFirst    = `restore the checkpoint with the program that has written it, stop that worker, and run "millrace upgrade -dir DIR OLD [flags] -- NEW [flags]"`
)

// sqlTexts replaces the texts that have terms of Go, for a note about SQL.
var sqlTexts = map[upgrade.Reason]string{
	upgrade.MissedVersions: missedVersions + "table with a new name",
	upgrade.UpgradeAdvice:  upgradeOrAccept + "(-allow-partial %q)",
}

// texts holds the format of each reason. Its operands are the worded arguments of the note.
var texts = [...]string{
	upgrade.Verbatim: "%s",
	upgrade.Both:     "%s; %s",

	// Sources and sinks in a checkpoint.
	upgrade.ResumesSplits:       "%s to resume",
	upgrade.ReadsFromStart:      "read from its beginning",
	upgrade.DropsPosition:       "its read position",
	upgrade.DropsPendingOutput:  "its prepared but uncommitted output",
	upgrade.DropsExistingOutput: "its existing output, at the destination where %s writes now",
	upgrade.OtherConnector:      "the checkpoint was taken with %s, but this job has %s",
	upgrade.PendingOutputOfOtherSink: "the checkpoint has output for the former sink that may not be delivered yet; " +
		"start once with that sink and stop the job gracefully, or give this transform a new name (model.Name) and discard that output (-allow-dropped-state)",
	upgrade.AllowChangedIOAdvice: "if this is intended, for example because files were moved, allow it (-allow-changed-io, or millrace.Options.AllowChangedIO)",
	upgrade.FormerDestinationAdvice: "start once with the former destination, and stop the job gracefully; " +
		"or give the sink a new name, and discard that output (-allow-dropped-state)",
	upgrade.MisdirectedOutput: "the checkpoint has output for %s that may not be delivered yet, and the sink now writes to %s",

	// State in a checkpoint.
	upgrade.KindInWindows: "%s in windows %s",
	upgrade.RenamedFrom:   "renamed from %s",
	upgrade.OtherKind:     "it was saved by a %s, and the transform is now a %s",
	upgrade.OtherWindows:  "it was saved in windows %s, and they are now %s",
	upgrade.ChangedWhileFiring: "the lateness or trigger has changed, but the checkpoint was taken while windows or timers were firing; " +
		"resume with the old version, and stop it with a named savepoint",
	upgrade.AddedCell:      "%s is new",
	upgrade.OtherLateness:  "the lateness was %s and is now %s",
	upgrade.OtherTrigger:   "the trigger was %s and is now %s; it is reset in open windows",
	upgrade.DefaultTrigger: "the default",
	upgrade.SwappedInputs: "the state probably belongs to another unnamed transform of this kind: this one's inputs used to feed the one at %s, which was called %s; " +
		"name each with model.Name, and give this one model.FormerName(%q)",
	upgrade.SwappedConsumers: "the state probably belongs to another unnamed transform of this kind: this one feeds the transforms that %s (%s) fed; " +
		"name each with model.Name, and give this one model.FormerName(%q), or model.FormerName(%q) if only their consumers were exchanged",
	upgrade.OtherNumberOfUnnamed: "there are %s unnamed transforms of this kind (%s), and there were %s (%s), so the state may belong to another one; " +
		"name each with model.Name, and give model.FormerName(%q) to the one that should restore this state",

	// Why a consumer of a table is stale.
	upgrade.NewRevision:           "its revision has changed",
	upgrade.EditedStatement:       "the SQL that it is computed from has been edited",
	upgrade.MovedDestination:      "its destination has moved, and receives all rows",
	upgrade.OtherDestinationKey:   "the key of its destination has changed, so it receives all rows",
	upgrade.NewConsumer:           "it is new",
	upgrade.IncompatibleState:     "its types, windows or kind have changed",
	upgrade.AmbiguousState:        "it has no name, and its state may belong to another transform",
	upgrade.Requested:             "a rebuild was requested",
	upgrade.PendingCorrections:    "an earlier upgrade did not finish correcting it",
	upgrade.WasFedByStream:        "its input was not a table before",
	upgrade.OtherOrigins:          "its input now comes from other transforms",
	upgrade.SwitchedChangelog:     "its input has changed between a table and a changelog",
	upgrade.EditedSQL:             "the SQL that computes its input from a table has been edited",
	upgrade.OtherRows:             "the functions that feed it now give other rows",
	upgrade.OtherIntervals:        "its rows now have other intervals or timestamps",
	upgrade.OtherRowsOrTimestamps: "the functions that feed it now give other rows or timestamps",
	upgrade.OtherTransforms:       "the transforms that feed it have changed",
	upgrade.OtherCombiner:         "its combiner has changed",
	upgrade.OtherResults:          "its function now gives other results",
	upgrade.WasExempted:           "an earlier start exempted it from a rebuild",
	upgrade.NoDigests:             "the checkpoint has no digest of its input",
	upgrade.VaryingResults:        "its function is not deterministic, so a change to it cannot be detected",
	upgrade.FeedsRebuilt:          "it feeds %s",
	upgrade.InputIsRebuilt:        "its input from %s is rebuilt",
	upgrade.NeedsBoundedInput:     "the query now needs other rows or columns of a bounded input, which has been read already",
	upgrade.HoldsBoundedInput:     "it holds rows of a bounded input that the query no longer reads",

	// Why a consumer cannot be rebuilt or corrected.
	upgrade.SharesStateWithStream: "it also holds elements of a stream, which cannot be read again",
	upgrade.WouldCountTwice:       "the rows have already passed through %s, and it would count them twice if it received them again",
	upgrade.NoLedgerOfUnencodable: "its rows cannot be encoded, so there is no record of the ones that it has received",
	upgrade.HoldsStream:           "it also holds elements from %s, which cannot be read again",
	upgrade.ExpiredWindows:        "%s no longer has the results of its expired windows",
	upgrade.NoRecordOfOrigin:      "there is no record of the rows that it has received from %s",
	upgrade.OriginStoresNoRows:    "%s does not store the rows that it has emitted",
	upgrade.NoRecordOfElements:    "there is no record of the elements that it has received",
	upgrade.NoLedger: "the checkpoint has no record of the rows that it has received; " +
		"to create one, first start the previous pipeline on the direct runner of this Millrace release, and stop it",
	upgrade.LostTable:         "it no longer reads all the tables whose rows it has received",
	upgrade.WouldAddRowsAgain: "its state holds the rows of the table, which the changelog would add again",
	upgrade.UncorrectableRows: "its earlier rows were recorded in a form that the edited statement cannot correct",
	upgrade.UnconvertibleRows: "the rows that it has received cannot be converted to the new type: %s",
	upgrade.ReleasedRows:      "%s released its rows when its input ended",

	// Rebuilds and their refusals.
	upgrade.CannotRebuild:         "%s, but it cannot be rebuilt: %s",
	upgrade.AmbiguousNewConsumer:  "either it or the one at %s is new, and only the new one must receive the existing rows",
	upgrade.NameNewConsumerAdvice: "give the new one a name (model.Name)",
	upgrade.MustRebuild:           "%s, so it must be rebuilt %s",
	upgrade.FromEmptyTables:       "from tables that are new and empty",
	upgrade.UnknownName:           "%s names no transform that is computed from a table",
	upgrade.FromTables:            "from %s",
	upgrade.TableOfSize:           "%s (%s)",
	upgrade.Filled:                "filled %s",
	upgrade.CorrectedAfterLoad:    "it keeps its rows until the new sources have loaded, and is then corrected",
	upgrade.CorrectedFrom:         "corrected %s",
	upgrade.DestinationIs:         "%s is %s",
	upgrade.InheritedVersions:     "it keeps the versions of its table",
	upgrade.DropsWaitingEvents:    "only the events that still wait for the watermark",
	upgrade.FilledWithVersions:    "filled from %s, which has only the latest version of each key",
	upgrade.ConsumersAdvice:       "the consumers of tables are %s; a table that is read from a stream can be rebuilt only by reading the stream again",
	upgrade.RecomputeAdvice: "to compute it from the original input, give the sources and the stateful transforms upstream of it new names (model.Name), or use a new state directory; " +
		"or accept results that may be wrong (-allow-partial %q, or millrace.Options.AllowPartial)",
	upgrade.UndoOrRenameAdvice:  "undo the change; or give it a new name (model.Name), so that it starts from the rows that are stored now; %s",
	upgrade.BoundedStateAdvice:  renameQueryAdvice + renameInputsAdvice,
	upgrade.BoundedSinkAdvice:   renameQueryAdvice + ", to its sink" + renameInputsAdvice,
	upgrade.PermitRebuildAdvice: "rebuilds are forbidden; start without -forbid-rebuild (millrace.Options.ForbidRebuild), or undo the change",

	// Partial results.
	upgrade.Exempt:              "it is exempt from the rebuild, and may not reflect the current rows of its tables",
	upgrade.KeepsEarlierResults: "%s, but it cannot be rebuilt, and keeps what it has computed so far",
	upgrade.NotCorrected: "the transforms that feed it have changed, and the checkpoint has no record of the rows that it has received; " +
		"these are not corrected",
	upgrade.OmitsEarlierInput: "its results omit the input from before the upgrade",
	upgrade.OmitsInputUntil:   "its results omit the input from before the upgrade, which has timestamps up to %s",
	upgrade.WithholdsWindows:  "its results are complete for windows that start after %s; earlier windows are withheld",
	upgrade.IncompleteWindows: "its results are complete only for windows that start after %s",
	upgrade.MissedVersions:    missedVersions + "source with a new name",

	// Unverified results.
	upgrade.NotDeterministic: "a function between the table and this consumer is not deterministic, so the stored rows were not applied again; " + deterministicAdvice,
	upgrade.ReadsRetractions: "a function appears to treat retractions differently from rows, so the stored rows do not show what this consumer should hold; " +
		"move that function downstream of transforms.Changes",
	upgrade.RemovesRows: "the upgrade removes rows from it, and a function that feeds it receives panes; " +
		"if that function drops retractions, those rows include the deleted ones that it has kept; " +
		"such a function belongs downstream of transforms.Changes",
	upgrade.LostZones: "the stored rows have times that keep their offset but not their zone, so calendar arithmetic may give other results than it first did; " +
		"if a function does such arithmetic, call Time.In in it; a time that is stored in UTC does not cause this warning",
	upgrade.UnknownZones: "the functions that feed it now give other rows, and the checkpoint does not record whether its stored times were in UTC or in a zone such as Europe/London; " +
		"if a function does calendar arithmetic in such a zone, call Time.In in it",
	upgrade.EarlierEdit:      "after an earlier change to the program: %s; if its results are right, start once with -allow-partial %q",
	upgrade.EarlierExemption: "an earlier start exempted it from a rebuild, when %s; to compute it again, %s",
	upgrade.InputWasRebuilt:  "its input was rebuilt",
	upgrade.UnreliableLedger: "it has received retractions that differ from their rows, so it cannot be corrected; " +
		"a function that feeds it is not deterministic; " + deterministicAdvice + "; then %s",
	upgrade.IgnoredDifference: "%s; if you have changed the function or its configuration, %s",
	upgrade.DifferenceWithoutEdit: "%s, although the program is unchanged, and it was left as it is; if they read the clock, " + deterministicAdvice + "; " +
		"if their configuration has changed, %s",
	upgrade.OmittedPrecaution:   "%s, and it was left as it is; if you have edited it or the functions that feed it, %s",
	upgrade.OtherSinkKeys:       "the sink now gives its rows other keys, and cannot delete the rows under the former keys",
	upgrade.OtherSinkKeysAdvice: "undo the edit; or empty the destination, and %s; if its rows keep their keys there, you need not empty it",
	upgrade.FormerKeys: "the sink now gives its rows other keys, and cannot delete the rows under the former keys; " +
		"to remove those rows, empty the destination, and %s",
	upgrade.UnencodableRows: "its rows cannot be encoded, so a row whose key has changed, or that is no longer produced, stays in the destination; " +
		"to remove such rows, empty the destination, and %s",
	upgrade.UncheckedReleasedRows: "changes to the functions that feed it are not detected, because a table has released its rows; if you have edited them, %s",
	upgrade.UncheckedUnstoredRows: "%s does not store all rows that it has emitted, so changes to the functions from there on are not detected; " +
		"if you have edited them, %s",
	upgrade.UncheckedWithoutLedger:  "the checkpoint has no record of the rows that it has received; if you have edited the functions that feed it, %s",
	upgrade.UncheckedFunctions:      "changes to %s are not detected; if you have edited that, %s",
	upgrade.TransformAt:             "%s (%s)",
	upgrade.ReviseAdvice:            "give it a new model.Revision, and run millrace upgrade again",
	upgrade.NewApplicationAdvice:    "reprocess the input with a new -app",
	upgrade.NewDirectoryAdvice:      "reprocess the input with a new state directory",
	upgrade.RenameSinkAdvice:        "empty its destination, and give the sink a new name",
	upgrade.RenameAdvice:            "give it a new name (model.Name), and start once with -allow-dropped-state",
	upgrade.RebuildAdvice:           "start once with -rebuild %q",
	upgrade.EmptyDestinationAdvice:  "empty its destination, and %s",
	upgrade.RereadApplicationAdvice: "read all input again, with a new -app and empty target tables",
	upgrade.RereadDirectoryAdvice:   "read all input again, with a new -state-dir and empty target tables",

	// Why a mirror is not compared with its destination.
	upgrade.RowsFromSideInput:    "the job does not keep all rows of the result, because they come from a transform with a side input",
	upgrade.RowsNotKept:          "the job does not keep all rows of the result, because they come from windows or a stream, or cannot be encoded",
	upgrade.RowsWithoutKeys:      "the job does not record the rows by their keys",
	upgrade.TableHasReleasedRows: "a table has released its rows",
	upgrade.PartialUpstream:      "the result is partial, because %s lacks earlier input",
	upgrade.ExemptUpstream:       "the result is partial, because %s was exempted from a rebuild",
	upgrade.DelayedUpstream:      "%s may hold back rows until a window or timer fires",

	// Edits of SQL.
	upgrade.MovedSides: "the sides of a join have changed places, and this state cannot follow; to keep it, restore their order, and add new sides last",
	upgrade.AmbiguousMatch: "several parts of the edited statement could continue it; " +
		"to keep it, restart after each step of the edit, and edit one branch at a time",
	upgrade.EditedGeneratedColumn: "the generated column %s has changed",
	upgrade.UnrecordedMatch: "the checkpoint of an earlier release does not show which part of the edited statement continues it; " +
		"to keep it, first restart with the unchanged script",
	upgrade.UndoOrAcceptAdvice: "undo the edit; or %s; or accept results that may be wrong (-allow-partial %q)",
	upgrade.MissedStream:       "it is new, and does not receive the earlier rows of streams",
	upgrade.MatchedByPosition: "the checkpoint of an earlier release does not tell it from a similar part of its statement; " +
		"its state is right unless those parts were reordered",
	upgrade.KeepsWrittenRows:        "the query has changed, and the rows that it has written from a stream stay as they are",
	upgrade.EditedFilters:           "its filters have changed, and it keeps the rows that the former filters selected",
	upgrade.UnsharedGeneratedColumn: "the generated column %s was added to its input or removed from it, and it keeps the earlier rows as they were",
	upgrade.AddedAggregates:         "the new aggregates (%s) are NULL in the open windows that already have rows",
	upgrade.RemovedAggregates:       "the open windows lose the former aggregates (%s)",
	upgrade.StoredRowsOf:            "the stored rows (%s) of %s",
	upgrade.UndoAdvice:              "undo the edit; or %s",
	upgrade.TableOptionsAdvice: "restore the former options of the table; " +
		"or, to treat it as a new table, rename it in the script and start once with -allow-dropped-state",

	// Parts of SQL statements whose state cannot move.
	upgrade.StateOfOtherTables:    "it would continue the state of %s, which has read other tables",
	upgrade.IndistinguishablePart: "its state cannot be told from that of a similar part of the statement",
	upgrade.StateOfOtherPart:      "the parts of the statement have moved, and it would continue the state of another part: %s",
	upgrade.MovedParts:            "the parts of the statement have moved, and it would continue the state of another part",
	upgrade.FormerPartOf:          "a former part of %s",

	// The stages of Kafka workers.
	upgrade.StageOfOtherKind:      "it was a %s, and is now a %s",
	upgrade.StageInOtherWindows:   "its windows were %s, and are now %s",
	upgrade.AmbiguousStage:        "it has no name, and the saved state may be that of another transform of its kind",
	upgrade.UnreadableInFlight:    "it may have in-flight elements that cannot be read: %s",
	upgrade.Relocated:             "it was %s, and is now %s",
	upgrade.AllowRelocationAdvice: "if it has only moved, allow that (-allow-changed-io)",
	upgrade.OtherSink:             "it was %s, and is now another sink",
	upgrade.SinkWithOwnName:       "a sink with a name of its own",
	upgrade.RenameOtherSinkAdvice: "the former sink may have pending output; " +
		"give this transform a new name (model.Name), and discard that output (-allow-dropped-state)",
	upgrade.MisroutedElements: "elements for the former sink in this position may be in flight; " +
		"name the sinks (model.Name), and give each existing one its former name, as in model.FormerName(\"Write#2\")",
	upgrade.DestinationGetsChanges: "its destination was %s, and is now %s, which receives only the rows that change from now on",
	upgrade.DestinationNeedsRows:   "its destination was %s, and is now %s, which must receive all rows",
	upgrade.WouldMissRows:          "it is new, and would miss the existing rows of %s",
	upgrade.WouldMissVersions:      "it is new, and would find no version of a key until the key changes",
	upgrade.Rewired:                "its input came from %s, and now comes from %s",
	upgrade.NotRebuilt:             "%s; it is not rebuilt, and its results may be wrong",
	upgrade.UpgradeAdvice:          upgradeOrAccept + "(-allow-partial %q, or kafka.Runner.AllowPartial)",
	upgrade.UpgradeMirrorAdvice: upgradeCommand + ", adding -allow-changed-io to the latter; " +
		"or, if you have copied the rows, start the workers with -allow-changed-io",
	upgrade.UpgradePartsAdvice:   "undo the edit; or " + upgradeCommand + ", which moves the state with its part of the statement",
	upgrade.UpgradeDroppedAdvice: "if it was renamed or moved, or is computed from tables, " + upgradeCommand,
	upgrade.UpgradeStateAdvice: "undo the edit; or, if it is computed from tables, " + upgradeCommand + "; " +
		"or read all input again, with a new -app and empty target tables",

	// What Kafka workers find when they check functions.
	upgrade.NoDigestsInVersion:       "the previous version has not recorded the rows that it has received",
	upgrade.OriginStoresSomeRows:     "%s does not store all rows that it has emitted",
	upgrade.UnencodableOrigin:        "the rows that it receives from %s cannot be encoded",
	upgrade.AfterReshuffle:           "%s is downstream of a reshuffle",
	upgrade.FailsOnStoredRow:         "a function fails on a stored row of %s: %s",
	upgrade.OtherRowType:             "the type of the rows that it receives from %s has changed",
	upgrade.VaryingRows:              "a function between %s and it is not deterministic",
	upgrade.OtherRowsOf:              "the functions that feed it now give other rows for %s",
	upgrade.OtherRowsWithUnknownKeys: "the functions that feed it now give other rows for %s, and the previous version has not recorded their keys",
	upgrade.OtherValuesOf:            "the functions that feed it now give other values for the rows of %s",
	upgrade.UncheckedByWorkers:       "%s; if a function that feeds it has changed, do not start the workers, but run millrace upgrade",
	upgrade.KeepsFormerValues: "%s; that is harmless if they add a value such as the current time; " +
		"if you have edited them, the written rows keep their former values until they change: to correct all rows, " + upgradeCommand,

	// A checkpoint that Kafka workers restore.
	upgrade.UnknownProgram:     "the checkpoint does not record its program",
	upgrade.OtherProgram:       "another program has taken the checkpoint",
	upgrade.UncheckedByRestore: "%s, and a restore does not compare functions; if you have edited those that feed it, " + restoreFirst,
	upgrade.UpgradeFirstAdvice: "workers do not rebuild state; " + restoreFirst,

	// A stage that restores its own log.
	upgrade.SavepointHasOtherStage: "the savepoint has the state of %s in this place; " +
		"transforms must keep their names and their order, so put %[1]s back, or start without the savepoint",
	upgrade.SavepointHasOtherKind: "the savepoint has the state of a %s, and the transform is now a %s; make it a %[1]s again, or start without the savepoint",
	upgrade.SavepointHasOtherWindows: "the transform's windows changed: the savepoint used %s, and they are now %s; " +
		"use the savepoint's windows again, or start without the savepoint",
	upgrade.SavepointHasFewerUnnamed: "there are %s unnamed transforms of this kind, and there were %s in the savepoint, so the state may belong to another one; " +
		"name the new ones with model.Name",
	upgrade.SavepointHasSwappedState: "the savepoint probably has the state of another transform without a name: this transform's input used to feed %s; " +
		"restore the previous order of the transforms, or start without the savepoint and name them with model.Name",
	upgrade.SavepointHasOtherPart: "%s cannot be restored: %s; undo the edit, or start without the savepoint and read the input again",
	upgrade.SavepointHasOtherSQL: "the SQL between %s has been edited, and this runner cannot rebuild its results from the table; " +
		"undo the edit, or start without the savepoint and read the input again",
	upgrade.SavepointLacksReader: "%s is a new consumer of this table, and this runner cannot send it the saved rows; " +
		"remove it, or start without the savepoint and read the input again",
	upgrade.SavepointHasOtherRows:  "%s, and this runner cannot rebuild its results; undo the edit, or %s",
	upgrade.SavepointIsUnverified:  "%s; if you have edited a function that feeds it, %s",
	upgrade.SavepointWasUnverified: "an earlier deployment could not be checked for edits",
	upgrade.StartWithoutSavepointAdvice: "start without the savepoint and read the input again; " +
		"to accept the results as they are, restore with -allow-partial %q (distributed.Runner.AllowPartial)",
	upgrade.SavepointIsUnreadable: "the state %s in the savepoint cannot be read: %s",
	upgrade.SavepointHasMoreState: "the savepoint has state that the program no longer has: %s; " +
		"put it back, or allow it to be lost (-allow-dropped-state, or distributed.Runner.AllowDropped)",
}
