package columnar

import "github.com/millrace/millrace/internal/sql/spill"

// This file has the block nested loop join, for the rows of one key, or of a join without keys.

// joinInBlocks loads one block of the build side after another, and looks up all rows of the probe side in each.
func (r *remainderReader) joinInBlocks(build, probe *spill.Partition) {
	limit := r.memory.WorkingBytes()
	if !r.needsRows() || r.tableBytes(build.Size()) <= limit {
		r.joinTable(r.newTable(build), probe.Records)
		return
	}

	reserved := r.memory.ReserveBlock()
	defer r.memory.Release(reserved)
	limit = min(max(limit, reserved), maxTableBytes)
	fits := func(bytes, records int64) bool { return r.tableBytes(bytes, records) <= limit }

	if r.Probe.Alone != NoRows {
		_, rows := probe.Size()
		r.history = &matchHistory{bits: make([]uint64, rows/64+1)}
		defer func() { r.history = nil }()
	}
	for isLast := false; !isLast; {
		r.CheckInterrupt()
		block := build.Cut(fits)
		_, remaining := build.Size()
		isLast = remaining == 0

		rows := probe.Scan
		if isLast {
			rows = probe.Records
		}
		if r.history != nil {
			r.history.startPass(isLast)
		}
		r.joinTable(r.newTable(block), rows)
	}
}

// A matchHistory has a bit for each row of the probe side, which is set if the row has matched in any block so far.
type matchHistory struct {
	bits []uint64
	// next is the number of the first row of the current batch.
	next int
	// isLastPass is set if no further block can change the bits.
	isLastPass bool
}

func (h *matchHistory) startPass(isLast bool) {
	h.next = 0
	h.isLastPass = isLast
}

// load sets the flags of the current batch to those of the earlier blocks.
func (h *matchHistory) load(isMatched []bool) {
	for i := range isMatched {
		row := h.next + i
		isMatched[i] = h.bits[row/64]>>(row%64)&1 != 0
	}
}

// store records the flags of the current batch, and advances to the next one.
func (h *matchHistory) store(isMatched []bool) {
	for i, flag := range isMatched {
		row := h.next + i
		h.bits[row/64] |= uint64(bit(flag)) << (row % 64)
	}
	h.next += len(isMatched)
}
