package simulate_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/testing/internal/mutant"
)

const (
	segments     = "internal/state/backend/segments.go"
	compacts     = "internal/state/backend/compact.go"
	segmentLoads = "internal/state/backend/loadsegments.go"
	warms        = "internal/state/backend/preload.go"
)

// stateBackendMutations are bugs that only leak state, or that need more keys than a simulated pipeline has. The tests of
// package backend must detect them, because those tests compare all saved state.
var stateBackendMutations = []mutant.Mutation{
	bug("the drop of a window is not in the next checkpoint", windows, "\t\tws.spill.applyDeferredDeletions(&ws.state.frozenChanges)\n", "\t\tws.spill.applyDeferredDeletions(new(Changes))\n"),
	bug("a dropped window leaves its segments", byWindows, "w.Window); w.segmented {", "w.Window); false {"),
	bug("a key that is only looked at is taken from the disk", byWindows, "!t.readStoredValue(hash, key, false) {", "!t.readStoredValue(hash, key, true) {"),
	bug("a key that is aside is not read", byWindows, " && !t.spilledWithValueChunks[hash]", ""),
	bug("a key with parts goes into a segment", segments, "		if t.valueChunkCounts != nil && t.valueChunkCounts[k.entry] > 0 {\n", "		if false {\n"),
	bug("what was read ahead stays when keys go into a segment", budgetFile, "\t\t\tp.preloader.discardReadAhead()", "			_ = p"),
	bug("a restart misses segments behind single keys", warms, "disabled = true\n\t\t\tnext = segmentKeyFlag + lo\n", "disabled = true\n"),
	bug("a checkpoint lacks the compressed entries of a window that is dropped meanwhile", sharedPagesFile, " || o.droppedEpoch == d.epoch", ""),
	bug("such a window stays in the saved state", windows, "t.mayHaveSavedEntries || t.hasCompressedEntries()", "t.mayHaveSavedEntries"),
	bug("a compressed entry comes back as one that is saved", sharedPagesFile, "t.entryEpochs[i] = m; m|entrySavedBit", "t.entryEpochs[i] = entrySavedBit; m|entrySavedBit"),
	bug("the records of dropped windows keep their room", budgetFile, "if r.purgeDroppedTables(); ", "if "),
	bug("pages take the room of copies in use", budgetFile, "*r.retainedCacheBytes*3/2", "*0"),
	bug("a copy never outlasts an eviction", lists, "min(2*c.maxIdlePasses+1, math.MaxInt32)", "0"),
	bug("a copy lacks the parts that came after it", lists, "c.idlePasses = 0; c.chunkCount < parts", "c.idlePasses = 0; c.targetTable == nil"),
	bug("another key gets the chunks of an evicted one", byWindows, "\tt.clearInlineChunks(i)\n", ""),
	bug("a checkpoint lacks a compressed list that is looked at meanwhile", byWindows, "		t.saveEntry(i) //", "		_ = i //"),
	bug("chunks are saved in a format that older versions would misread", "internal/state/backend/inlinechunks.go", "\tt.state.pendingChanges.requireFormat(chunkedListFormat)\n", ""),
	bug("a restart reads a key that is compressed", warms, " && !t.hasCompressedRecord(hash, k)", ""),
	bug("merged segments stay on the disk", compacts, "		for block := range s.blocks {\n", "		for block := range s.blocks * 0 {\n"),
	bug("a load puts segments behind the values that came later", segmentLoads,
		"			older.Merge(j, own, i)\n", "			own.Merge(i, older, j)\n			return true\n"),
}

// engineMutations and schedulerMutations need situations that the simulation's seeds do not reach. The unit tests of the
// mutated packages cover them.
var engineMutations = []mutant.Mutation{
	bug("a cell that was cleared keeps its pieces", "internal/engine/keyedaccess.go", "\t\ta.windows.journals.markCollectionForRewrite(a.call.w.number, i)\n", ""),
	bug("a step comes back to a key that has finished it", "internal/engine/keyedaccess.go", "		t = min(a.watermark, never-1) + 1\n", ""),
	bug("a window yields behind another with the same end", byWindowMidway, " && g.lastFiredEnd < g.watermark\n", "\n"),
}

var schedulerMutations = []mutant.Mutation{
	bug("what a task lets go of behind a barrier is missing in that checkpoint", "runners/direct/internal/scheduler/peers.go", "min(others, n.previousWindowEnd)", "min(others, n.windowEnd)"),
}

// TestUnitTestsNoticeTheirMutations is like TestMutationsAreDetected, but for the mutations in this file.
func TestUnitTestsNoticeTheirMutations(t *testing.T) {
	if !*mutate {
		t.Skip("enable with: go test ./testing/simulate -mutate")
	}
	t.Setenv("RAPID_NOFAILFILE", "1")
	t.Setenv("RAPID_SHRINKTIME", "1ms")
	t.Run("cells", func(t *testing.T) {
		wantMutationsDetected(t, "internal/state/backend", stateBackendMutations, "-rapid.checks=3000")
	})
	t.Run("engine", func(t *testing.T) {
		wantMutationsDetected(t, "internal/engine", engineMutations, "-test.run=Side|Journal|Large|Yield|Expired")
	})
	t.Run("steps", func(t *testing.T) { wantMutationsDetected(t, "runners/direct/internal/scheduler", schedulerMutations) })
}

// wantMutationsDetected checks that the tests of the package in the given directory detect each mutation.
func wantMutationsDetected(t *testing.T, folder string, bugs []mutant.Mutation, args ...string) {
	module, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Join(module, folder))
	tests, err := mutant.Compile(module, t.TempDir(), bugs)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range bugs {
		t.Run(m.Name, func(t *testing.T) {
			out, err := tests.Run(m.Name, append(args, "-test.timeout=10m", "-test.failfast")...)
			if err == nil || !bytes.Contains(out, []byte("--- FAIL")) {
				t.Fatalf("the tests did not detect the mutation: %v\n%s", err, out[max(0, len(out)-2000):])
			}
		})
	}
}
