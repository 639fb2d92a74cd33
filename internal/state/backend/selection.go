package backend

import (
	"fmt"

	"github.com/millrace/millrace/model"
)

// A Selection finds the entries of a table that satisfy a condition, wherever they are stored, with bounded memory.
//
// Invariant: an entry that satisfies the condition is in memory or compressed when the selection begins, or stays in the
// spill store until the selection opens it. Entries may therefore be evicted and loaded between two calls of Next.
type Selection struct {
	table   *Table
	matches func(Entry) bool
	// nextEntry is the next entry to test in a table that cannot spill.
	nextEntry Entry
	// candidates has encoded keys that have yet to be opened.
	candidates []string
	// cursor is the stored key at which the scan continues, or nil after the scan.
	cursor []byte
}

// selectionScanKeys is the most candidates that one scan of the spill store collects.
const selectionScanKeys = 4096

// Select begins a selection. Until it ends, the caller may only remove the entries that it returns, and must remove them.
func (t *Table) Select(matches func(Entry) bool) *Selection {
	s := &Selection{table: t, matches: matches}
	p := t.spill
	if p == nil {
		return s
	}
	t.Each(func(i Entry) bool {
		s.addIfMatching(i)
		return true
	})
	for at, end := p.records.Oldest(), p.records.End(); at < end; at = p.records.Next(at, end) {
		s.candidates = append(s.candidates, string(p.records.Read(at).Key))
	}
	if p.mayHaveSpilled {
		s.cursor = p.state.appendGroupPrefix(nil, model.Window{}, p.state.lo)
	}
	return s
}

func (s *Selection) addIfMatching(i Entry) {
	if !s.matches(i) {
		return
	}
	p := s.table.spill
	var err error
	if p.key, err = p.state.keyCoder.Append(p.key[:0], p.Keys.Key(i)); err != nil {
		p.state.fail(err)
	}
	s.candidates = append(s.candidates, string(p.key))
}

// Done reports whether all entries have been tested.
func (s *Selection) Done() bool {
	t := s.table
	if t.spill == nil {
		return int(s.nextEntry) >= len(t.Keys.slots().hashes)
	}
	return t.state.spillErr != nil || len(s.candidates) == 0 && s.cursor == nil
}

// Next takes one step, which loads at most one entry. It reports whether that step has found an entry.
func (s *Selection) Next() (i Entry, found bool) {
	t := s.table
	if t.spill == nil {
		i = s.nextEntry
		s.nextEntry++
		return i, t.Has(i) && s.matches(i)
	}
	if len(s.candidates) == 0 {
		s.scan()
		return 0, false
	}

	hash, err := t.state.decodeKey([]byte(s.candidates[0]), t.Keys)
	s.candidates = s.candidates[1:]
	if err != nil {
		t.state.fail(err)
		return 0, false
	}
	i, isNew := t.Keys.findOrInsertScratch(hash)
	if !t.PrepareForUpdate(i, isNew) {
		t.Remove(i)
		return 0, false
	}
	return i, s.matches(i)
}

// scan collects the next candidates from the spill store.
func (s *Selection) scan() {
	p := s.table.spill
	d := p.state.Store
	entries, failed := d.spillConfig.Store.Scan(s.cursor, p.state.appendGroupPrefix(nil, model.Window{}, d.hi))
	s.cursor = nil
	for key, value := range entries {
		if len(s.candidates) == selectionScanKeys {
			s.cursor = append(s.cursor, key...)
			break
		}
		if err := s.testStored(key, value); err != nil {
			d.fail(err)
			break
		}
	}
	if err := failed(); err != nil {
		d.fail(fmt.Errorf("reading %s: %w", p.state.name, err))
	}
}

func (s *Selection) testStored(key, value []byte) error {
	p := s.table.spill
	if isJournalChunk(value) {
		return nil
	}
	hash, owned, err := p.state.decodeStoredKey(key[len(p.state.prefix):], p.Keys)
	if err != nil || !owned {
		return err
	}
	encoded := key[len(p.state.prefix)+keyGroupBytes:]
	if p.mayBeOnlyOnDisk(hash, encoded) {
		return p.visitStoredEntry(key, value, s.addIfMatching)
	}

	// The stored value may be outdated, and the entry may have been loaded since the selection began.
	if i, isResident := p.Keys.findScratch(hash); isResident {
		s.addIfMatching(i)
	} else if _, isCompressed := p.records.Find(hash, encoded); isCompressed {
		s.candidates = append(s.candidates, string(encoded))
	}
	return nil
}
