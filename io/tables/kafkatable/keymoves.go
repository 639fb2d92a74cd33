package kafkatable

import (
	"cmp"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// keyMoves has the rows that have recently moved to another key, by their new key.
//
// When two rows exchange their keys, the first update replaces the second row. The second update must then not delete its
// former key, which the first row holds. Both updates belong to one transaction of the source, whose keys are unique at
// each commit. The moves are not checkpointed; see history.go.
type keyMoves struct {
	recent, older map[value.Row]string
	// transaction is the result of transactionOf for the latest move.
	transaction string
}

// maxKeyMoves is the size of each map, which bounds the memory of a reader. Only the moves of one transaction exceed it.
const maxKeyMoves = 10_000

// transactionOf returns the ID of an event's transaction in the source, or "".
func transactionOf(event string) string {
	origin := value.Member(event, "source")
	if !strings.HasPrefix(origin, "{") {
		return ""
	}
	for _, name := range []string{"txId", "gtid", "commit_lsn"} { // of PostgreSQL and Oracle, MySQL, and SQL Server
		if id := value.Member(origin, name); id != "" && id != "null" {
			return id
		}
	}
	return ""
}

func (m *keyMoves) isEmpty() bool { return len(m.recent)+len(m.older) == 0 }

func (m *keyMoves) add(key value.Row, row, transaction string) {
	continuesTransaction := transaction != "" && transaction == m.transaction
	if m.recent == nil || len(m.recent) >= maxKeyMoves && !continuesTransaction {
		m.older = m.recent
		m.recent = map[value.Row]string{}
	}
	if !continuesTransaction {
		m.transaction = strings.Clone(transaction)
	}
	m.recent[key] = strings.Clone(row)
}

func (m *keyMoves) remove(key value.Row) {
	delete(m.recent, key)
	delete(m.older, key)
}

// isTaken reports whether a row other than the updated one has moved to its former key.
func (m *keyMoves) isTaken(formerKey value.Row, before, after string) bool {
	holder := cmp.Or(m.recent[formerKey], m.older[formerKey])
	if holder == "" {
		return false
	}

	// A partial row before the change has NULL, zero or a default in its other columns, so only a column that the update has
	// kept identifies the row.
	for name, member := range value.Members(before) {
		switch held := value.Member(holder, name); {
		case member == "null" || member == "0" || member == `""` || member == "false":
		case held == "" || isPlaceholder(held) || isPlaceholder(member):
		case member != held && member == value.Member(after, name):
			return true
		}
	}
	return false
}
