package streamtest

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A scriptSource is the single-split source of a Stream. Each Read plays one step, or part of a step that adds more
// elements than the read limit.
type scriptSource[T any] struct {
	bounded bool
	stream  *Stream[T]
}

var (
	_ source.Source[int] = (*scriptSource[int])(nil)
	_ source.Lockstep    = (*scriptSource[int])(nil)
	_ source.Timekeeper  = (*scriptReader[int])(nil)
)

// Lockstep makes the pipeline fully process each Read before the next one. It implements [source.Lockstep].
func (s *scriptSource[T]) Lockstep() {}

// Bounded implements [source.Source].
func (s *scriptSource[T]) Bounded() bool { return s.bounded }

// Splits implements [source.Source]. It rewinds the script.
func (s *scriptSource[T]) Splits(context.Context, int) ([]source.Split, error) {
	return rewindScriptInput(s.stream.script, s.stream.input)
}

// Open implements [source.Source].
func (s *scriptSource[T]) Open(_ context.Context, split source.Split) (source.Reader[T], error) {
	at, err := scriptCursorAt(s.stream.script.playback, s.stream.input, split)
	if err != nil {
		return nil, err
	}
	return &scriptReader[T]{s.stream, at}, nil
}

// A scriptReader is the reader of a scriptSource.
type scriptReader[T any] struct {
	stream *Stream[T]
	cursor *scriptCursor
}

// Read implements [source.Reader]. It emits nothing while the next step belongs to another stream.
func (r *scriptReader[T]) Read(_ context.Context, max int, emit func(*T, model.Timestamp)) (source.Status, error) {
	return r.cursor.read(max, func(e *event, i int) {
		v := r.stream.values[e.valuesIndex][i] // a copy, so that the pipeline cannot change the script
		emit(&v, e.at)
	}), nil
}

// Position implements [source.Reader].
func (r *scriptReader[T]) Position() source.Split { return splitAt(r.cursor.nextStep, r.cursor.offset) }

// Watermark implements [source.Reader].
func (r *scriptReader[T]) Watermark() model.Timestamp { return r.cursor.watermark }

// Now returns the script's processing time. It implements [source.Timekeeper].
func (r *scriptReader[T]) Now() model.Timestamp { return r.cursor.playback.now() }

// Progress implements [source.Reader].
func (r *scriptReader[T]) Progress() source.Progress {
	return source.Progress{Done: int64(r.cursor.nextStep), Total: int64(len(r.cursor.input.events))}
}

// Close implements [source.Reader].
func (r *scriptReader[T]) Close() error { return nil }

// A scriptCursor is the non-generic part of a scriptReader.
type scriptCursor struct {
	playback  *playback
	input     *scriptInput
	nextStep  int // the step to play
	offset    int // number of that step's elements already read
	watermark model.Timestamp
}

// rewindScriptInput rewinds input t of script s to its first step, and returns its initial split.
func rewindScriptInput(s *Script, t *scriptInput) ([]source.Split, error) {
	if err := s.checkEnded(); err != nil {
		return nil, err
	}
	s.playback.seek(t, 0)
	return []source.Split{splitAt(0, 0)}, nil
}

// scriptCursorAt returns a scriptCursor at the position of split.
func scriptCursorAt(p *playback, t *scriptInput, split source.Split) (*scriptCursor, error) {
	h := &scriptCursor{playback: p, input: t, watermark: model.MinTimestamp}
	if _, err := fmt.Sscanf(string(split.Position), "%d %d", &h.nextStep, &h.offset); err != nil || !t.isValidPosition(h.nextStep, h.offset) {
		return nil, fmt.Errorf("position %q is not in the test stream, which has %s", split.Position, plural.Format(len(t.events), "step"))
	}
	p.seek(t, h.nextStep)
	for _, e := range t.events[:h.nextStep] {
		h.advanceWatermark(e)
	}
	return h, nil
}

// isValidPosition reports whether step and offset are a valid reader position.
func (t *scriptInput) isValidPosition(step, offset int) bool {
	switch {
	case step < 0 || offset < 0 || step > len(t.events):
		return false
	case step == len(t.events):
		return offset == 0
	}
	return offset == 0 || offset < t.events[step].count
}

// splitAt returns a split whose read position is the element at the given offset in the given script step.
//
//go:noinline
func splitAt(step, offset int) source.Split {
	return source.Split{ID: "script", Position: fmt.Appendf(nil, "%d %d", step, offset)}
}

// read plays the next script step, and calls emit with the index of each element that the step adds. The first argument
// limits the number of elements emitted by this call.
func (h *scriptCursor) read(limit int, emit func(e *event, i int)) source.Status {
	if h.nextStep == len(h.input.events) {
		return source.Status{Done: true}
	}
	if retryAfter, started := h.playback.beginStep(h.input); !started {
		return source.Status{ResumeAfter: retryAfter}
	}
	e := &h.input.events[h.nextStep]
	if e.kind == addElementsEvent {
		n := min(limit, e.count-h.offset)
		for i := range n {
			emit(e, h.offset+i)
		}
		if h.offset += n; h.offset < e.count {
			return source.Status{}
		}
	}
	h.advanceWatermark(*e)
	h.nextStep, h.offset = h.nextStep+1, 0
	h.playback.finishEvent(h.input)
	return source.Status{Done: h.nextStep == len(h.input.events)}
}

// advanceWatermark updates the cursor's watermark if the script event e advances it.
func (h *scriptCursor) advanceWatermark(e event) {
	switch e.kind {
	case watermarkEvent:
		h.watermark = e.at
	case endOfInputEvent:
		h.watermark = model.MaxTimestamp
	}
}
