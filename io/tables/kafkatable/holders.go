package kafkatable

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// keyHolders has the rows that have recently taken each declared key of a Debezium table.
//
// A declared key is unique at each commit of the source, but several rows may hold it within a transaction. The table stores
// only the last of them, so the key must not be deleted if one row leaves it and another remains. The holders are not
// checkpointed; see history.go.
type keyHolders struct {
	recent, older map[value.Row][]holder
	// rows and bytes measure the additions to recent.
	rows, bytes int
	// latest is the origin of the latest change.
	latest origin
	// deleted is the key that the preceding record has deleted, or "".
	deleted value.Row
	// hasForgotten is set if earlier holders are missing, and isPartial if some of them may belong to the latest origin.
	hasForgotten, isPartial bool
	// isSplit is set if older has holders of the latest origin.
	isSplit bool
}

// Holders are forgotten after minHolders further rows, but not within their transaction unless it exceeds maxHolderBytes.
const (
	minHolders     = 10_000
	maxHolderBytes = 256 << 20
	holderOverhead = 128
)

// A holder is a row with a key.
type holder struct {
	row value.Row
	// identity is the JSON that tells the row from others: its record's key if that has further columns, or else the whole row.
	identity    string
	transaction string
	hasMoved    bool
}

// An origin identifies the part of the source's log that has an event.
type origin struct {
	// transaction is "" if the event has no ID. Then time, which the events of a statement share, takes its place.
	transaction, time string
}

func originOf(event string) origin {
	source := objectIn(event, "source")
	for _, name := range []string{"txId", "gtid", "commit_lsn"} { // of PostgreSQL and Oracle, MySQL, and SQL Server
		if id := value.Member(source, name); !isAbsent(id) {
			return origin{transaction: id}
		}
	}

	// Debezium adds this ID with provide.transaction.metadata.
	if id := value.Member(objectIn(event, "transaction"), "id"); !isAbsent(id) {
		return origin{transaction: id}
	}
	return origin{time: value.Member(source, "ts_ms")}
}

// objectIn returns a member of an object if that is an object too, and otherwise an empty one.
func objectIn(object, name string) string {
	if member := value.Member(object, name); strings.HasPrefix(member, "{") {
		return member
	}
	return "{}"
}

func isAbsent(member string) bool { return member == "" || member == "null" }

// advance is called with the origin of each change.
func (h *keyHolders) advance(o origin) {
	continues := o == h.latest && o != origin{}
	if !continues {
		h.latest = origin{strings.Clone(o.transaction), strings.Clone(o.time)}
		h.isPartial = h.isPartial && o == origin{} && h.rows < minHolders
		h.isSplit = false
	}
	if h.bytes < maxHolderBytes && (continues || h.rows < minHolders) {
		return
	}
	h.hasForgotten = h.hasForgotten || h.older != nil
	h.isPartial = h.isPartial || h.isSplit
	h.isSplit = continues
	h.older = h.recent
	h.recent = nil
	h.rows = 0
	h.bytes = 0
}

// take removes the holders of a key, and returns those that may still have it.
func (h *keyHolders) take(key value.Row) []holder {
	holders, found := h.recent[key]
	if !found {
		holders = h.older[key]
	}
	delete(h.recent, key)
	delete(h.older, key)

	// The row of an earlier transaction may have changed without an event, as by ALTER TABLE.
	return slices.DeleteFunc(holders, func(o holder) bool { return o.transaction != h.latest.transaction && !o.hasMoved })
}

func (h *keyHolders) put(key value.Row, holders []holder) {
	if len(holders) == 0 {
		return
	}
	if h.recent == nil {
		h.recent = map[value.Row][]holder{}
	}
	h.recent[key] = holders
}

// arrive records that a row has a key.
func (h *keyHolders) arrive(key value.Row, arrived holder, isInsert bool) {
	// The key was unique at the last commit. Without transactions, an insert may follow a TRUNCATE, which Debezium omits. An
	// equal row is an event that Debezium has repeated.
	holders := slices.DeleteFunc(h.take(key), func(o holder) bool {
		return o.transaction != h.latest.transaction || isInsert && o.transaction == "" || o.identity == arrived.identity
	})

	arrived.row = value.Row(strings.Clone(string(arrived.row)))
	arrived.identity = strings.Clone(arrived.identity)
	arrived.transaction = h.latest.transaction
	h.put(key, append(holders, arrived))
	h.rows++
	h.bytes += len(key) + len(arrived.row) + len(arrived.identity) + holderOverhead
}

// leave removes the holders of a key that match, and returns the last of the remaining rows, or "".
func (h *keyHolders) leave(key value.Row, matches func(holder) bool) value.Row {
	holders := slices.DeleteFunc(h.take(key), matches)
	if len(holders) == 0 {
		return ""
	}
	h.put(key, holders)
	return holders[len(holders)-1].row
}
