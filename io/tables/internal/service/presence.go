package service

import (
	"sync/atomic"
)

// maxAbsences is the number of consecutive messages without a key after which it counts as removed.
const maxAbsences = 100

// A keyPresence detects a JSON key that is absent from the first message, or that disappears later. It is safe for
// concurrent use, and writes nothing while every message has the key.
type keyPresence struct {
	hasStarted atomic.Bool
	isReported atomic.Bool
	absences   atomic.Int32
}

// observe notes whether a message has the key. It returns a warning at most once, and otherwise "".
func (k *keyPresence) observe(isPresent bool) string {
	if k.isReported.Load() {
		return ""
	}
	isFirst := !k.hasStarted.Load() && !k.hasStarted.Swap(true)
	switch {
	case isPresent && k.absences.Load() > 0: // old and new senders may alternate for a while
		k.absences.Store(0)
	case isPresent:
	case isFirst:
		k.isReported.Store(true)
		return "the first message lacks a column, which is therefore NULL"
	case k.absences.Add(1) == maxAbsences && !k.isReported.Swap(true):
		return "messages no longer have a column, which is therefore NULL"
	}
	return ""
}
