package engine

import "github.com/millrace/millrace/model"

// A LastWatermark is the highest watermark that an upstream split had when it ended.
//
// A task's watermark is a minimum over the unfinished splits, so its value just before the end of the input depends on the
// batch size and on which split ends last. The LastWatermark depends on neither. A stage that treats the end specially
// ([plan.Stage.ObservesEnd]) therefore advances to it first.
//
// The zero value means that no split has ended, or that no such stage is downstream.
type LastWatermark struct {
	At      model.Timestamp
	IsKnown bool
	// IsDrained is set if a source was drained. Its unread elements may precede At, which must then not take effect.
	IsDrained bool
}

func (l *LastWatermark) merge(other LastWatermark) {
	if other.IsKnown && (!l.IsKnown || other.At > l.At) {
		l.At = other.At
		l.IsKnown = true
	}
	l.IsDrained = l.IsDrained || other.IsDrained
}

// LastWatermark returns the highest final watermark of a split that the task has recorded, or MinTimestamp.
func (t *Task) LastWatermark() model.Timestamp {
	if !t.last.IsKnown || t.last.IsDrained {
		return model.MinTimestamp
	}
	return t.last.At
}

// RaiseLastWatermark records the final watermark of a split. A runner calls it after a restart, or if it does not deliver
// Message.Last. The call must precede the end of the task's input.
func (t *Task) RaiseLastWatermark(at model.Timestamp) {
	if at < model.EndOfGlobalWindow {
		t.last.merge(LastWatermark{At: at, IsKnown: true})
	}
}

// recordLastWatermark records the watermark of a split that has been read to its end.
func (src *Source) recordLastWatermark(r *openSplit) {
	if !src.tracksLastWatermark {
		return
	}
	last := r.Watermark()
	if last >= model.EndOfGlobalWindow {
		// Such a reader looks ahead. Read one element at a time, it would have reached the timestamp of its last one.
		last = src.op.highest
	}
	src.task.RaiseLastWatermark(last)
}

// recordLatestTimestamp raises the last watermark to the latest timestamp of a bounded source. Once all splits have ended, no
// element is missing before that time, whatever their watermarks were. It runs after each read, so that checkpoints have it.
func (src *Source) recordLatestTimestamp() {
	if !src.endsAtLatestTimestamp {
		return
	}
	for _, op := range src.task.ops {
		if op.highest > model.MinTimestamp {
			src.task.RaiseLastWatermark(op.highest)
		}
	}
}

// isLastWatermarkPending reports whether the input has ended, but the receiver has yet to reach the last watermark.
func (t *Task) isLastWatermarkPending() bool {
	in := t.in.mainWatermarks()
	return in.min >= model.EndOfGlobalWindow && in.beforeEnd < t.LastWatermark() && t.cfg.Stage.ObservesEnd()
}

// advanceReceiver passes a port's watermark to the receiver, after the last watermark if the input has ended.
func (t *Task) advanceReceiver(port int) {
	if t.isLastWatermarkPending() {
		t.advanceToLastWatermark()
		if t.pause.paused || t.err != nil {
			return
		}
	}
	t.traceTime()
	t.receiver.Advance(port, t.in.ports[port].min)
}

func (t *Task) advanceToLastWatermark() {
	// The receiver also reads the watermark from the tracker, and must not see the end there.
	in := t.in.mainWatermarks()
	end := in.min
	in.min = t.last.At

	// A checkpoint would store the end as the target of this advance, so no barrier may interrupt it.
	t.interruptedAdvance.mustFinishWatermarkAdvance = true
	t.traceTime()
	t.receiver.Advance(0, t.last.At)

	in.min = end
	if !t.pause.paused {
		in.beforeEnd = t.last.At
		t.interruptedAdvance.mustFinishWatermarkAdvance = false
	}
}
