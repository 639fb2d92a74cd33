package backend

// A thrashingGuard lets a task exceed its memory budget while eviction would only make it load the same large entries
// again. Such an entry would be spilled and reloaded for every element, which is up to a thousand times slower than keeping
// it in memory. Windows, keyed tables and side inputs all consult the guard before they evict.
type thrashingGuard struct {
	// elements counts the input elements since the last eviction or postponement, and loadedBytes the bytes that were read
	// from the spill store for them.
	elements, loadedBytes int64
	// allowedBytes is the memory use up to which eviction is postponed.
	allowedBytes int64
}

const (
	// thrashingBytesPerElement is the mean of loaded bytes above which a task is thrashing.
	thrashingBytesPerElement = 32 << 10
	// indexCostFactor is the weight of the bytes of a group that its operator indexes. A row of a few encoded bytes takes much
	// longer to hash, insert and aggregate again than to read.
	indexCostFactor = 128
	// minExcessBytes is the least memory beyond its budget that the guard may grant to keyed state.
	minExcessBytes = 256 << 20
)

// countLoadedEntry records that an element has loaded entry i. Small entries are always cheap.
func (p *spillableTable) countLoadedEntry(i Entry) {
	p.hasIndexedGroups = p.hasIndexedGroups || p.indexBytes > 0
	cost := int64(p.valueSizes[i])
	if p.hasIndexedGroups && cost >= smallEntryBytes {
		cost *= indexCostFactor
	}
	p.state.thrashing.loadedBytes += cost
}

// keyedStateLimit returns the most memory that the guard grants to keyed tables and side inputs. Unlike windows, they need
// not expire, so without a limit a slow job would become one that runs out of memory.
func (d *Store) keyedStateLimit() int64 {
	c := d.spillConfig
	return c.Bytes + max(c.Bytes, minExcessBytes/max(1, c.TaskCount))
}

// shouldEvict reports whether state that exceeds its budget must be evicted now, given its size. It always must above limit.
func (d *Store) shouldEvict(resident, limit int64) bool {
	g := &d.thrashing
	allowance := min(resident+resident/4, limit)

	// Lower the allowance if memory use has fallen, as when windows are dropped.
	g.allowedBytes = min(g.allowedBytes, allowance)
	if resident <= g.allowedBytes {
		return false
	}

	isThrashing := g.loadedBytes > thrashingBytesPerElement*g.elements
	*g = thrashingGuard{}
	if isThrashing {
		d.spillConfig.HasThrashed = true
		g.allowedBytes = allowance
	}
	return resident > g.allowedBytes
}

// ThrashingWarning is the message that a runner logs when SpillConfig.HasThrashed becomes true.
const ThrashingWarning = "large keys are read back from disk for most elements, so the task keeps more state in memory than its budget allows, and may be slow; raise -state-memory"
