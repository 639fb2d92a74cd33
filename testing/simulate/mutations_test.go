package simulate_test

import (
	"flag"
	"regexp"
	"slices"
	"testing"

	"github.com/millrace/millrace/testing/internal/mutant"
)

var mutate = flag.Bool("mutate", false, "apply each listed mutation to the fault tolerance code, and check that the simulation detects it")

// root is the path of the module root, relative to this directory.
const root = "../.."

const (
	checkpointerFile = "runners/direct/internal/checkpointer/checkpoint.go"
	outputs          = "runners/direct/internal/checkpointer/sinks.go"
	commits          = "internal/state/checkpoint/commit.go"
	opens            = "internal/state/checkpoint/store.go"
	barrier          = "internal/engine/barrier.go"
	exchange         = "internal/engine/exchange.go"
	ordered          = "internal/state/backend/ordered.go"
	tables           = "internal/state/backend/table.go"
	windows          = "internal/state/backend/windows.go"
	loads            = "internal/state/backend/load.go"
	compresses       = "internal/state/backend/compress.go"
	evicts           = "internal/state/backend/evict.go"
	savedKeyed       = "internal/engine/savedkeyed.go"
	valueCodecFile   = "internal/state/backend/valuecodec.go"
	saved            = "internal/engine/saved.go"
	panedPaged       = "internal/engine/triggeropspill.go"
	pending          = "internal/engine/async.go"
	byWindows        = "internal/state/backend/spillwindows.go"
	sharedPagesFile  = "internal/state/backend/sharedpages.go"
	lists            = "internal/state/backend/lists.go"
	parts            = "internal/state/backend/valuechunks.go"
	windowMergerFile = "internal/state/backend/windowmerger.go"
	budgetFile       = "internal/state/backend/budget.go"

	partialAdvanceFile = "internal/engine/partialadvance.go"
	catchUps           = "internal/engine/catchup.go"
	byWindowMidway     = "internal/engine/alignedwindowoppartial.go"
)

func bug(name, file, old, replaced string) mutant.Mutation {
	return mutant.Mutation{Name: name, Changes: []mutant.Change{{File: file, Old: old, New: replaced}}}
}

// mutations are bugs that lose or duplicate results when a process resumes from another's checkpoint. The simulation
// must detect each with 30 % of the seeds that CI runs.
var mutations = slices.Concat(commonMutations, sideMutations, journalMutations, windowMutations, partialAdvanceMutations, publishedMutations)

// likeliestTestsFor returns a pattern for the tests most likely to detect a bug, which run first. The other tests would take
// minutes and detect nothing.
func likeliestTestsFor(bug string) string {
	for tests, bugs := range map[string][]mutant.Mutation{"PipelinesWithSideInputs": sideMutations, "LargeKeys": journalMutations, "PipelinesThatSpill": windowMutations, "LongSteps": partialAdvanceMutations, "PublishedTables": publishedMutations} {
		if slices.ContainsFunc(bugs, func(b mutant.Mutation) bool { return b.Name == bug }) {
			return "^TestSimulated" + tests
		}
	}
	return "^TestSimulatedPipelinesAre"
}

// Bugs in published tables whose rows spill to disk.
var publishedMutations = []mutant.Mutation{
	bug("a row that is taken back keeps its rank", ordered, "\t\tc.deletes = append(c.deletes, s)\n", "		_ = s\n"),
	bug("a restored table forgets its rows on the disk", ordered, "p.sortIndex.keyCounts, p.mayHaveSpilled = found, true", "p.sortIndex.keyCounts, p.mayHaveSpilled = found, false"),
	bug("rows that were saved before the first one left get no rank", ordered, "p.addKeyCount(p.hash(i), 1); p.entryEpochs[i]&entrySavedBit != 0 {", "p.addKeyCount(p.hash(i), 1); false {"),
	bug("a query finds a deleted row on the disk", ordered, "err != nil || t.spill.isDeleted(hash, b[head:])", "err != nil || false && t.spill.isDeleted(hash, b[head:])"),
	bug("rows that a restart leaves on the disk get no rank", ordered, "		p.putSortIndexEntry(l.sortIndexChanges, hash, p.Keys.scratch())\n", ""),
	bug("a row is compressed without its rank", compresses, "	if p.sortIndex != nil && p.entryEpochs[i]&entrySavedBit == 0 {", "	if false {"),
	bug("a row that is taken back is still counted", ordered, "\tif p.addKeyCount(p.hash(i), -1); p.hasSortIndex()", "\tif p.hasSortIndex()"),
	bug("a range has a row from memory and from the disk", "internal/engine/queryable.go", "if _, here := s.find(key); !here {", "if _, here := s.find(key); !here || true {"),
}

var commonMutations = []mutant.Mutation{
	// Bugs in the order of commits.
	bug("sinks commit before the checkpoint is durable", checkpointerFile,
		"	err = d.store.Commit(m)\n",
		"	for _, s := range m.Sinks {\n		if err := d.commitSink(d.Context, m, d.sinkNamed(s.Name), s.Prepared, false, nil); err != nil {\n			return err\n		}\n	}\n	err = d.store.Commit(m)\n"),
	bug("what a checkpoint prepared is not committed again", "runners/direct/internal/checkpointer/directory.go", "if !d.store.SinksCommitted() {", "if false {"),
	bug("it is noted that sinks have committed before they have", checkpointerFile,
		"\td.stats.recordDurable()\n", "\td.stats.recordDurable()\n\tif err := d.store.RecordCommitted(m.ID); err != nil {\n\t\treturn err\n\t}\n"),
	bug("what a durable checkpoint has is aborted", outputs, "	}\n	clear(o.notCheckpointed)\n", "	}\n"),
	bug("what a sink owes is not committed with the next checkpoint", outputs,
		"slices.Concat(o.pendingCommit[n], o.notCheckpointed[n])", "slices.Clone(o.notCheckpointed[n])"),
	bug("what sinks prepared for a checkpoint that failed is not in the next", checkpointerFile,
		"\t\td.markPendingCommit()\n\t}\n", "\t\td.markPendingCommit()\n\t}\n\tclear(d.notCheckpointed)\n"),
	bug("what finished tasks had prepared is not in the checkpoint", "runners/direct/internal/scheduler/task.go",
		"	t.pendingSnapshot.Prepared = append(t.finalPreparedOutput, t.pendingSnapshot.Prepared...)\n", "	if t.Store() == nil {\n		t.pendingSnapshot.Prepared = t.finalPreparedOutput\n	}\n"),

	// Bugs in writing to the disk.
	bug("the manifest is not synced", commits, "manifestFileName), b, true)", "manifestFileName), b, false)"),
	bug("the names in a checkpoint are not synced", commits,
		"return &c, storedChecksum(b), s.sync(checkpointsDirName, dir)", "return &c, storedChecksum(b), nil"),
	bug("the name of a checkpoint is not synced", commits,
		"	if err == nil {\n		err = s.sync(checkpointsDirName)\n	}\n", ""),
	bug("the name of the checkpoint that a run goes on from is not synced", opens,
		"	if err := s.sync(checkpointsDirName); err != nil {\n		return err\n	}\n	needless :=", "	needless :="),

	// Bugs in source positions and checkpoint barriers.
	bug("the position is that of the element before", "testing/simulate/stream.go",
		"r.stream.splitAt(r.split, r.next) }", "r.stream.splitAt(r.split, max(0, r.next-1)) }"),
	bug("the position is that of the element behind", "testing/simulate/stream.go",
		"r.stream.splitAt(r.split, r.next) }", "r.stream.splitAt(r.split, min(len(r.events), r.next+1)) }"),
	bug("splits that nobody reads yet are not in the checkpoint", checkpointerFile, "unread := parts.Unread", "unread := splits.UnreadSplits{}"),
	bug("what comes behind a barrier is taken before the others have sent theirs", barrier,
		"	a.buffered = append(a.buffered, m)\n	return true\n", "	return false\n"),
	bug("what is folded before an exchange stays behind when the barrier goes", exchange,
		"sendBarrier(id uint64) {\n\tif l.beforeWatermark != nil {", "sendBarrier(id uint64) {\n\tif false {"),
	bug("what a step keeps back is not flushed before a checkpoint", barrier, "	if t.flushOps(); t.err != nil {\n		return\n	}\n	for _, s := range t.senders {\n		s.sendBarrier", "	for _, s := range t.senders {\n		s.sendBarrier"),
	bug("a restored watermark is not sent once more", barrier, "	if out > model.MinTimestamp {\n", "	if false {\n"),

	// Bugs in restoring from a checkpoint.
	bug("a run that failed does not let go of its directory", "runners/direct/attempt.go",
		"\treturn checkpointer.JoinShutdownError(err, a.saver.Close())\n", "	if err != nil {\n		return err\n	}\n	return a.saver.Close()\n"),
	bug("values of an earlier version are read as those of the present one", valueCodecFile,
		"e.decoders[src[0]](src[1:], values, i)", "e.decoders[len(e.decoders)-1](src[1:], values, i)"),
	bug("the schemas of earlier versions are forgotten", valueCodecFile, "return e, schemas, nil", "return e, schemas[len(schemas)-1:], nil"),

	// Bugs in saving and restoring state.
	bug("what changes while it is saved is saved as it became", tables,
		"\t\tt.saveEntry(i)\n\t\tt.entryEpochs[i] = t.state.currentEntryEpoch", "\t\tt.entryEpochs[i] = t.state.currentEntryEpoch"),
	bug("keys that are let go of stay in the checkpoint", tables,
		"\t\tnext.deletes = append(next.deletes, s)\n", ""),
	bug("a window that is let go of before it is saved is not", windows,
		"		t.save(unlimitedBudget)\n", ""),
	{Name: "a task that passes over what others have passes over what is its own", Changes: []mutant.Change{
		{File: loads, Old: "maxSkipsBeforeSeek = 8\n", New: "maxSkipsBeforeSeek = 0\n"},
		{File: loads, Old: "/ d.keyGroupCount)\n", New: "/ d.keyGroupCount) + 40\n"},
	}},
	bug("what waits for a side input is not restored", "internal/engine/savedside.go", "\t\tg.recordArrival(c, s.bufferOps.len(c.V))\n", "		_ = g\n"),
	bug("calls under way are not in the checkpoint", pending, "			o.async.Save(func(origin int) any {\n", "			_ = any(func(origin int) any {\n"),
	bug("what waits is kept with the first key group of its task", "internal/engine/origin.go", "				return backend.KeyGroup(hash, t.cfg.KeyGroups)\n", "				return t.firstKeyGroup\n"),
	bug("a later version forgets what waits in another stage", "internal/state/compat/progress.go", "				p.Out = min(p.Out, out)\n", "				_ = out\n"),
	bug("calls are in all later checkpoints, too", pending, "\td.Freeze()\n\tt.clearInFlight()\n", "	d.Freeze()\n"),
	bug("timers are not restored", savedKeyed, "g.mutableTimersAndTTLs(w).timers[c].set(set)", "_ = set"),
	bug("restored keys wait for no time", savedKeyed, "if at := w.nextWakeup(c); at < never {", "if at := w.nextWakeup(c); at < model.MinTimestamp {"),
	bug("restored windows of a key wait for no watermark", panedPaged, "if o.eventWakeup < never {", "if o.eventWakeup < model.MinTimestamp {"),
	bug("restored windows of all keys wait for no watermark", saved, "\tg.unfiredSlices.EachCheckpointed(g.scheduleWindowsOf)\n", ""),
	bug("how many panes a restored window has had is forgotten", saved, "o.paneCount, o.nonEarlyPanes = w.Panes, w.Settled", "o.nonEarlyPanes = w.Settled"),

	// Bugs in the ordering of table rows and of inputs.
	bug("the deletion of a row undoes the one that has its key now", "transforms/rowsbykey.go", "\tedge := rowAdapterFor[model.KV[K, V]]()\n", "\tif edge := rowAdapterFor[model.KV[K, V]](); edge.typ != nil {\n\t\treturn table\n\t}\n\tedge := rowAdapterFor[model.KV[K, V]]()\n"),
	bug("remembered rows keep their old encoding", "transforms/rowupgrade.go", "		recode(*v, 0)\n", ""),
	bug("of equal timestamps, the first one that came counts", "transforms/latest.go", "b.At >= a.At", "b.At > a.At"),
	bug("a row expires before the other input of a join is as far", "transforms/alignexpiry.go", "\tif !hasRowTTL(a) || !hasRowTTL(b) {\n", "	if true {\n"),

	// Bugs in spilling state to disk.
	bug("cells leave memory while a checkpoint is under way", "internal/state/backend/store.go",
		"\td.saveCursor, d.commitPending = 0, true\n", "\td.saveCursor, d.commitPending = 0, false\n"),
	bug("that cells were let go of is forgotten as others leave memory", evicts,
		"Store.Write(&d.pendingChanges)", "Store.Write(&Changes{changeBatch: changeBatch{puts: d.pendingChanges.puts, bytes: d.pendingChanges.bytes}})"),
	bug("a cell is taken from the disk while a checkpoint needs it there", "internal/state/backend/spill.go",
		"d.takingStore != nil && changes && !d.commitPending {", "d.takingStore != nil && changes {"),
	bug("a checkpoint lacks the cells that only the logs have", commits,
		"	if err := s.flushSpillBuffer(); err != nil {\n		return nil, err\n	}\n", "	s.spill.markClean()\n"),
	bug("what has changed leaves memory unwritten", evicts, "	if p.entryEpochs[i]&^entrySavedBit != 0 {\n", "	if p.entryEpochs[i] == 0 {\n"),
	bug("keys that are not in memory are due at the times of before", evicts, "	p.updateDueTimeIndex(i, c)\n", ""),
	bug("a compressed entry that has changed leaves memory unwritten", compresses, "\tif r.epoch()&^entrySavedBit != 0 {\n", "\tif r.epoch() == 0 {\n"),
	bug("a checkpoint lacks the compressed entries", "internal/state/backend/frozenwriter.go", "if !p.isEmpty() {", "if false {"),
}

// Bugs in side inputs that one task checkpoints on behalf of all tasks.
var sideMutations = []mutant.Mutation{
	bug("side inputs are read by the task alone that saved them", "internal/state/backend/taskcells.go", "	case t.shared != nil && len(tag) > 0:\n", "	case t.shared != nil && len(tag) > 0:\n		if !t.state.savesSharedState() {\n			return nil\n		}\n"),
	bug("a side input is not kept for other tasks", "internal/state/backend/shared.go", "	return others\n", "	return max(others, model.MaxTimestamp)\n"),
	bug("a task does not tell for which side window it waits", "internal/engine/sideshared.go", "		end = min(end, t.earliestAwaitedEnd-1)\n", ""),
	bug("a deleted key of a side input stays in the checkpoint", "internal/state/backend/shared.go", "\t\tto.deletes = append(to.deletes, byteSpan{start, len(to.bytes)})\n", "		_ = start\n"),
	bug("a key of a side input leaves memory before its checkpoint is durable", "internal/state/backend/sharedspill.go", "\tif e.modifiedEpoch&^epochSavedBit > d.lastCommittedEpoch() || s.Single", "	if e.modifiedEpoch&^epochSavedBit == d.currentEpoch() || s.Single"),
	bug("a deleted key of a side input comes back from the disk", "internal/state/backend/sharedspill.go", "	return c.deletedKeys[string(key)]\n", "	return false\n"),
	bug("a key of a side input changes without being read", "internal/state/backend/sharedspill.go", "	if c.loading {\n		return false\n", "	if c.hasSpilledKeys {\n		return false\n"),
	bug("keys of a side input keep their old encoding", "internal/state/backend/sharedload.go", "\tkept := c != nil && l.layoutHash == t.shared.layoutHash\n", "	kept := c != nil\n"),
}

// Bugs in the journals of large keys.
var journalMutations = []mutant.Mutation{
	bug("a changed window of a large key is not saved", "internal/engine/keyedlarge.go", "\t\tg.windows.journals.markWindowModified(g.call.k, w.number)\n", ""),
	bug("an entry that is put again is not saved", "model/state/orderedmap.go", "\t\t\tlog.Record(i)\n", ""),
}

// Bugs in spilling window state to disk.
var windowMutations = []mutant.Mutation{
	bug("a part is not counted", parts, "		t.setValueChunkCount(i, n+1)\n", "		t.setValueChunkCount(i, n)\n"),
	bug("a value that has become a part stays in its entry, too", parts, "		t.Values.(AccumulatorSlab).Start(i)\n", ""),
	bug("an entry that comes back forgets its parts", byWindows, "	t.setValueChunkCount(i, parts)\n", "	_ = parts\n"),
	bug("a walk prefers the value on the disk to that in memory", windowMergerFile,
		"		if in.disk.readAheadPos++; !here {\n", "		if in.disk.readAheadPos++; here {\n			in.memory.pos++\n			here = false\n		}\n		{\n"),
	bug("a table that has evicted is taken for whole", byWindows, "	t.setHasSpilledEntries(true)\n", ""),
	bug("a restored table has an empty filter", warms, "\t\t\tt.evictedFilter.disabled = true\n", ""),
	bug("a checkpoint lacks the compressed entries of slices", "internal/state/backend/store.go", "d.budget.frozenWriter.freeze(d, &d.budget.pages)", "_ = d"),
	bug("a compressed entry of a slice leaves memory unwritten", sharedPagesFile, "\tif rec.epoch()&^entrySavedBit != 0 {", "	if false {"),
	bug("a table evicts while it is walked", budgetFile, "if !t.beingMerged && t.Len() > 0 {", "if t.Len() > 0 {"),
	bug("windows leave memory while a checkpoint is under way", budgetFile, "r.raisedEvictionThreshold) || d.commitPending:", "r.raisedEvictionThreshold):"),
	bug("values become parts while a checkpoint is under way", budgetFile, "if !d.commitPending && !r.mergeInProgress {", "if !r.mergeInProgress {"),
	bug("a window is read only as far as the first read ahead", warms,
		"			r.resumeKey = append(bytes.Clone(key), 0)\n", "			_ = bytes.Clone(key)\n"),
	bug("JoinWithin looks only at keys in memory", "internal/engine/intervaljoin.go", "if !found && t.HasSpilledKeys() {", "if false {"),
	bug("JoinWithin does not look at parts", "internal/engine/intervaljoin.go", "earlier != nil {", "earlier != nil && false {"),
	bug("a look at a list passes over its chunks", lists, "\tif t.inlineChunksOf(i) != nil {\n\t\tt.state.fail", "\tif false {\n\t\tt.state.fail"),
	bug("a list that has become a part is not saved again", parts, "			t.MarkDirty(i)\n", ""),
	bug("chunks that have become a part stay in their entry, too", parts, "\t\t\tt.clearInlineChunks(i)\n", ""),
	bug("another key gets the copy of an evicted one", byWindows, "\t\tt.removeValueChunkCache(i)\n", ""),
	bug("a key that goes into a segment keeps its own value, too", segments, "\t\tt.deleteStoredValue(n - 1)\n", ""),
	bug("the values of a key come from the newest segment on", compacts, "cmp.Compare(a.number, b.number)", "cmp.Compare(b.number, a.number)"),
	bug("merged segments stay in their list", compacts, "	w.finish(list[:from])\n", "	w.finish(list[:from+1])\n"),
	bug("a restart misses segments", warms, "			t.segmented, t.mayHaveSavedEntries = true, true\n", "			_ = t\n"),
}

// TestMutationsAreUpToDate checks that the source still contains the text that each mutation replaces.
func TestMutationsAreUpToDate(t *testing.T) {
	names := map[string]bool{}
	for _, m := range slices.Concat(mutations, stateBackendMutations, engineMutations, schedulerMutations) {
		if _, err := m.PatchedFiles(root); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
		if names[m.Name] {
			t.Errorf("there are two mutations called %q", m.Name)
		}
		names[m.Name] = true
	}
}

// TestMutationsAreDetected compiles all mutations into one test binary, and checks that the simulation fails for each.
// It takes minutes, and runs only with -mutate.
func TestMutationsAreDetected(t *testing.T) {
	if !*mutate {
		t.Skip("enable with: go test ./testing/simulate -mutate (takes minutes: it runs the simulation once for each mutation)")
	}
	tests, err := mutant.Compile(root, t.TempDir(), mutations)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mutations {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()
			out, err := tests.Run(m.Name, "-test.run="+likeliestTestsFor(m.Name), "-seeds=3000", "-test.timeout=30m", "-test.failfast")
			if err == nil {
				out, err = tests.Run(m.Name, "-test.run=^TestSimulatedPipelines", "-test.skip="+likeliestTestsFor(m.Name), "-seeds=3000", "-test.timeout=30m", "-test.failfast")
			}
			if how := mutant.DescribeAbnormalExit(out); how != "" {
				t.Log(how)
				return
			}
			found := simulationFailurePattern.FindStringSubmatch(string(out))
			if err == nil || found == nil {
				t.Fatalf("the simulation did not detect the mutation: %v\n%s", err, out[max(0, len(out)-2000):])
			}
			t.Logf("%s: %s", found[1], found[2])
		})
	}
}

// simulationFailurePattern matches a simulation failure, and captures the pipeline name and the message. It also matches a failure of
// the fault-free job, which occurs if the pipeline itself detects a wrong result.
var simulationFailurePattern = regexp.MustCompile(`(?s)--- FAIL: \w+/(\w+).*?: (seed \d+: .*?simulate\.Replay\([^\n]*|the (?:fault-free job|undisturbed run) failed[^\n]*)`)
