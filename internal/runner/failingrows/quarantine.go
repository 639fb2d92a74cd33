package failingrows

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/model"
)

// This file quarantines the rows that would end the job. The results lack such a row already, so it only needs a record.

// quarantine quarantines the named rows that have failed for at least the given time, if the policy permits that.
func (t *Tracker) quarantine(w *withholder, minAge time.Duration) {
	// The oldest rows come first.
	for t.policy.Quarantine != nil && len(w.Named) > 0 && w.Named[0].age >= minAge {
		r := w.Named[0]
		w.Named = w.Named[1:]
		w.wasLogged = false
		if !addToListed(&w.Quarantined, r) {
			w.Quarantined = append(w.Quarantined, r)
		}

		err := &model.UserError{Transform: w.node.Name, Label: w.node.Label, Site: w.node.Site, Err: errors.New(r.Error)}
		rule := &poison.Rule{FailedElement: engine.FailedElement{Err: err, Node: w.node}, Failures: 1}
		for range r.Count {
			t.policy.Quarantine(engine.QuarantinedElement{Note: poison.ElementDescription{Rule: rule}, Timestamp: model.MinTimestamp, Position: -1})
		}
	}
}

// QuarantineAll quarantines the failing rows without waiting, if the policy permits that.
func (t *Tracker) QuarantineAll() {
	for _, w := range t.withholders {
		t.quarantine(w, 0)
	}
}

// retractQuarantined reports whether a retraction belongs to a quarantined row, and then removes that row.
func (f *Rows) retractQuarantined(text string) bool {
	quarantined := indexOf(f.Quarantined, text)
	named := indexOf(f.Named, text)
	switch {
	case quarantined >= 0 && named >= 0 && f.Quarantined[quarantined].Key != f.Named[named].Key:
		// The retraction may belong to either row.
		f.Quarantined[quarantined].Key = ""
		f.Named[named].Key = ""
	case quarantined < 0 && f.count() == 0 && len(f.Quarantined) > 0:
		// A renamed column has changed the text, so it may belong to any row.
		text = f.Quarantined[0].Error
		for i := range f.Quarantined {
			f.Quarantined[i].Key = ""
		}
	}
	return addToListed(&f.Quarantined, row{Error: text, Count: -1})
}

// SaveQuarantined adds the quarantined rows that have keys to the totals. After a restore, on any runner, the quarantine
// ledger withholds their retractions.
func (t *Tracker) SaveQuarantined(to totals.ByTransform) {
	for _, w := range t.withholders {
		for _, r := range w.Quarantined {
			if r.Key != "" {
				to.Add(w.node.Name, totals.Total{Withheld: map[string]int64{r.Key: r.Count}})
			}
		}
	}
}

// outsideLedger returns the rows that [Tracker.SaveQuarantined] omits.
func (f *Rows) outsideLedger() Rows {
	rows := *f
	rows.Quarantined = slices.DeleteFunc(slices.Clone(f.Quarantined), func(r row) bool { return r.Key != "" })
	return rows
}

func (f *Rows) isEmpty() bool { return f.count() <= 0 && len(f.Quarantined) == 0 }

// example returns the error of one row. The rows must not be empty.
func (f *Rows) example() string {
	if f.count() > 0 {
		return f.oldest().Error
	}
	return f.Quarantined[0].Error
}
