package backend

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
)

// A table whose keys merely expire needs no dueTimeIndex, because no code can tell when an expired key is removed. That
// index would double the stored entries, and each expiry would cost a point read. Instead, the table sweeps: it scans the
// spilled keys of one key group after another, and deletes those that have expired.
//
// Event time is divided into slots, which take turns among the key groups. A group is swept once the watermark has reached
// one of its slots. The schedule depends only on the watermark, so frequent restarts do not postpone it.

// An ExpiryReader returns the event time at which a stored value expires. If it cannot tell, the table loads the key.
type ExpiryReader func(value []byte) (expiry model.Timestamp, ok bool)

type sweeper struct {
	readExpiry ExpiryReader
	version    byte // the current schema version, which is the first byte of a value
	slotWidth  uint64
	// earliestExpiries has a lower bound for the spilled keys of each key group of the task.
	earliestExpiries []model.Timestamp

	watermark         model.Timestamp
	nextSlot, endSlot uint64 // the slots that remain; endSlot is 0 before the first watermark
	cursor            []byte // nil unless the sweep of nextSlot has begun
}

const (
	// sweepsPerLifetime trades the cost of scans against the disk space of expired keys.
	sweepsPerLifetime = 2
	// sweptKeysPerScan bounds the deletions that are held in memory, and sweptKeysPerCall the pause of the task.
	sweptKeysPerScan, sweptKeysPerCall = 16 << 10, 256 << 10
)

// ExpireBySweep replaces the index of due times of a new table, and reports whether [SpillConfig.Sweeps] allows that. The
// keys must be due only in event time, and only to be removed. The operator must then call [Table.ExpireUntil].
func (t *Table) ExpireBySweep(lifetime time.Duration, read ExpiryReader) bool {
	p := t.spill
	if p == nil || !p.state.spillConfig.Sweeps {
		return false
	}
	codec, isCompatible := p.state.codec.(*versionedCodec)
	if !isCompatible {
		return false
	}

	d := p.state.Store
	p.sweeper = &sweeper{
		readExpiry:       read,
		version:          codec.version,
		slotWidth:        uint64(max(1, lifetime.Microseconds()/sweepsPerLifetime/int64(d.keyGroupCount))),
		earliestExpiries: slices.Repeat([]model.Timestamp{Never}, max(0, d.hi-d.lo)),
	}
	d.sweepsKeys = true
	return true
}

// ExpireUntil lets [Table.EvictExcess] delete the spilled keys that have expired at the watermark. The first call must have
// the restored watermark, if there is one.
func (t *Table) ExpireUntil(watermark model.Timestamp) (mayDelete bool) {
	if t.spill == nil || t.spill.sweeper == nil {
		return false
	}
	s := t.spill.sweeper
	end := sortableTime(watermark)/s.slotWidth + 1
	if s.endSlot == 0 || !t.spill.mayHaveSpilled {
		s.nextSlot = max(s.endSlot, end)
		s.cursor = nil
	}
	s.watermark = watermark
	s.endSlot = max(s.endSlot, end)

	// The last round finds all expired keys. Only whole rounds are skipped, so that the cursor stays in its key group.
	groups := uint64(t.state.keyGroupCount)
	if rounds := (s.endSlot - s.nextSlot) / groups; rounds > 2 {
		s.nextSlot += (rounds - 2) * groups
	}
	return s.nextSlot < s.endSlot
}

// beginSweeps prepares a restored table, whose index is obsolete if an earlier version has written one.
func (p *spillableTable) beginSweeps() error {
	d := p.state.Store
	for group := range p.sweeper.earliestExpiries {
		p.sweeper.earliestExpiries[group] = model.MinTimestamp
	}
	if d.storedSchemasOf == nil || !slices.Equal(d.storedSchemasOf(indexStateName(p.state.name)), []string{indexSchema}) {
		return nil
	}

	var c Changes
	for timeKind := range p.dueIndexes {
		p.dropIndex(&c, timeKind)
	}
	if err := d.spillConfig.Store.Write(&c); err != nil {
		return fmt.Errorf("deleting the timer index of %s: %w", p.state.name, err)
	}
	return nil
}

// noteSpilled records the expiry of a spilled key. The group is relative to the task's first one.
func (s *sweeper) noteSpilled(group int, expiry model.Timestamp) {
	s.earliestExpiries[group] = min(s.earliestExpiries[group], expiry)
}

// expiryOf is readExpiry for a value that starts with its schema version.
func (s *sweeper) expiryOf(value []byte) (expiry model.Timestamp, ok bool) {
	if len(value) == 0 || value[0] != s.version {
		return 0, false
	}
	return s.readExpiry(value[1:])
}

// sweep continues with the slots that the watermark has reached. No checkpoint may be in progress.
func (p *spillableTable) sweep() {
	d, s := p.state.Store, p.sweeper
	maxBytes := p.bytes() + d.spillConfig.Bytes/8
	for scanned := 0; s.nextSlot < s.endSlot && scanned < sweptKeysPerCall && p.bytes() <= maxBytes && d.spillErr == nil; {
		group := int(s.nextSlot % uint64(d.keyGroupCount))
		isOwn := group >= d.lo && group < d.hi
		if s.cursor == nil && isOwn && p.mayHaveSpilled && s.earliestExpiries[group-d.lo] <= s.watermark {
			s.earliestExpiries[group-d.lo] = Never
			s.cursor = p.state.appendGroupPrefix(nil, model.Window{}, group)
		}
		if s.cursor != nil {
			scanned += p.sweepNextKeys(group, maxBytes)
		}
		if s.cursor == nil {
			s.nextSlot++
		}
	}
}

// sweepNextKeys advances the cursor, and returns the number of keys that it has passed.
func (p *spillableTable) sweepNextKeys(group int, maxBytes int64) (scanned int) {
	d, s := p.state.Store, p.sweeper
	entries, failed := d.spillConfig.Store.Scan(s.cursor, p.state.appendGroupPrefix(nil, model.Window{}, group+1))
	s.cursor = nil
	isFull := false
	for key, value := range entries {
		if scanned == sweptKeysPerScan || isFull || d.spillErr != nil {
			s.cursor = bytes.Clone(key)
			break
		}
		scanned++
		if expiry, ok := s.expiryOf(value); ok && expiry > s.watermark {
			s.noteSpilled(group-d.lo, expiry)
		} else if p.sweepKey(key, value, ok) {
			isFull = p.bytes() > maxBytes
		}
	}
	if err := failed(); err != nil {
		d.fail(fmt.Errorf("reading %s: %w", p.state.name, err))
	}

	// The deletions have no tombstones, so they must be readable before the next element.
	if d.spillErr == nil && d.pendingChanges.Len() > 0 {
		p.writePendingChanges()
	}
	return scanned
}

// sweepKey deletes an expired key, and loads one in an earlier form, which is then rewritten. It skips a key that is in
// memory, because the stored value may be outdated.
func (p *spillableTable) sweepKey(key, value []byte, isExpired bool) (isLoaded bool) {
	if isJournalChunk(value) {
		return false
	}
	groupAndKey := key[len(p.state.prefix):]
	hash, _, err := p.state.decodeStoredKey(groupAndKey, p.Keys)
	if err != nil {
		p.state.fail(err)
		return false
	}
	if !p.mayBeOnlyOnDisk(hash, groupAndKey[keyGroupBytes:]) {
		return false
	}

	if isExpired {
		c := &p.state.pendingChanges
		start := c.beginKey()
		c.bytes = append(c.bytes, key...)
		c.deletes = append(c.deletes, byteSpan{start, len(c.bytes)})
		return false
	}
	i := p.insertScratch(hash)
	if p.decodeIntoEntry(i, value) {
		p.MarkDirty(i)
	}
	return true
}
