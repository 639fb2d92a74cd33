package simulate_test

import (
	"flag"
	"regexp"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testutil/mutant"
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
	savedKeyed       = "internal/engine/dofn/saved.go"
	valueCodecFile   = "internal/state/backend/valuecodec.go"
	saved            = "internal/engine/aggregation/saved.go"
	panedPaged       = "internal/engine/aggregation/triggerspill.go"
	pending          = "internal/engine/async.go"
	byWindows        = "internal/state/backend/spillwindows.go"
	windowRecords    = "internal/state/backend/compresswindows.go"
	lists            = "internal/state/backend/lists.go"
	parts            = "internal/state/backend/valuechunks.go"
	windowMergerFile = "internal/state/backend/windowmerger.go"
	budgetFile       = "internal/state/backend/budget.go"

	partialAdvanceFile = "internal/engine/partialadvance.go"
	catchUps           = "internal/engine/internal/keywindows/catchup.go"
	byWindowMidway     = "internal/engine/aggregation/alignedpartial.go"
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
	bug("a retracted row stays in the sort index", ordered, "\t\tc.deletes = append(c.deletes, s)\n", "		_ = s\n"),
	bug("a restored table ignores its spilled rows", ordered, "p.sortIndex.keyCounts, p.mayHaveSpilled = found, true", "p.sortIndex.keyCounts, p.mayHaveSpilled = found, false"),
	bug("rows saved before the first eviction are missing from the sort index", ordered, "p.addKeyCount(p.hash(i), 1); p.entryEpochs[i]&entrySavedBit != 0 {", "p.addKeyCount(p.hash(i), 1); false {"),
	bug("a query returns a deleted row from the spill store", ordered, "err != nil || t.spill.isDeleted(hash, b[head:])", "err != nil || false && t.spill.isDeleted(hash, b[head:])"),
	bug("rows left on disk by a restore are missing from the sort index", ordered, "		p.putSortIndexEntry(l.sortIndexChanges, hash, p.Keys.scratch())\n", ""),
	bug("a row is compressed without a sort index entry", compresses, "	if p.sortIndex != nil && p.entryEpochs[i]&entrySavedBit == 0 {", "	if false {"),
	bug("a retracted row stays in the row count", ordered, "\tif p.addKeyCount(p.hash(i), -1); p.hasSortIndex()", "\tif p.hasSortIndex()"),
	bug("a range query returns a row from both memory and disk", "internal/engine/queryable/table.go", "if _, here := s.find(key); !here {", "if _, here := s.find(key); !here || true {"),
}

var commonMutations = []mutant.Mutation{
	// Bugs in the order of commits.
	bug("sinks commit before the checkpoint is durable", checkpointerFile,
		"	err = d.store.Commit(m)\n",
		"	for _, g := range d.groupsIn(d.Context, m) {\n		if err := d.commitGroup(d.Context, m, g, 0, false, nil); err != nil {\n			return err\n		}\n	}\n	err = d.store.Commit(m)\n"),
	bug("a restored checkpoint's prepared output is not recommitted", "runners/direct/internal/checkpointer/directory.go", "if !d.store.SinksCommitted() {", "if false {"),
	bug("sink commits are recorded before they happen", checkpointerFile,
		"\td.stats.recordDurable()\n", "\td.stats.recordDurable()\n\tif err := d.store.RecordCommitted(m.ID); err != nil {\n\t\treturn err\n\t}\n"),
	bug("prepared output of a durable checkpoint is aborted", outputs, "	}\n	clear(o.notCheckpointed)\n", "	}\n"),
	bug("pending sink commits are omitted from the next checkpoint", outputs,
		"slices.Concat(o.pendingCommit[n], o.notCheckpointed[n])", "slices.Clone(o.notCheckpointed[n])"),
	bug("output prepared for a failed checkpoint is omitted from the next", checkpointerFile,
		"\t\td.markPendingCommit()\n\t}\n", "\t\td.markPendingCommit()\n\t}\n\tclear(d.notCheckpointed)\n"),
	bug("a checkpoint omits the prepared output of finished tasks", "runners/direct/internal/scheduler/task.go",
		"	t.pendingSnapshot.Prepared = append(t.finalPreparedOutput, t.pendingSnapshot.Prepared...)\n", "	if t.Store() == nil {\n		t.pendingSnapshot.Prepared = t.finalPreparedOutput\n	}\n"),

	// Bugs in writing to the disk.
	bug("the manifest is not synced", commits, "manifestFileName), b, true)", "manifestFileName), b, false)"),
	bug("a checkpoint's directory entries are not synced", commits,
		"return &c, storedChecksum(b), s.sync(checkpointsDirName, dir)", "return &c, storedChecksum(b), nil"),
	bug("the rename of a new checkpoint is not synced", commits,
		"	if err == nil {\n		err = s.sync(checkpointsDirName)\n	}\n", ""),
	bug("the rename of the restored checkpoint is not synced", opens,
		"	if err := s.sync(checkpointsDirName); err != nil {\n		return err\n	}\n	needless :=", "	needless :="),

	// Bugs in source positions and checkpoint barriers.
	bug("the source position is one element too early", "testing/simulate/stream.go",
		"r.stream.splitAt(r.split, r.next) }", "r.stream.splitAt(r.split, max(0, r.next-1)) }"),
	bug("the source position is one element too late", "testing/simulate/stream.go",
		"r.stream.splitAt(r.split, r.next) }", "r.stream.splitAt(r.split, min(len(r.events), r.next+1)) }"),
	bug("a checkpoint omits unread splits", checkpointerFile, "unread := parts.Unread", "unread := splits.UnreadSplits{}"),
	bug("barrier alignment does not buffer input from blocked channels", barrier,
		"	a.buffered = append(a.buffered, m)\n	return true\n", "	return false\n"),
	bug("lifted combiners are not flushed before a barrier", exchange,
		"sendBarrier(id uint64) {\n\tl.flushAccumulators()", "sendBarrier(id uint64) {"),
	bug("buffered operator output is not flushed before a checkpoint", barrier, "	if t.flushOps(); t.err != nil {\n		return\n	}\n	for _, s := range t.senders {\n		s.sendBarrier", "	for _, s := range t.senders {\n		s.sendBarrier"),
	bug("a restored watermark is not resent downstream", barrier, "	if out > model.MinTimestamp {\n", "	if false {\n"),

	// Bugs in restoring from a checkpoint.
	bug("a failed job does not release its state directory", "runners/direct/attempt.go",
		"\treturn checkpointer.JoinShutdownError(err, a.saver.Close())\n", "	if err != nil {\n		return err\n	}\n	return a.saver.Close()\n"),
	bug("values with an old schema are decoded with the current schema", valueCodecFile,
		"e.decoders[src[0]](src[1:], values, i)", "e.decoders[len(e.decoders)-1](src[1:], values, i)"),
	bug("old schema versions are not retained", valueCodecFile, "return e, schemas, nil", "return e, schemas[len(schemas)-1:], nil"),

	// Bugs in saving and restoring state.
	bug("a checkpoint includes changes made after it began", tables,
		"\t\tt.saveEntry(i)\n\t\tt.entryEpochs[i] = t.state.currentEntryEpoch", "\t\tt.entryEpochs[i] = t.state.currentEntryEpoch"),
	bug("deleted keys stay in the checkpoint", tables,
		"\t\tnext.deletes = append(next.deletes, s)\n", ""),
	bug("a window dropped during a checkpoint is omitted from it", windows,
		"		t.save(unlimitedBudget)\n", ""),
	{Name: "a restore seeks past the task's own state when skipping other tasks' state", Changes: []mutant.Change{
		{File: loads, Old: "maxSkipsBeforeSeek = 8\n", New: "maxSkipsBeforeSeek = 0\n"},
		{File: loads, Old: "/ d.keyGroupCount)\n", New: "/ d.keyGroupCount) + 40\n"},
	}},
	bug("elements buffered for a side input are not restored", "internal/engine/sideinput/saved.go", "\t\tg.recordArrival(c, s.bufferOps.len(c.V))\n", "		_ = g\n"),
	bug("a checkpoint omits in-flight async calls", pending, "			o.async.Save(func(origin int) any {\n", "			_ = any(func(origin int) any {\n"),
	bug("pending elements are saved under the task's first key group", "internal/engine/origin.go", "				return backend.KeyGroup(hash, t.cfg.KeyGroups)\n", "				return t.firstKeyGroup\n"),
	bug("a pipeline upgrade loses the watermark hold of pending elements that change stage", "internal/state/compat/progress.go", "				p.Out = min(p.Out, out)\n", "				_ = out\n"),
	bug("in-flight async calls stay in all later checkpoints", pending, "\td.Freeze()\n\tt.clearInFlight()\n", "	d.Freeze()\n"),
	bug("timers are not restored", savedKeyed, "g.mutableTimersAndTTLs(w).timers[c].set(set)", "_ = set"),
	bug("timers of restored keys are not queued", savedKeyed, "if at := w.nextWakeup(c); at < never {", "if at := w.nextWakeup(c); at < model.MinTimestamp {"),
	bug("event-time timers of restored per-key windows are not queued", panedPaged, "if o.eventWakeup < never {", "if o.eventWakeup < model.MinTimestamp {"),
	bug("restored aligned windows are not scheduled to fire", saved, "\tg.unfiredSlices.EachCheckpointed(g.scheduleWindowsOf)\n", ""),
	bug("a window's pane count is not restored", saved, "o.paneCount, o.nonEarlyPanes = w.Panes, w.Settled", "o.nonEarlyPanes = w.Settled"),

	// Bugs in the ordering of table rows and of inputs.
	bug("deleting an old row also deletes the key's current row", "transforms/rowsbykey.go", "\tedge := rowAdapterFor[model.KV[K, V]]()\n", "\tif edge := rowAdapterFor[model.KV[K, V]](); edge.typ != nil {\n\t\treturn table\n\t}\n\tedge := rowAdapterFor[model.KV[K, V]]()\n"),
	bug("stored rows are not migrated to the new encoding", "internal/transforms/tablerows/upgrade.go", "		recode(*v, 0)\n", ""),
	bug("Latest keeps the first of two elements with equal timestamps", "transforms/latest.go", "b.At >= a.At", "b.At > a.At"),
	bug("a row expires before the other join input's watermark reaches its expiry", "transforms/alignexpiry.go", "\tif !hasRowTTL(a) || !hasRowTTL(b) {\n", "	if true {\n"),

	// Bugs in spilling state to disk.
	bug("state is evicted while a checkpoint is in progress", "internal/state/backend/store.go",
		"\td.saveCursor, d.commitPending = 0, true\n", "\td.saveCursor, d.commitPending = 0, false\n"),
	bug("eviction loses pending state deletions", evicts,
		"Store.Write(&d.pendingChanges)", "Store.Write(&Changes{changeBatch: changeBatch{puts: d.pendingChanges.puts, bytes: d.pendingChanges.bytes}})"),
	bug("spilled changes in the write buffer are not read", "internal/state/checkpoint/spillaccess.go", "\ts.buffer.publish()\n", ""),
	bug("an evicted key is missing from the Bloom filter", "internal/state/backend/dueindex.go", "\tp.addStoredKey(hash)\n", ""),
	bug("a dirty entry is evicted without being written", evicts, "	if p.entryEpochs[i]&^entrySavedBit != 0 {\n", "	if p.entryEpochs[i] == 0 {\n"),
	bug("spilled keys keep stale due times in the index", evicts, "	p.updateDueTimeIndex(i, c)\n", ""),
	bug("a dirty compressed entry is evicted without being written", compresses, "\tif r.epoch()&^entrySavedBit != 0 {\n", "\tif r.epoch() == 0 {\n"),
	bug("a checkpoint omits compressed entries", "internal/state/backend/frozenwriter.go", "\tif e.next < e.end {\n\t\te.changes", "\tif false {\n\t\te.changes"),
}

// Bugs in side inputs that one task checkpoints on behalf of all tasks.
var sideMutations = []mutant.Mutation{
	bug("a side input is restored only by the task that saved it", "internal/state/backend/taskcells.go", "	case t.shared != nil && len(tag) > 0:\n", "	case t.shared != nil && len(tag) > 0:\n		if !t.state.savesSharedState() {\n			return nil\n		}\n"),
	bug("side input windows are dropped while other tasks need them", "internal/state/backend/shared.go", "	return others\n", "	return max(others, model.MaxTimestamp)\n"),
	bug("a task releases a side input window that it is waiting for", "internal/engine/sideinput/shared.go", "		end = min(end, t.earliestAwaitedEnd-1)\n", ""),
	bug("a deleted side input key stays in the checkpoint", "internal/state/backend/shared.go", "\t\tto.deletes = append(to.deletes, byteSpan{start, len(to.bytes)})\n", "		_ = start\n"),
	bug("a side input key is evicted before its checkpoint is durable", "internal/state/backend/sharedspill.go", "\tif e.modifiedEpoch&^epochSavedBit > d.lastCommittedEpoch() || s.Single", "	if e.modifiedEpoch&^epochSavedBit == d.currentEpoch() || s.Single"),
	bug("a deleted side input key is reloaded from the spill store", "internal/state/backend/sharedspill.go", "	return c.deletedKeys[string(key)]\n", "	return false\n"),
	bug("a spilled side input key is modified without being loaded", "internal/state/backend/sharedspill.go", "	if c.loading {\n		return false\n", "	if c.hasSpilledKeys {\n		return false\n"),
	bug("side input keys are not migrated to the new encoding", "internal/state/backend/sharedload.go", "\tkept := c != nil && l.layoutHash == t.shared.layoutHash\n", "	kept := c != nil\n"),
}

// Bugs in the journals of large keys.
var journalMutations = []mutant.Mutation{
	bug("a changed window of a large key is not saved", "internal/engine/dofn/largekeys.go", "\t\tg.windows.Journals.MarkWindowModified(g.call.k, w.number)\n", ""),
	bug("an overwritten ordered map entry is not saved", "model/state/orderedmap.go", "\t\t\tlog.Record(i)\n", ""),
}

// Bugs in spilling window state to disk.
var windowMutations = []mutant.Mutation{
	bug("spilling a value chunk does not increment the chunk count", parts, "		t.setValueChunkCount(i, n+1)\n", "		t.setValueChunkCount(i, n)\n"),
	bug("a value spilled as a chunk also stays in its entry", parts, "		t.Values.(AccumulatorSlab).Start(i)\n", ""),
	bug("a reloaded entry loses its value chunk count", byWindows, "	t.setValueChunkCount(i, parts)\n", "	_ = parts\n"),
	bug("a window merger prefers the spilled value to the in-memory value", windowMergerFile,
		"		if in.disk.readAheadPos++; !here {\n", "		if in.disk.readAheadPos++; here {\n			in.memory.pos++\n			here = false\n		}\n		{\n"),
	bug("a table is not marked as spilled after an eviction", byWindows, "	t.setHasSpilledEntries(true)\n", ""),
	bug("a restored table uses an empty Bloom filter", warms, "\t\t\tt.evictedFilter.disabled = true\n", ""),
	bug("a checkpoint omits compressed entries of window slices", "internal/state/backend/store.go", "d.budget.frozenWriter.freeze(d, &d.budget.records)", "_ = d"),
	bug("a dirty compressed entry of a window slice is evicted without being written", windowRecords, "\tif rec.epoch()&^entrySavedBit != 0 {", "	if false {"),
	bug("entries are evicted from a table that is being merged", budgetFile, "if !t.beingMerged && t.Len() > 0 {", "if t.Len() > 0 {"),
	bug("windows are evicted while a checkpoint is in progress", budgetFile, "r.raisedEvictionThreshold) && !d.commitPending &&", "r.raisedEvictionThreshold) &&"),
	bug("values are spilled as chunks while a checkpoint is in progress", budgetFile, "if !d.commitPending && !r.mergeInProgress {", "if !r.mergeInProgress {"),
	bug("reading a spilled window stops after the first read-ahead batch", warms,
		"			r.resumeKey = append(bytes.Clone(key), 0)\n", "			_ = bytes.Clone(key)\n"),
	bug("JoinWithin ignores spilled keys", "internal/engine/intervaljoin/join.go", "if !found && t.HasSpilledKeys() {", "if false {"),
	bug("JoinWithin ignores spilled value chunks", "internal/engine/intervaljoin/join.go", "earlier != nil {", "earlier != nil && false {"),
	bug("reading a list skips its inline chunks", lists, "\tif t.inlineChunksOf(i) != nil {\n\t\tt.state.fail", "\tif false {\n\t\tt.state.fail"),
	bug("a list is not marked dirty after it is spilled as a chunk", parts, "			t.MarkDirty(i)\n", ""),
	bug("inline chunks spilled as a value chunk also stay in their entry", parts, "\t\t\tt.clearInlineChunks(i)\n", ""),
	bug("another key inherits an evicted key's value chunk cache", byWindows, "\t\tt.removeValueChunkCache(i)\n", ""),
	bug("a key evicted to a segment also keeps its stored value", segments, "\t\tt.deleteStoredValue(n - 1)\n", ""),
	bug("a key's values are merged from the newest segment to the oldest", compacts, "cmp.Compare(a.number, b.number)", "cmp.Compare(b.number, a.number)"),
	bug("a compacted segment stays in the segment list", compacts, "	w.finish(list[:from])\n", "	w.finish(list[:from+1])\n"),
	bug("a restore ignores segments", warms, "			t.segmented, t.mayHaveSavedEntries = true, true\n", "			_ = t\n"),
}

// TestMutationsAreUpToDate checks that the source still contains the text that each mutation replaces.
func TestMutationsAreUpToDate(t *testing.T) {
	names := map[string]bool{}
	for _, m := range slices.Concat(mutations, stateBackendMutations, doFnMutations, aggregationMutations, schedulerMutations) {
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
