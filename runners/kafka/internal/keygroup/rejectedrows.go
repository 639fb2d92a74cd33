package keygroup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file quarantines the rows that a destination rejects during a commit; see package rejection.
//
// The sink waits while one Kafka transaction writes the rows to the quarantine topic, and their IDs to the changelog. Any
// owner that repeats the commit therefore omits exactly the rows in the topic. The IDs leave the changelog in the same
// transaction as the prepared output.

// rejectedValueKind names an optional value of a sink in the changelog, with one ID per line as a JSON string.
const rejectedValueKind = "rejected"

// RejectedRows are rows that the destination of a sink has rejected.
type RejectedRows struct {
	Sink *model.Node
	Rows []rejection.Row
}

// A sinkQuarantine is the [rejection.Store] of a sink's prepared output. It modifies the key group only during the sink's
// Commit, for which the key group waits.
type sinkQuarantine struct {
	group     *Group
	sink      *model.Node
	valueName string

	mu  sync.Mutex
	ids map[string]bool
	err error // of a transaction whose outcome is unknown
}

// openSinkQuarantine restores the IDs even if quarantine is now disabled, because their rows are in the topic.
func (g *Group) openSinkQuarantine(s *stage, n *model.Node) (*sinkQuarantine, error) {
	q := &sinkQuarantine{group: g, sink: n, valueName: s.valueName(rejectedValueKind), ids: map[string]bool{}}
	lines := g.changelog.takeRestoredValue(q.valueName)
	for line := range bytes.Lines(lines) {
		var id string
		if err := json.Unmarshal(line, &id); err != nil {
			return nil, MarkPermanent(fmt.Errorf("%w: %s: %w", changelog.ErrCorrupt, q.valueName, err))
		}
		q.ids[id] = true
	}
	if len(lines) > 0 {
		g.changelog.lastLoggedValues[q.valueName] = lines
	}
	return q, nil
}

// Holds implements [rejection.Store].
func (q *sinkQuarantine) Holds(id string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.ids[id]
}

// IsEmpty implements [rejection.Store].
func (q *sinkQuarantine) IsEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.ids) == 0
}

// Add implements [rejection.Store].
func (q *sinkQuarantine) Add(rows []rejection.Row) error {
	q.mu.Lock()
	defer q.mu.Unlock()

	rejected := RejectedRows{Sink: q.sink}
	var lines []byte
	for _, r := range rows {
		if !q.ids[r.ID] {
			rejected.Rows = append(rejected.Rows, r)
			lines = fmt.Appendf(lines, "%s\n", mustEncodeJSON(r.ID))
		}
	}
	if q.err != nil || lines == nil {
		return q.err
	}

	log := &q.group.changelog
	records := log.appendSeparately(q.valueName, lines)
	q.err = q.group.host.CommitRejected(&CommitBatch{Step: log.transactionNumber, Log: records, Rejected: rejected})
	if q.err != nil {
		return q.err
	}
	for _, r := range rejected.Rows {
		q.ids[r.ID] = true
	}
	return nil
}

// clear deletes the IDs in the next commit batch, which must also record that the sink has committed.
func (q *sinkQuarantine) clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.ids) == 0 {
		return
	}
	q.ids = map[string]bool{}
	delete(q.group.changelog.lastLoggedValues, q.valueName)
	q.group.changelog.entry.Set(q.valueName, nil)
}

// appendSeparately returns the records of a transaction that only appends to a value. It precedes the current entry, whose
// changes belong to input that is not committed yet.
func (b *changelogState) appendSeparately(name string, data []byte) []changelog.Record {
	var e changelog.Entry
	e.Append(name, data)
	b.lastLoggedValues[name] = append(b.lastLoggedValues[name], data...)
	b.transactionNumber++
	b.bytesSinceSnapshot += len(e)
	return changelog.TransactionRecords(b.transactionNumber, e)
}
