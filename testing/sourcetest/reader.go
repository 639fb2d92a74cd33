package sourcetest

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

var ctx = context.Background()

// A checkedReader wraps a reader and checks each Read against the reader's earlier results.
type checkedReader struct {
	*checker
	openedReader
	id                   string
	elementsRead         []element
	watermark            model.Timestamp // highest watermark so far
	progressDone         int64           // latest Progress.Done
	ended                bool            // a Read has returned Done
	idle                 bool            // no elements are available, possibly permanently
	totalWait            time.Duration   // total time spent waiting for elements
	watermarkAtLastSplit model.Timestamp // the watermark at the last TrySplit
}

func (c *checker) openReader(s source.Split) (*checkedReader, error) {
	r, err := c.opener(s)
	if err != nil {
		return nil, fmt.Errorf("opening: %w", err)
	}
	rd := &checkedReader{checker: c, openedReader: r, id: s.ID, watermark: model.MinTimestamp}
	rd.advanceClock()
	return rd, rd.checkStatus()
}

func (r *checkedReader) advanceClock() {
	if k, ok := source.As[source.Clocked](r.untypedReader); ok {
		k.AdvanceProcessingTime(r.now)
	}
}

// readBatch reads up to n elements.
func (r *checkedReader) readBatch(n int) error { return r.readBatchWith(r.Read, n) }

// A readFunc is a reader's Read method or an equivalent.
type readFunc func(ctx context.Context, max int, emit func(any, model.Timestamp)) (source.Status, error)

// readBatchWith is like readBatch, but calls the given function instead of the reader's Read method.
func (r *checkedReader) readBatchWith(read readFunc, n int) error {
	r.advanceClock()
	var err error
	before := len(r.elementsRead)
	status, rerr := read(ctx, n, func(v any, at model.Timestamp) {
		r.elementsRead = append(r.elementsRead, element{v, at})
		if at < r.watermark && !r.allowLateElements && err == nil && at > model.MinTimestamp {
			err = fmt.Errorf("the element %+v has timestamp %v, but the watermark was already %v; Watermark must be a lower bound unless SomeAreLate is set", v, at, r.watermark)
		}
	})
	got := len(r.elementsRead) - before
	switch {
	case rerr != nil:
		return fmt.Errorf("reading: %w", rerr)
	case err != nil:
		return err
	case got > n:
		return fmt.Errorf("Read was asked for %s and emitted %d", plural.Format(n, "element"), got)
	case r.ended && got > 0:
		return fmt.Errorf("Read emitted %+v after it had returned Done", r.elementsRead[before].Value)
	case r.ended && !status.Done:
		return fmt.Errorf("Read returned Done, but the next Read did not")
	case len(r.elementsRead) > r.maxElements:
		return fmt.Errorf("the split continues after %s, which is more than expected for the whole source", plural.Format(r.maxElements, "element"))
	}
	r.ended = status.Done
	_, clocked := source.As[source.Clocked](r.untypedReader) // a Clocked reader's clock does not advance in this test
	if mustWait := got == 0 && status.ResumeAfter > 0; mustWait && r.src.Bounded() && !clocked {
		if err := r.waitForResume(status.ResumeAfter); err != nil {
			return err
		}
	} else {
		r.idle = mustWait
	}
	return r.checkStatus()
}

// maxWait limits the total time that a bounded reader may ask to wait.
const maxWait = 30 * time.Second

// waitForResume sleeps for the delay requested by a bounded reader that has not finished.
func (r *checkedReader) waitForResume(d time.Duration) error {
	if r.totalWait += d; r.totalWait > maxWait {
		return fmt.Errorf("after %s, Read has requested delays of %v in total; a bounded source must finish quickly in a test", plural.Format(len(r.elementsRead), "element"), r.totalWait)
	}
	time.Sleep(d)
	return nil
}

// checkStatus checks the reader's watermark, progress and position between Reads.
func (r *checkedReader) checkStatus() error {
	w, p, at := r.Watermark(), r.Progress(), r.Position()
	switch {
	case w < r.watermark:
		return fmt.Errorf("after %s, the watermark went back from %v to %v", plural.Format(len(r.elementsRead), "element"), r.watermark, w)
	case p.Done < r.progressDone:
		return fmt.Errorf("after %s, Progress went back from %d to %d done", plural.Format(len(r.elementsRead), "element"), r.progressDone, p.Done)
	case p.Total > 0 && p.Done > p.Total:
		return fmt.Errorf("after %s, Progress is %d of %d", plural.Format(len(r.elementsRead), "element"), p.Done, p.Total)
	case r.ended && p.Total > 0 && p.Done != p.Total:
		return fmt.Errorf("the split is done, but Progress is %d of %d", p.Done, p.Total)
	case r.ended && at.Size != 0:
		return fmt.Errorf("the split is done, but the Size of its Position is %d, want 0", at.Size)
	case at.ID != r.id:
		return fmt.Errorf("after %s, Position refers to split %q, but the reader was opened for %q", plural.Format(len(r.elementsRead), "element"), at.ID, r.id)
	}
	r.watermark, r.progressDone = w, p.Done
	return nil
}

// readRemaining reads until the split ends or no elements are available.
func (r *checkedReader) readRemaining() error {
	for idle := 0; !r.ended && !r.idle; {
		before := len(r.elementsRead)
		if err := r.readBatch(3); err != nil {
			return err
		}
		if idle++; len(r.elementsRead) > before {
			idle = 0
		}
		if idle > 1000 {
			return fmt.Errorf("after %s, Read emits nothing and sets neither Done nor ResumeAfter", plural.Format(len(r.elementsRead), "element"))
		}
	}
	if r.ended {
		return r.readBatch(3) // check that a Read after Done changes nothing
	}
	return nil
}

// readUpTo reads n elements, one at a time, or fewer if there are no more.
func (r *checkedReader) readUpTo(n int) error {
	for tries := 0; len(r.elementsRead) < n && !r.ended && !r.idle && tries < 1000*(n+1); tries++ {
		if err := r.readBatch(1); err != nil {
			return err
		}
	}
	return nil
}

func (r *checkedReader) close() error {
	if err := r.Close(); err != nil {
		return fmt.Errorf("closing: %w", err)
	}
	return nil
}

// checkSameOrder returns an error if got is not equal to want.
func checkSameOrder(want, got []element) error {
	for i := range min(len(want), len(got)) {
		if !reflect.DeepEqual(want[i], got[i]) {
			return fmt.Errorf("element %d is %+v, but was %+v in an uninterrupted read", i, got[i], want[i])
		}
	}
	if len(want) != len(got) {
		return fmt.Errorf("got %s, but %d in an uninterrupted read", plural.Format(len(got), "element"), len(want))
	}
	return nil
}

// trySplit calls TrySplit, if the reader implements it, and checks the result.
func (r *checkedReader) trySplit(fraction float64) (residual source.Split, ok bool, err error) {
	s, canSplit := source.As[source.Splitter](r.untypedReader)
	if !canSplit {
		return source.Split{}, false, nil
	}
	r.watermarkAtLastSplit = r.Watermark()
	before := r.Position()
	residual, ok, err = s.TrySplit(fraction)
	switch {
	case err != nil:
		return residual, false, fmt.Errorf("TrySplit: %w", err)
	case ok && residual.ID == r.id:
		return residual, false, fmt.Errorf("TrySplit: the residual reuses the ID of the original split, %q", r.id)
	case !ok && !reflect.DeepEqual(before, r.Position()):
		return residual, false, fmt.Errorf("TrySplit declined to split but changed the position")
	}
	return residual, ok, r.checkStatus()
}

// readResidual is readRemaining for a residual split, whose watermark may start below that of the original reader.
func (r *checkedReader) readResidual() error {
	bound := r.watermark
	r.watermark = model.MinTimestamp
	if err := r.readRemaining(); err != nil {
		return err
	}
	for _, e := range r.elementsRead {
		if e.At < bound && e.At > model.MinTimestamp && !r.allowLateElements {
			return fmt.Errorf("the element %+v has timestamp %v, but the watermark was %v before TrySplit", e.Value, e.At, bound)
		}
	}
	return nil
}
