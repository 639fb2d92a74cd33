package backend

import "bytes"

// A restored table starts empty, so that the job starts at once. Until all its keys are back in memory, each unknown key costs a
// point read, even if it is new. This file loads the table by a scan, which is several times cheaper per key. Point reads
// set the pace, so a job with little input does not pay for a load that it does not need.

// scannedKeysPerRead is the number of keys that are scanned for each point read.
const scannedKeysPerRead = 16

// continueRestoreScan loads the next keys of a restored table, if enough point reads have been made and memory is free.
func (p *spillableTable) continueRestoreScan() {
	d := p.state.Store

	// A scan would block until the commit.
	if p.readsSinceScan == 0 || d.commitPending || p.readsSinceScan*scannedKeysPerRead < p.readAheadLimit() {
		return
	}
	p.readsSinceScan = 0
	if p.bytes() > d.spillConfig.Bytes/4*3 || p.loadNextSpilledBatch() || d.spillErr != nil {
		return
	}

	p.isRestoring = false
	p.mayHaveSpilled = false
	p.loadCursor = nil
	for timeKind := range p.dueIndexes {
		p.dueIndexes[timeKind].markExhausted()
	}
}

// needsPointRead reports whether the spill store may have a stored key that is not in memory, and counts the read.
func (p *spillableTable) needsPointRead(key []byte) bool {
	if !p.isRestoring {
		return p.mayHaveSpilled
	}
	p.readsSinceScan++
	return bytes.Compare(key, p.loadCursor) >= 0
}
