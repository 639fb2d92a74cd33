package changelog

import (
	"encoding/binary"
	"fmt"
)

// RecoveredState is the state recovered from a changelog.
type RecoveredState struct {
	Values Values
	Progress
}

// Progress is a position in a changelog.
type Progress struct {
	// Step is the number of the last transaction, and SnapshotStep that of the last snapshot, or 0.
	Step, SnapshotStep uint64
	// SnapshotBytes is the size of the last snapshot. The Since field is the total size of the changelog entries after
	// that snapshot.
	SnapshotBytes, Since int
	// Begin is the offset of the first record that is still needed.
	Begin int64
}

// A Reader replays the committed records of a changelog, in order. The zero value is ready to use.
type Reader struct {
	recovered   RecoveredState // the recovered state so far, with its values and sizes not yet filled in
	snapshotRef *SnapshotRef   // location of the last snapshot; nil unless the snapshot is in an object store
	entries     []Entry
	// firstMissingTransaction is the number of the first missing transaction, or 0. The gap is harmless if a later snapshot
	// includes that transaction.
	firstMissingTransaction uint64
	transactionAssembler    EntryAssembler
	snapshotAssembler       EntryAssembler
	snapshotOffset          int64   // first offset of the snapshot being assembled
	entriesAfterSnapshot    []Entry // entries of the transactions after the snapshot being assembled
}

// A Header is the decoded key of a changelog record.
type Header struct {
	// Snapshot is set if the record belongs to a snapshot, and not to a transaction's changelog entry.
	Snapshot       bool
	Step, Part, Of uint64
}

// Header parses the record's key.
func (r Record) Header() (Header, error) {
	k, err := parseRecordKey(r.Key)
	return k.header(), err
}

func (k recordKey) header() Header {
	return Header{k.kind != kindTransaction, k.transactionNumber, k.part, k.partCount}
}

// An EntryAssembler reassembles a changelog entry that was split across Kafka records.
type EntryAssembler struct {
	transactionNumber, nextPart uint64 // the entry's transaction number (0 if no records are expected), and the next record index
	entry                       Entry
}

type recordKey struct {
	kind                               byte
	transactionNumber, part, partCount uint64
}

func (k recordKey) encode() []byte {
	b := []byte{newestFormat, k.kind}
	for _, n := range []uint64{k.transactionNumber, k.part, k.partCount} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func parseRecordKey(b []byte) (k recordKey, err error) {
	switch {
	case len(b) > 0 && b[0] > newestFormat && b[0] < ' ': // a printable byte indicates a foreign record
		return k, ErrNewerFormat
	case len(b) < 2 || b[1] > kindSnapshotRef || b[0] < oldestFormat || b[0] > newestFormat:
		return k, fmt.Errorf("%w: another producer has written to the changelog topic", ErrCorrupt)
	}
	k.kind, b = b[1], b[2:]
	for _, to := range []*uint64{&k.transactionNumber, &k.part, &k.partCount} {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return k, fmt.Errorf("%w: a record key cannot be decoded", ErrCorrupt)
		}
		*to, b = v, b[n:]
	}
	return k, nil
}

// Add adds a record, and returns the entry if it is now complete. It skips the records of an entry whose beginning
// was deleted.
func (p *EntryAssembler) Add(h Header, value []byte) (e Entry, complete bool) {
	if h.Part == 0 {
		*p = EntryAssembler{transactionNumber: h.Step}
	}
	if p.transactionNumber != h.Step || p.nextPart != h.Part {
		return nil, false
	}
	if h.Part == 0 && len(value) == MaxRecordBytes && h.Of < 1<<15 { // preallocate, to avoid repeated copying
		p.entry = make(Entry, 0, int(h.Of)*MaxRecordBytes)
	}
	p.entry = append(p.entry, value...)
	if p.nextPart++; p.nextPart < h.Of {
		return nil, false
	}
	e, *p = p.entry, EntryAssembler{}
	return e, true
}

// ReplayRecord processes the record at offset. It does not retain the record's memory.
func (r *Reader) ReplayRecord(offset int64, rec Record) error {
	k, err := parseRecordKey(rec.Key)
	if err != nil {
		return fmt.Errorf("at offset %d: %w", offset, err)
	}
	if k.kind != kindTransaction {
		return r.readSnapshotRecord(offset, k, rec.Value)
	}
	e, complete := r.transactionAssembler.Add(k.header(), rec.Value)
	if !complete {
		if r.transactionAssembler.transactionNumber != k.transactionNumber && r.firstMissingTransaction == 0 { // the entry's first records were deleted
			r.firstMissingTransaction = r.recovered.Step + 1
		}
		return nil
	}
	if r.snapshotAssembler.transactionNumber != 0 {
		if k.transactionNumber != r.snapshotAssembler.transactionNumber+uint64(len(r.entriesAfterSnapshot))+1 {
			r.snapshotAssembler, r.entriesAfterSnapshot = EntryAssembler{}, nil // a later transaction is missing, so abandon the snapshot being assembled
		} else {
			r.entriesAfterSnapshot = append(r.entriesAfterSnapshot, e)
		}
	}
	switch {
	case k.transactionNumber <= r.recovered.Step:
		return fmt.Errorf("at offset %d: %w", offset, DuplicateTransactionError(k.transactionNumber))
	case r.firstMissingTransaction == 0 && k.transactionNumber > r.recovered.Step+1:
		r.firstMissingTransaction = r.recovered.Step + 1
	}
	r.recovered.Step, r.entries = k.transactionNumber, append(r.entries, e)
	return nil
}

func (r *Reader) readSnapshotRecord(offset int64, k recordKey, value []byte) error {
	if k.part == 0 { // an earlier snapshot may have been abandoned
		r.snapshotOffset, r.entriesAfterSnapshot = offset, nil
	}
	if r.firstMissingTransaction == 0 && k.transactionNumber > r.recovered.Step {
		r.firstMissingTransaction = r.recovered.Step + 1
	}
	e, complete := r.snapshotAssembler.Add(k.header(), value)
	if !complete {
		return nil
	}
	r.recovered.Progress = Progress{Step: k.transactionNumber + uint64(len(r.entriesAfterSnapshot)), SnapshotStep: k.transactionNumber, Begin: r.snapshotOffset}
	r.snapshotRef, r.entries, r.firstMissingTransaction, r.entriesAfterSnapshot = nil, r.entriesAfterSnapshot, 0, nil
	if k.kind == kindSnapshot {
		r.entries = append([]Entry{e}, r.entries...)
		return nil
	}
	if r.snapshotRef, complete = decodeSnapshotRef(e); !complete {
		return fmt.Errorf("at offset %d: %w: the location of a snapshot cannot be read", offset, ErrCorrupt)
	}
	return nil
}

// TakeRecoveredState returns the recovered state, and resets r. It calls load if the last snapshot is stored externally.
func (r *Reader) TakeRecoveredState(load func(SnapshotRef) (Entry, error)) (RecoveredState, error) {
	s, stored, entries, firstMissing := r.recovered, r.snapshotRef, r.entries, r.firstMissingTransaction
	if *r = (Reader{}); firstMissing != 0 {
		return RecoveredState{}, MissingTransactionError(firstMissing)
	}
	if stored != nil {
		e, err := load(*stored)
		if err != nil {
			return RecoveredState{}, err
		}
		entries = append([]Entry{e}, entries...)
	}
	s.Values = Values{}
	for i, e := range entries {
		if i == 0 && s.SnapshotStep > 0 {
			s.SnapshotBytes = len(e)
		} else {
			s.Since += len(e)
		}
		if err := s.Values.apply(e); err != nil {
			return RecoveredState{}, err
		}
	}
	return s, nil
}
