package localstate

import (
	"encoding/binary"
	"hash/fnv"
)

// A database key consists of the key group, one of these kind bytes, and a name.
const (
	positionKind           byte = iota
	valueKind                   // the first chunk of a value
	appendedChunkKind           // an appended chunk; the hash of the name is followed by a sequence number
	tableKind                   // a key of a task's state table, after the hash of the table's name
	pendingTransactionKind      // a transaction's changelog entry, buffered until a snapshot is loaded
	kindUpperBound
)

func databaseKey(group int, kind byte, name string) []byte {
	return append(append(binary.BigEndian.AppendUint16(make([]byte, 0, 64), uint16(group)), kind), name...)
}

// keyRangeOfName returns the range of the keys that belong to a name. Hashes keep the keys short.
func keyRangeOfName(group int, kind byte, name string) (start, end []byte) {
	h := fnv.New64a()
	h.Write([]byte(name))
	sum := h.Sum64() >> 1 // so that sum+1 does not overflow
	return binary.BigEndian.AppendUint64(databaseKey(group, kind, ""), sum), binary.BigEndian.AppendUint64(databaseKey(group, kind, ""), sum+1)
}
