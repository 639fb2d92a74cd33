package failingrows

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
)

// maxNamedRows bounds the saved size if all rows of a large table fail. Further rows are only counted.
const maxNamedRows = 100

// maxRowsToQuarantine replaces that bound for rows that may be quarantined, which needs their errors.
const maxRowsToQuarantine = 1000

// Rows describes the withheld rows of one transform. The JSON keys are a stored format.
type Rows struct {
	// Named has an entry for each error, which shows the row. Others counts the remaining rows, and has the error of one
	// of them, which may have been retracted.
	Named  []row `json:"named,omitempty"`
	Others row   `json:"others,omitzero"`
	// Quarantined has the rows that no longer count as failing. Their retractions still fail, and are withheld.
	Quarantined []row `json:"quarantined,omitempty"`
}

type row struct {
	Error string `json:"error"`
	Count int64  `json:"count"`
	// Key is the row's key in a quarantine ledger. It is "" if quarantine was disabled, or if different rows have the error.
	Key string `json:"key,omitempty"`

	// failure is set by [Tracker.Observe], whose rows are never stored.
	failure engine.RowFailure
	history
}

// A history is the part of a row that a Tracker keeps when the row is restored or observed again.
type history struct {
	// isAging is set by the first check after the row's input has loaded, and age is the time since that check.
	isAging bool
	age     time.Duration
	// isExample is set if [Tracker.Warn] has logged the row.
	isExample bool
}

func (h *history) advance(elapsed time.Duration) {
	if h.isAging {
		h.age += elapsed
	}
	h.isAging = true
}

func (h history) isOlderThan(other history) bool {
	return h.age > other.age || h.isAging && !other.isAging
}

// advance ages the rows by the time since the previous check.
func (f *Rows) advance(elapsed time.Duration) {
	for i := range f.Named {
		f.Named[i].advance(elapsed)
	}
	if f.Others.Count > 0 {
		f.Others.advance(elapsed)
	}
}

func (f *Rows) count() int64 {
	total := f.Others.Count
	for _, r := range f.Named {
		total += r.Count
	}
	return total
}

// add counts a row, or with a count of -1 its retraction.
func (f *Rows) add(text, key string, count int64) {
	limit := maxNamedRows
	if key != "" {
		limit = maxRowsToQuarantine
	}
	switch {
	case count < 0 && f.retractQuarantined(text):
	case addToListed(&f.Named, row{Error: text, Key: key, Count: count}):
	case count > 0 && len(f.Named) < limit:
		f.Named = append(f.Named, row{Error: text, Key: key, Count: count})
	default:
		f.Others.Count += count
		f.Others.Error = text
	}

	// The texts of a row and its retraction differ if a column was renamed between them.
	if f.count() == 0 {
		f.Named = nil
	}
	if f.Others.Count == 0 || f.count() == 0 {
		f.Others = row{}
	}
}

func indexOf(rows []row, text string) int {
	return slices.IndexFunc(rows, func(r row) bool { return r.Error == text })
}

// addToListed adds the count of r to the row with its error, and reports whether there is one.
func addToListed(rows *[]row, r row) bool {
	i := indexOf(*rows, r.Error)
	if i < 0 {
		return false
	}
	listed := &(*rows)[i]
	listed.Count += r.Count
	if r.Count > 0 && r.Key != listed.Key {
		listed.Key = ""
	}
	if listed.Count == 0 {
		*rows = slices.Delete(*rows, i, i+1)
	}
	return true
}

// oldest returns the row that has failed for the longest time. The count of f must not be zero.
func (f *Rows) oldest() row {
	if len(f.Named) > 0 && !f.Others.isOlderThan(f.Named[0].history) {
		return f.Named[0]
	}
	others := f.Others
	others.Error = fmt.Sprintf("%d rows fail that were too many to record; one such error was: %s", others.Count, others.Error)
	return others
}

// keepAges copies the history of each row that also is in former.
func (f *Rows) keepAges(former Rows) {
	for i, now := range f.Named {
		at := indexOf(former.Named, now.Error)
		if at >= 0 {
			f.Named[i].history = former.Named[at].history
		}
	}
	if f.Others.Count > 0 {
		f.Others.history = former.Others.history
	}
}
