package backend

import (
	"bytes"
	"encoding/binary"
)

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
	if p.bytes() > d.spillConfig.Bytes/4*3 {
		return
	}
	hasLoaded := p.loadNextSpilledBatch()
	if d.spillErr != nil {
		return
	}
	if hasLoaded {
		p.skipIndexesOfLoadedGroups()
		return
	}

	p.isRestoring = false
	p.mayHaveSpilled = false
	p.loadCursor = nil
	for timeKind := range p.dueIndexes {
		p.dueIndexes[timeKind].markExhausted()
	}
}

// skipIndexesOfLoadedGroups stops reading the due times of the key groups that the scan has passed. As fewer keys remain on
// disk, the search for the earliest of them would otherwise read the index entries of nearly all others.
func (p *spillableTable) skipIndexesOfLoadedGroups() {
	if !p.isRestoring { // an eviction has ended the scan
		return
	}
	current := int(binary.BigEndian.Uint16(p.loadCursor[len(p.state.prefix):]))
	for timeKind := range p.dueIndexes {
		for group := range current - p.state.lo {
			p.dueIndexes[timeKind].keyGroupCursors[group] = dueIndexCursorAt(Never)
		}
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
