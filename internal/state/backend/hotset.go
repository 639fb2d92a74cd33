package backend

// A hotSet limits the decoded entries of a table even while memory is free. An entry that changes once between two
// checkpoints must be encoded anyway, so compressing it costs little. The limit rises while entries change more often.
type hotSet struct {
	limit int // 0 if only the memory budget limits the entries
	// The entries that were compressed since the limit was last reviewed, and those that were decoded before a checkpoint
	// had saved them.
	compressed, reloaded int
}

const (
	// InitialHotEntries is the first limit of [Table.CompressEarly]. They are few enough for the CPU caches.
	InitialHotEntries = 8192
	// maxEarlyCompressedBytes is the encoded size from which an entry stays decoded while the budget allows it.
	maxEarlyCompressedBytes = 1 << 10
)

// CompressEarly lets the table compress cold entries before its budget requires that. No code may be able to tell a
// value from its decoded copy.
func (t *Table) CompressEarly() {
	switch {
	case t.spill == nil:
	case t.state.spillConfig.Bytes < smallBudgetBytes: // so that simulations reach the limit
		t.spill.hot.limit = 2
	default:
		t.spill.hot.limit = InitialHotEntries
	}
}

// shrinkHotSet compresses the entries that were not used again since the previous calls, or raises the limit.
func (p *spillableTable) shrinkHotSet() {
	if p.hot.reloaded > p.hot.compressed/4 {
		p.hot = hotSet{limit: 2 * p.hot.limit}
		return
	}

	before := p.Len()
	for i := range Entry(len(p.entryEpochs)) {
		if i%recordPrefetchLen == 0 {
			p.prefetchSlotsFrom(int(i))
		}
		switch {
		case !p.Has(i) || i == p.lastUsedEntry || p.valueSizes[i] >= maxEarlyCompressedBytes:
		case p.referenceCounts[i] > 1: // a new entry often changes twice in quick succession
			p.referenceCounts[i]--
		default:
			p.compressWithoutSpilling(i)
		}
	}
	p.listener.PagedOut()

	// Leave room for enough new entries to pay for the next search.
	p.hot = hotSet{limit: max(p.hot.limit, p.Len()+p.Len()/4), compressed: before - p.Len()}
}
