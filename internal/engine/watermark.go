package engine

import "github.com/millrace/millrace/model"

// watermarkTracker tracks the watermark of one input port: the minimum over all non-idle channels. It is monotonic, so
// a lagging channel that becomes active again does not lower it.
//
// If all channels are idle, the watermark is their maximum, so that it does not depend on which became idle last.
// Idle channels at MaxTimestamp are excluded from that maximum, or the watermark would jump to the end of time.
//
// In either case, the watermark does not pass the limit of an idle channel; see idleness.go.
type watermarkTracker struct {
	channelWatermarks []model.Timestamp
	idle              []bool
	idleLimits        []model.Timestamp // valid for idle channels
	idleCount         int               // number of idle channels
	min               model.Timestamp
	beforeEnd         model.Timestamp // min before the input ended, or as restored
}

func newWatermarkTracker(channels int) *watermarkTracker {
	w := &watermarkTracker{
		channelWatermarks: make([]model.Timestamp, channels),
		idle:              make([]bool, channels),
		idleLimits:        make([]model.Timestamp, channels),
		min:               model.MinTimestamp,
		beforeEnd:         model.MinTimestamp,
	}
	for i := range w.channelWatermarks {
		w.channelWatermarks[i] = model.MinTimestamp
	}
	return w
}

// restore sets all channels to the checkpointed watermark.
func (w *watermarkTracker) restore(t model.Timestamp) {
	for i := range w.channelWatermarks {
		w.channelWatermarks[i] = t
	}
	w.min = t
	w.beforeEnd = t
}

// advance records channel i's watermark and reports whether the minimum rose. A watermark lower than the current one
// is ignored.
func (w *watermarkTracker) advance(i int, t model.Timestamp) bool {
	old := w.channelWatermarks[i]
	if t <= old {
		return false
	}
	w.channelWatermarks[i] = t
	if old > w.min && !w.idle[i] { // only a channel that holds the minimum back can raise it
		return false
	}
	return w.recomputeMinimum()
}

// advanceAll raises all channels to t, and reports whether the minimum rose.
func (w *watermarkTracker) advanceAll(t model.Timestamp) bool {
	if t <= w.min {
		return false
	}
	for i, c := range w.channelWatermarks {
		w.channelWatermarks[i] = max(c, t)
	}
	return w.recomputeMinimum()
}

// setIdle records that channel i is idle up to a limit, and reports whether the minimum rose.
func (w *watermarkTracker) setIdle(i int, limit model.Timestamp) bool {
	if !w.idle[i] {
		w.idle[i] = true
		w.idleCount++
	}
	w.idleLimits[i] = limit
	return w.recomputeMinimum()
}

// setActive records that channel i is not idle, and reports whether the minimum rose.
func (w *watermarkTracker) setActive(i int) bool {
	if !w.idle[i] {
		return false
	}
	w.idle[i] = false
	w.idleCount--
	return w.recomputeMinimum()
}

// idleUntil is the lowest limit of the idle channels, or MaxTimestamp if there are none.
func (w *watermarkTracker) idleUntil() model.Timestamp {
	until := model.MaxTimestamp
	for i, limit := range w.idleLimits {
		if w.idle[i] {
			until = min(until, max(limit, w.channelWatermarks[i]))
		}
	}
	return until
}

// recomputeMinimum computes the minimum from the channels, and reports whether it rose.
func (w *watermarkTracker) recomputeMinimum() bool {
	lo := w.minActive()
	if w.idleCount > 0 {
		if lo == model.MaxTimestamp {
			lo = w.maxIdle()
		}
		lo = min(lo, w.idleUntil())
	}
	advanced := lo > w.min
	w.min = max(w.min, lo)
	if w.min < model.EndOfGlobalWindow {
		w.beforeEnd = w.min
	}
	return advanced
}

// minActive is the minimum over the channels that are not idle.
func (w *watermarkTracker) minActive() model.Timestamp {
	lo := model.MaxTimestamp
	for i, c := range w.channelWatermarks {
		if !w.idle[i] {
			lo = min(lo, c)
		}
	}
	return lo
}

// maxIdle is the maximum over the idle channels that are not at the end of time. It is
// MaxTimestamp if there are none.
func (w *watermarkTracker) maxIdle() model.Timestamp {
	hi, all := model.MinTimestamp, true
	for i, c := range w.channelWatermarks {
		if w.idle[i] && c < model.MaxTimestamp {
			hi, all = max(hi, c), false
		}
	}
	if all {
		return model.MaxTimestamp
	}
	return hi
}

// isIdle reports whether the input port is idle: at least one channel is idle, and all other channels have reached
// MaxTimestamp.
func (w *watermarkTracker) isIdle() bool {
	return w.idleCount > 0 && w.minActive() == model.MaxTimestamp
}
