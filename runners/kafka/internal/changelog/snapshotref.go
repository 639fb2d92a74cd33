package changelog

import (
	"encoding/json"
	"hash/crc32"
)

// A SnapshotRef refers to a snapshot in an object store.
type SnapshotRef struct {
	Name string `json:"name"`
	Size int    `json:"size"`
	Sum  uint32 `json:"crc32c"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Write adds p to the size and checksum of the snapshot.
func (s *SnapshotRef) Write(p []byte) (int, error) {
	s.Size, s.Sum = s.Size+len(p), crc32.Update(s.Sum, castagnoli, p)
	return len(p), nil
}

// SnapshotStartRecord returns the first changelog record of a snapshot that is kept in an object store. The record must
// directly follow the records of the given transaction.
func SnapshotStartRecord(step uint64) Record {
	return Record{Key: recordKey{kindSnapshotRef, step, 0, 2}.encode()}
}

// Record returns the last record of the snapshot. The snapshot must already be durable.
func (s SnapshotRef) Record(step uint64) Record {
	value, _ := json.Marshal(s) // cannot fail
	return Record{recordKey{kindSnapshotRef, step, 1, 2}.encode(), value}
}

func decodeSnapshotRef(b []byte) (s *SnapshotRef, ok bool) {
	err := json.Unmarshal(b, &s)
	return s, err == nil && s != nil && s.Size >= 0
}

// MaxEntrySize returns an upper bound for the size of the changelog entry or snapshot that r is part of.
func (r Record) MaxEntrySize() int64 {
	k, _ := parseRecordKey(r.Key) // a Reader reports the error
	return int64(min(k.partCount, 1<<32)) * MaxRecordBytes
}

// SnapshotRef returns the snapshot reference in r, if there is one.
func (r Record) SnapshotRef() (*SnapshotRef, bool) {
	if k, err := parseRecordKey(r.Key); err != nil || k.kind != kindSnapshotRef {
		return nil, false
	}
	return decodeSnapshotRef(r.Value)
}
