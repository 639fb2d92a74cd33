// Package keyholders converts Debezium's events to the upserts of a table whose declared key may be shared.
//
// A declared key is unique at each commit of the source, but several rows may hold it within a transaction. They also seem
// to while one partition is read ahead of another, or while Debezium repeats events. Keyed state therefore has the holders of
// each key. An arrival adds its own holder, a departure removes only its own, and the table has the latest one that remains.
//
// Invariant: the result depends only on the order of the events within each partition. Transaction IDs serve only to
// recognize a row that has changed without an event, as by TRUNCATE or ALTER TABLE.
package keyholders

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// A Kind is the type of an event. Its values are a stored format.
type Kind uint8

// The kinds of events.
const (
	Insert Kind = iota
	// Update keeps the declared key.
	Update
	// Move is an update of the declared key. It is a departure from one key, and an arrival at another.
	Move
	Snapshot
	Delete
	Tombstone
	// Skipped is an update whose new row is invalid. The table keeps the former row, which later events do not describe.
	Skipped
)

// An Event describes a Debezium record. Its numbers are results of [Digest], or 0 if they are unknown.
type Event struct {
	Kind          Kind
	Before, After Identity
	// IsPartial is set if Before may have only the key. The source then has a unique index on it.
	IsPartial bool
	// HasKey is set if the record has a key. RecordKey identifies that key if it has more columns than the declared one.
	HasKey    bool
	RecordKey uint64
	// IsUnique is set if no other row can hold the key, so that no holder is stored. Only Kind is set besides.
	IsUnique bool

	// ID is equal for an event and its repetition. Unless HasPosition is set, it is also equal for two identical changes.
	ID          uint64
	HasPosition bool
	// Transaction identifies only the time of the statement if IsStatement is set.
	Transaction uint64
	IsStatement bool
	Partition   uint64
	// Sent is the record's timestamp.
	Sent model.Timestamp
}

// String names the kind of the event. The digests mean nothing to the reader of an error.
func (e Event) String() string {
	return [...]string{"insert", "update", "update of the key", "snapshot", "deletion", "tombstone", "skipped update"}[e.Kind]
}

// Digest adds a text to a hash, which starts at 0. It is a stored format: FNV-1a with a terminator.
func Digest(hash uint64, text string) uint64 {
	const offset = 14695981039346656037
	const prime = 1099511628211
	hash ^= offset
	for i := range len(text) {
		hash = (hash ^ uint64(text[i])) * prime
	}
	return (hash ^ 0xff) * prime
}

// An Identity tells a row of the source from others, also by the columns that the table does not declare. It has the
// digests of each column's name and value. It is a stored format.
type Identity string

const (
	nameBytes   = 4
	columnBytes = nameBytes + 8
)

// IdentityOf returns the identity of a JSON object, without the members whose values are unavailable.
func IdentityOf(object string, isUnavailable func(member string) bool) Identity {
	var scratch [32 * columnBytes]byte
	b := scratch[:0]
	for name, member := range value.Members(object) {
		if !isUnavailable(member) {
			b = binary.LittleEndian.AppendUint32(b, uint32(Digest(0, name)>>32))
			b = binary.LittleEndian.AppendUint64(b, Digest(0, member))
		}
	}
	return Identity(b)
}

// agrees reports whether the columns that both identities have are equal. Columns may be added or dropped in between.
func (a Identity) agrees(b Identity) bool {
	for ; a != ""; a = a[columnBytes:] {
		for rest := b; rest != ""; rest = rest[columnBytes:] {
			if rest[:nameBytes] == a[:nameBytes] && rest[:columnBytes] != a[:columnBytes] {
				return false
			}
		}
	}
	return true
}
