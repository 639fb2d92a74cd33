package checkpoint

import "testing"

func TestLargeTablesAreCompactedOnceReadsHavePaidForIt(t *testing.T) {
	const loaded = 40 << 20
	var p compactionPolicy
	for _, step := range []struct {
		name  string
		sizes levelSizes
		want  bool
	}{
		{"a first load", levelSizes{sublevels: 10, newBytes: loaded}, false},
		{"some reads", levelSizes{sublevels: 11, newBytes: loaded, pointReads: 50_000}, false},
		{"many reads", levelSizes{sublevels: 12, newBytes: loaded, pointReads: 200_000}, true},
		{"a few small tables", levelSizes{sublevels: 2, newBytes: 1 << 20, compactedBytes: loaded, pointReads: 200_000}, false},
		{"many small tables", levelSizes{sublevels: 8, newBytes: 4 << 20, compactedBytes: loaded, pointReads: 200_000}, true},
		{"a second load", levelSizes{sublevels: 23, newBytes: loaded, compactedBytes: loaded, pointReads: 200_000}, false},
		{"too many tables", levelSizes{sublevels: 24, newBytes: loaded, compactedBytes: loaded, pointReads: 200_000}, true},
		{"too much space", levelSizes{sublevels: 2, newBytes: 200 << 20, compactedBytes: loaded, pointReads: 200_000}, true},
	} {
		if got := p.needsCompaction(step.sizes); got != step.want {
			t.Errorf("after %s, needsCompaction returns %v", step.name, got)
		}
	}
}
