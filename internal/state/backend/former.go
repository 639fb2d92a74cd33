package backend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/state/schema"
)

// A FormerState is keyed state that an operator has replaced by a table with another layout. [Store.Load] passes each of its
// keys to the operator, which adds the key to the table.
//
// Invariant: the checkpoint that first has the converted keys of a task also deletes the former ones. A crash before that
// checkpoint only repeats the conversion.
type FormerState struct {
	Name string
	// Schemas is the schema history, indexed by version.
	Schemas []*schema.Schema

	store   *Store
	id      uint32
	convert func(*StoredEntry) error
}

// Succeed makes t the successor of the state with the given name, if the stored state has that. It must be called directly
// after t has been opened. The entry of convert is valid only during the call.
func (t *Table) Succeed(name string, convert func(*StoredEntry) error) {
	if t.state == nil || t.state.storedSchemasOf == nil {
		return
	}
	d := t.state.Store
	stored := d.storedSchemasOf(name)
	if len(stored) == 0 {
		return
	}

	d.former = &FormerState{Name: name, store: d, id: d.stateIDOf(name), convert: convert}
	u := schema.Upgrade{Cell: name}
	for _, text := range stored {
		s, err := schema.Parse(text)
		u.Incompatible = errors.Join(u.Incompatible, err)
		d.former.Schemas = append(d.former.Schemas, s)
	}
	d.recordSaveError(u.Incompatible)

	// The rows stay the same, so an upgrade must see one state that is kept, and no new one that it would have to fill.
	d.upgrades = slices.DeleteFunc(d.upgrades, func(u schema.Upgrade) bool { return u.Cell == t.state.name && u.Fresh })
	d.upgrades = append(d.upgrades, u)
}

// Former returns the state that Load converts, or nil.
func (d *Store) Former() *FormerState { return d.former }

func (f *FormerState) appendGroupPrefix(dst []byte, group int) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(dst, f.id), uint16(group))
}

func (f *FormerState) convertAll(open func(start, end []byte) Entries, checkCanceled func() error) error {
	d := f.store
	r := formerReader{visit: f.convert}
	entries := open(binary.BigEndian.AppendUint32(nil, f.id), binary.BigEndian.AppendUint32(nil, f.id+1))
	if err := r.finish(d.load(&r, entries, checkCanceled)); err != nil {
		return fmt.Errorf("converting %s: %w", f.Name, err)
	}

	// The state of another runner stays where it is.
	if d.sourceKeyGroups == 0 {
		d.pendingChanges.deleteKeyGroups(f.appendGroupPrefix, d.lo, d.hi)
	}
	return nil
}

// Scan is like [Table.ScanStored]. It converts nothing.
func (f *FormerState) Scan(first, end int, visit func(*StoredEntry) error) error {
	r := formerReader{visit: visit}
	entries, failure := f.store.spillConfig.Store.Scan(f.appendGroupPrefix(nil, first), f.appendGroupPrefix(nil, end))
	for key, value := range entries {
		if err := r.load(key[stateIDBytes:], value); err != nil {
			return err
		}
	}
	return r.finish(failure())
}

// A formerReader is the [loader] that assembles each key from its own entry and the chunks of its journal.
type formerReader struct {
	visit func(*StoredEntry) error
	entry StoredEntry
	// chunks is the length that the journal of entry will have.
	chunks int
}

func (*formerReader) keyLayout() (windowed, everyGroup bool) { return false, false }

func (r *formerReader) load(key, value []byte) error {
	if len(key) < keyGroupBytes {
		return fmt.Errorf("truncated key of %d bytes", len(key))
	}
	key = key[keyGroupBytes:]

	e := &r.entry
	payload, chunks := cutChunkCount(value)
	switch {
	case r.isInJournal() && (!isChunkKey(key, e.Key, uint32(len(e.Journal))) || !isJournalChunk(value)):
		return r.finish(nil)
	case r.isInJournal():
		e.Journal = append(e.Journal, bytes.Clone(value[1:]))
	case chunks == 0:
		*e = StoredEntry{Key: key, Values: [][]byte{payload}}
		r.chunks = 0
	case len(payload) != 1:
		return errors.New("invalid journal header")
	default:
		*e = StoredEntry{Key: bytes.Clone(key), JournalVersion: int(payload[0])}
		r.chunks = int(chunks)
	}

	if r.isInJournal() {
		return nil
	}
	return r.visit(e)
}

func (r *formerReader) isInJournal() bool { return len(r.entry.Journal) < r.chunks }

// finish returns err or, if that is nil, the error of an incomplete journal.
func (r *formerReader) finish(err error) error {
	if err == nil && r.isInJournal() {
		return fmt.Errorf("journal chunk %d of %d is missing", len(r.entry.Journal)+1, r.chunks)
	}
	return err
}
