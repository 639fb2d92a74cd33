package engine

import (
	"context"
	"errors"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A Split is a [source.Split]. The engine does not interpret it.
type Split = source.Split

// A SplitOpener is the first operator of a source stage. It opens the splits assigned to a task.
type SplitOpener func(ctx context.Context, s Split) (*SplitReader, error)

// A SplitReader is a [source.Reader] whose elements go to the outputs of its SplitOpener.
type SplitReader struct {
	untypedReader
	Poll func(ctx context.Context, max int) (source.Status, error)
}

// An untypedReader is the part of a [source.Reader] that does not depend on the type of elements.
type untypedReader interface {
	Watermark() model.Timestamp
	Position() Split
	Progress() source.Progress
	Close() error
}

// ReadSpec is the SourceSpec of a [source.Source].
type ReadSpec struct {
	source         untypedSource
	newSplitOpener func(op *Op, outs [][]any) SplitOpener
}

// An untypedSource is the part of a [source.Source] that does not depend on the type of elements.
type untypedSource interface {
	Bounded() bool
	Splits(ctx context.Context, hint int) ([]Split, error)
}

// NewReadSpec returns the spec of src.
//
//go:noinline
func NewReadSpec[T any](src source.Source[T]) *ReadSpec {
	return &ReadSpec{src, func(op *Op, outs [][]any) SplitOpener { return newSplitOpener(src, op, outs) }}
}

// Bounded implements [SourceSpec].
func (s *ReadSpec) Bounded() bool { return s.source.Bounded() }

// Lockstep implements [SourceSpec]. It reports whether the source is read only while the rest of the
// pipeline is idle; see [source.Lockstep].
func (s *ReadSpec) Lockstep() bool {
	_, ok := source.As[source.Lockstep](s.source)
	return ok
}

// Splits implements [SourceSpec].
func (s *ReadSpec) Splits(ctx context.Context, hint int) ([]Split, error) {
	return s.source.Splits(ctx, hint)
}

// Head implements [SourceSpec]. It returns the operator that opens the splits of one task.
func (s *ReadSpec) Head(op *Op, outs [][]any) SplitOpener { return s.newSplitOpener(op, outs) }

// checkOpenedReader validates the result of a source's Open method. If the timed argument is true, it also notifies the
// reader that the pipeline needs event times.
func checkOpenedReader(r untypedReader, err error, timed bool) error {
	if err != nil {
		return err
	}
	if r == nil {
		return errors.New("the source returned neither a reader nor an error")
	}
	if n, ok := source.As[interface{ NeedTimes() }](r); ok && timed {
		n.NeedTimes()
	}
	return nil
}

//go:noinline
func newSplitOpener[T any](src source.Source[T], op *Op, outs [][]any) SplitOpener {
	next, timed := Tee[T](outs[0]), needsEventTimes(op.Node)
	var vs []T // values of the batch, shared by the task's readers
	var batch Elements
	return func(ctx context.Context, split Split) (*SplitReader, error) {
		typed, err := src.Open(op.contextWithQuarantineGate(ctx), split)
		var r untypedReader = typed
		if err := checkOpenedReader(r, err, timed); err != nil {
			return nil, err
		}
		m := &model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
		first := int64(-1) // value of Counts.Read at the start of the current Poll
		emit := func(v *T, ts model.Timestamp) {
			if op.Counts.Read == first {
				op.task.notifyObserver(Emitting)
			}
			op.Counts.Read++
			op.ObserveTimestamp(ts)
			m.Timestamp = ts
			next(m, v)
			op.task.cursor.op = nil // attribute later panics to the source reader
		}
		read := func(ctx context.Context, max int) (source.Status, error) {
			first = op.Counts.Read
			return typed.Read(ctx, max, emit)
		}
		filler, isFiller := r.(source.Filler[T]) // not source.As, which would bypass a wrapping reader that must see each element
		wrapper, isWrapper := r.(conditionalBatchReader)
		if !isFiller && !isWrapper {
			return &SplitReader{r, read}, nil
		}
		return &SplitReader{r, op.batchPollFunc(r, isWrapper, &batch, func(ctx context.Context, times []model.Timestamp) (int, source.Status, error) {
			if vs == nil {
				vs = make([]T, MaxBatchLen)
				batch.Values = vs
			}
			n := len(times)
			if isWrapper {
				return wrapper.FillWrapped(ctx, batch.Values, times[:n:n])
			}
			return filler.Fill(ctx, vs[:n:n], times[:n:n])
		}, read)}, nil
	}
}

// contextWithQuarantineGate adds the source's [QuarantineGate] to ctx, if elements may be quarantined.
func (o *Op) contextWithQuarantineGate(ctx context.Context) context.Context {
	if !o.QuarantineEnabled() {
		return ctx
	}
	return stamping.WithGate(ctx, readerQuarantineGate{o.QuarantineGate()})
}

// conditionalBatchReader is implemented by the readers of [source.WithEventTime]. Such a reader can read whole batches,
// like a [source.Filler], but only while its [batchReadReporter] returns true.
type conditionalBatchReader interface {
	FillWrapped(ctx context.Context, values any, times []model.Timestamp) (int, source.Status, error)
}

// A batchReadReporter is found on a conditionalBatchReader with [source.As].
type batchReadReporter interface{ Fills() bool }
