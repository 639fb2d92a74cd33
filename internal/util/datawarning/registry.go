package datawarning

import (
	"context"
	"hash/maphash"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

// In each logPeriod, a code logs one line for each of its first maxLines keys.
const (
	logPeriod = time.Hour
	maxLines  = 100
)

// A Registry holds the warnings of a job in this process, across its restarts. The zero value is empty, and is safe for
// concurrent use. A nil Registry records nothing.
type Registry struct {
	mu     sync.RWMutex
	byCode map[string]*entry
}

// An entry holds the reports of one code. Every row may repeat a report, so a repetition takes no exclusive lock.
type entry struct {
	count      atomic.Int64
	lastSecond atomic.Int64 // Unix time
	example    atomic.Pointer[string]

	mu         sync.RWMutex
	periodEnd  time.Time
	loggedKeys map[uint64]bool // hashed, so that a lookup need not join the parts of a key
	takenCount int64           // the count as of the last TakeDeltas
}

func (r *Registry) entryOf(code string) *entry {
	r.mu.RLock()
	e := r.byCode[code]
	r.mu.RUnlock()
	if e != nil {
		return e
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byCode == nil {
		r.byCode = map[string]*entry{}
	}
	if r.byCode[code] == nil {
		r.byCode[code] = &entry{loggedKeys: map[uint64]bool{}}
	}
	return r.byCode[code]
}

var discard = slog.New(slog.DiscardHandler)

// Report counts a warning. It returns the logger of ctx if the key may be logged, and otherwise a disabled logger.
func (r *Registry) Report(ctx context.Context, code string, key []string) *slog.Logger {
	if r == nil {
		return discard
	}
	e := r.entryOf(code)
	now := time.Now()
	e.advance(now.Unix())
	total := e.count.Add(1)
	if !e.admit(hashKey(key), now) {
		return discard
	}
	return slog.New(exampleHandler{next: ctxlog.FromContext(ctx).Handler(), entry: e, code: code, total: total})
}

// Record adds n reports that were logged elsewhere, the last of them at the given time. With an n of 0, it only extends
// the diagnostic.
func (r *Registry) Record(code string, n int64, at time.Time) {
	if r == nil {
		return
	}
	e := r.entryOf(code)
	e.advance(at.Unix())
	e.count.Add(n)
}

// advance raises the time of the last report.
func (e *entry) advance(second int64) {
	for {
		last := e.lastSecond.Load()
		if second <= last || e.lastSecond.CompareAndSwap(last, second) {
			return
		}
	}
}

var keySeed = maphash.MakeSeed()

func hashKey(key []string) (hash uint64) {
	for _, part := range key {
		hash = 31*hash + maphash.String(keySeed, part)
	}
	return hash
}

// admit reports whether a key may be logged, and then records it as logged.
func (e *entry) admit(key uint64, now time.Time) bool {
	e.mu.RLock()
	isLimited := e.isLimited(key, now)
	e.mu.RUnlock()
	if isLimited {
		return false
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isLimited(key, now) {
		return false
	}
	if !now.Before(e.periodEnd) {
		e.periodEnd = now.Add(logPeriod)
		clear(e.loggedKeys)
	}
	e.loggedKeys[key] = true
	return true
}

func (e *entry) isLimited(key uint64, now time.Time) bool {
	return now.Before(e.periodEnd) && (e.loggedKeys[key] || len(e.loggedKeys) >= maxLines)
}

// A Summary describes the reports of one code.
type Summary struct {
	Definition
	// Count is 0 for a restored loss.
	Count int64
	Last  time.Time
	// Example is the last line that was logged, or "".
	Example string
}

func (r *Registry) entries() map[string]*entry {
	if r == nil {
		return nil
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return maps.Clone(r.byCode)
}

// List returns the codes that were reported or restored, in sorted order.
func (r *Registry) List() (list []Summary) {
	entries := r.entries()
	for _, code := range slices.Sorted(maps.Keys(entries)) {
		e := entries[code]
		second := e.lastSecond.Load()
		if second == 0 { // the first report is in progress
			continue
		}
		s := Summary{Definition: Lookup(code), Count: e.count.Load(), Last: time.Unix(second, 0).UTC()}
		if example := e.example.Load(); example != nil {
			s.Example = *example
		}
		list = append(list, s)
	}
	return list
}

// TakeDeltas returns the number of reports of each code since the previous call.
func (r *Registry) TakeDeltas() map[string]int64 {
	deltas := map[string]int64{}
	for code, e := range r.entries() {
		e.mu.Lock()
		if count := e.count.Load(); count > e.takenCount {
			deltas[code] = count - e.takenCount
			e.takenCount = count
		}
		e.mu.Unlock()
	}
	return deltas
}

// Losses returns the Unix time of the last loss by code, for a runner to store. It rounds down to the minute, so that
// continual losses rarely change the stored value.
func (r *Registry) Losses() map[string]int64 {
	losses := map[string]int64{}
	for code, e := range r.entries() {
		if second := e.lastSecond.Load(); second > 0 && Lookup(code).Effect == Lost {
			losses[code] = second - second%60
		}
	}
	return losses
}

// RestoreLosses adds an earlier result of [Registry.Losses]. Repeating the call has no effect.
func (r *Registry) RestoreLosses(losses map[string]int64) {
	for code, second := range losses {
		r.Record(code, 0, time.Unix(second, 0))
	}
}
