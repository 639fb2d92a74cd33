package aggregation

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
)

// A staleKeyDetector finds the keys of a table whose results an unmatched retraction has made wrong. Such a retraction is
// harmless if it empties its key, because the key is then released with all its values.
type staleKeyDetector struct {
	// The operator counts an unmatched retraction only after admitting it, so each one is examined at the next call.
	lastKey    backend.Entry
	lastValues int64
	examined   int64 // Counts.UnmatchedRetractions at the previous call

	// suspects has the net number of values of each key with an unmatched retraction since results were last emitted.
	suspects map[backend.Entry]int64
	nonEmpty int // the suspects whose number is not zero
}

// admit records that key k has the given net number of values after an element or a retraction.
func (d *staleKeyDetector) admit(op *engine.Op, k backend.Entry, values int64, isRetraction bool) {
	if isRetraction || op.Counts.UnmatchedRetractions > 0 {
		d.track(op, k, values)
	}
}

func (d *staleKeyDetector) track(op *engine.Op, k backend.Entry, values int64) {
	d.examineLast(op)
	d.lastKey = k
	d.lastValues = values
	if _, isSuspect := d.suspects[k]; isSuspect {
		d.setSuspect(k, values)
	}
}

func (d *staleKeyDetector) examineLast(op *engine.Op) {
	if op.Counts.UnmatchedRetractions == d.examined {
		return
	}
	d.examined = op.Counts.UnmatchedRetractions
	d.setSuspect(d.lastKey, d.lastValues)
}

func (d *staleKeyDetector) setSuspect(k backend.Entry, values int64) {
	if d.suspects == nil {
		d.suspects = map[backend.Entry]int64{}
	}
	if d.suspects[k] != 0 {
		d.nonEmpty--
	}
	if values != 0 {
		d.nonEmpty++
	}
	d.suspects[k] = values
}

// report must be called before results are emitted.
func (d *staleKeyDetector) report(op *engine.Op) {
	if op.Counts.UnmatchedRetractions == 0 {
		return
	}
	d.examineLast(op)
	if d.nonEmpty > 0 {
		op.RecordStaleKey()
	}
	d.nonEmpty = 0
	clear(d.suspects)
}
