package poison

import (
	"fmt"
	"maps"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/model"
)

// A Ledger records quarantined elements, so that their retractions can be dropped too. It implements
// [engine.QuarantineLedger], and is safe for concurrent use. All tasks that are restored from the same saved counters
// (package totals) share one Ledger.
//
// Invariant: a retraction is withheld only if an equal element, with the same timestamp and window, was quarantined and
// has not been retracted since.
type Ledger struct {
	elementCount atomic.Int64 // number of recorded elements, so that the usual empty ledger needs no lock
	replaying    bool

	mu      sync.Mutex
	entries map[timestampBucket]map[string]int64
}

// A timestampBucket groups quarantined elements by transform and timestamp, so that most retractions can be passed on
// without hashing them.
type timestampBucket struct {
	transform string
	timestamp model.Timestamp
}

// NewLedger returns a ledger that contains the quarantined elements recorded in the restored totals.
func NewLedger(restored totals.ByTransform) *Ledger {
	l := &Ledger{entries: map[timestampBucket]map[string]int64{}}
	for name, t := range restored {
		for key, n := range t.Withheld {
			var at int64
			if _, err := fmt.Sscan(key, &at); err == nil && n > 0 {
				l.adjustCount(timestampBucket{name, model.Timestamp(at)}, key, n)
			}
		}
	}
	return l
}

// NewReplayLedger returns a ledger for one replay of stored tables. It withholds the quarantined rows themselves.
func NewReplayLedger(restored totals.ByTransform) *Ledger {
	l := NewLedger(restored)
	l.replaying = true
	return l
}

// ledgerKey returns the stored key of an element. It begins with the timestamp.
func ledgerKey(m *model.Meta, digest string) string {
	return fmt.Sprintf("%d %d %d %x", int64(m.Timestamp), int64(m.Window.Start), int64(m.Window.End), digest)
}

// LedgerKeyOf returns the stored key of a failed element, or "" if a ledger cannot recognize its retraction.
func LedgerKeyOf(e *engine.FailedElement) string {
	if e == nil || e.Digest == "" {
		return ""
	}
	return ledgerKey(&model.Meta{Timestamp: e.Timestamp, Window: e.Err.Window}, e.Digest)
}

func (l *Ledger) adjustCount(s timestampBucket, key string, n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.entries[s] == nil {
		l.entries[s] = map[string]int64{}
	}
	l.entries[s][key] += n
	l.elementCount.Add(n)
}

// Add records a quarantined element. It implements [engine.QuarantineLedger].
func (l *Ledger) Add(op *engine.Op, m *model.Meta, digest string) {
	key := ledgerKey(m, digest)
	l.adjustCount(timestampBucket{op.Node.Name, m.Timestamp}, key, 1)
	op.CountPendingRetractions(key, 1)
}

// Filter withholds the retractions of quarantined elements. It implements [engine.QuarantineLedger].
func (l *Ledger) Filter(op *engine.Op, emit any) any {
	if !op.QuarantineEnabled() && l.elementCount.Load() == 0 {
		return emit
	}
	return filterEmit(emit, func(m *model.Meta, element reflect.Value) bool {
		return m.Pane.Retraction != l.replaying && l.elementCount.Load() > 0 && l.removeRetractedElement(op, m, element)
	})
}

// removeRetractedElement removes the quarantined element that a retraction refers to, and reports whether there was one.
func (l *Ledger) removeRetractedElement(op *engine.Op, m *model.Meta, element reflect.Value) bool {
	s := timestampBucket{op.Node.Name, m.Timestamp}
	l.mu.Lock()
	defer l.mu.Unlock()
	entries := l.entries[s]
	if entries == nil {
		return false
	}
	sum, _ := elementDigest(element) // on error, the digest matches no entry
	key := ledgerKey(m, sum)
	if entries[key] == 0 && m.Window.IsZero() { // LedgerKeyOf has the window even if it is not assigned
		key = ledgerKey(&model.Meta{Timestamp: m.Timestamp, Window: model.GlobalWindow}, sum)
	}
	if entries[key] == 0 {
		return false
	}
	entries[key]--
	if maps.DeleteFunc(entries, func(_ string, n int64) bool { return n == 0 }); len(entries) == 0 {
		delete(l.entries, s)
	}
	l.elementCount.Add(-1)
	op.CountPendingRetractions(key, -1)
	return true
}
