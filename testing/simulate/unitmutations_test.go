package simulate_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testutil/mutant"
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
	bug("a dropped window's deletion is omitted from the next checkpoint", windows, "\t\tws.spill.applyDeferredDeletions(&ws.state.frozenChanges)\n", "\t\tws.spill.applyDeferredDeletions(new(Changes))\n"),
	bug("a dropped window's segments are not deleted", byWindows, "w.Window); w.segmented {", "w.Window); false {"),
	bug("a key spilled with value chunks is not reloaded", byWindows, " && !t.spilledWithValueChunks[hash]", ""),
	bug("a key with value chunks is written to a segment", segments, "		if t.valueChunkCounts != nil && t.valueChunkCounts[k.entry] > 0 {\n", "		if false {\n"),
	bug("read-ahead entries are kept when keys are evicted to a segment", budgetFile, "\t\t\tp.preloader.discardReadAhead()", "			_ = p"),
	bug("a restore skips segments that follow individually stored keys", warms, "disabled = true\n\t\t\tnext = segmentKeyFlag + lo\n", "disabled = true\n"),
	bug("a checkpoint omits compressed entries of a window dropped after it began", windowRecords, " || o.droppedEpoch == d.epoch", ""),
	bug("a dropped window with only compressed entries stays in the saved state", windows, "t.mayHaveSavedEntries || t.hasCompressedEntries()", "t.mayHaveSavedEntries"),
	bug("a dirty compressed entry is marked as saved when decompressed", windowRecords, "t.entryEpochs[i] = m; m|entrySavedBit", "t.entryEpochs[i] = entrySavedBit; m|entrySavedBit"),
	bug("compressed records of dropped windows are not purged", budgetFile, "if r.purgeDroppedTables(); ", "if "),
	bug("compressed entries take the memory budget of active value chunk caches", budgetFile, "*r.retainedCacheBytes*3/2", "*0"),
	bug("a value chunk cache never survives an eviction pass", lists, "min(2*c.maxIdlePasses+1, math.MaxInt32)", "0"),
	bug("a value chunk cache omits chunks spilled after it was filled", lists, "c.idlePasses = 0; c.chunkCount < parts", "c.idlePasses = 0; c.targetTable == nil"),
	bug("another key inherits an evicted key's inline chunks", byWindows, "\tt.clearInlineChunks(i)\n", ""),
	bug("a checkpoint omits a compressed list that is read after it began", byWindows, "		t.saveEntry(i) //", "		_ = i //"),
	bug("preloading after a restore reloads a key that is already compressed", warms, " && !t.hasCompressedRecord(hash, k)", ""),
	bug("compacted segments are not deleted from disk", compacts, "		for block := range s.blocks {\n", "		for block := range s.blocks * 0 {\n"),
	bug("a restore merges segment values after newer values", segmentLoads,
		"			older.Merge(j, own, i)\n", "			own.Merge(i, older, j)\n			return true\n"),
}

// The following mutations need situations that the simulation's seeds do not reach. The unit tests of the
// mutated packages cover them.
var doFnMutations = []mutant.Mutation{
	bug("a cleared state cell keeps its incrementally saved contents", "internal/engine/dofn/access.go", "\t\ta.windows.Journals.MarkCollectionForRewrite(a.call.w.number, i)\n", ""),
	bug("a watermark advance revisits a key that has already caught up", "internal/engine/dofn/access.go", "		t = min(a.watermark, never-1) + 1\n", ""),
}

var aggregationMutations = []mutant.Mutation{
	bug("window firing yields after another window with the same end has fired", byWindowMidway, " && g.lastFiredEnd < g.watermark\n", "\n"),
}

var schedulerMutations = []mutant.Mutation{
	bug("a checkpoint omits side input windows that a peer releases after the barrier", "runners/direct/internal/scheduler/peers.go", "min(others, n.previousWindowEnd)", "min(others, n.windowEnd)"),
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
	t.Run("dofn", func(t *testing.T) {
		wantMutationsDetected(t, "internal/engine/dofn", doFnMutations, "-test.run=Journal|Large|Expired")
	})
	t.Run("aggregation", func(t *testing.T) {
		wantMutationsDetected(t, "internal/engine/aggregation", aggregationMutations, "-test.run=Yield")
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
