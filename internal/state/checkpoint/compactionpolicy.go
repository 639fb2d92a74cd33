package checkpoint

const (
	// sublevelsBeforeCompaction is the number of L0 sublevels at which a store starts compacting.
	sublevelsBeforeCompaction = 8
	// maxSublevels replaces that number for large tables, until they have slowed point reads as much as a compaction costs.
	maxSublevels    = 24
	largeTableBytes = 16 * firstLevelBytes
	// compactedBytesPerProbe is the number of bytes whose compaction costs as much as searching one more table for a key.
	compactedBytesPerProbe = 20
	// minBytesBeforeCompaction is the size up to which new tables may exceed the compacted ones.
	minBytesBeforeCompaction = 128 << 20
)

// A compactionPolicy decides when enough tables have accumulated. Pebble would rewrite the state after every second table.
type compactionPolicy struct {
	former levelSizes
	// probes is the number of L0 tables that point reads may have searched since the last compaction.
	probes int64
}

// needsCompaction takes the sizes after each ingestion.
func (p *compactionPolicy) needsCompaction(sizes levelSizes) bool {
	if sizes.newBytes < p.former.newBytes {
		p.probes = 0
	}
	p.probes += (sizes.pointReads - p.former.pointReads) * int64(sizes.sublevels)
	p.former = sizes

	// This limits the size of the store, and the time to restore it.
	if sizes.newBytes >= max(sizes.compactedBytes, minBytesBeforeCompaction) {
		return true
	}
	if sizes.newBytes > largeTableBytes && p.probes*compactedBytesPerProbe < sizes.newBytes {
		return sizes.sublevels >= maxSublevels
	}
	return sizes.sublevels >= sublevelsBeforeCompaction
}
