package source

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/millrace/millrace/model"
)

// A Sequence is a source of the integers in [From, To).
//
// Without a rate, numbers are emitted as fast as they are read, and have no event time. With a rate, the first is
// due at Start, followed by Count numbers per Per at even intervals. A number's event time is its due time, and a
// split's watermark is the due time of its next number. The source catches up after a delay or a restart.
//
// A bounded Sequence is split into ranges, and supports dynamic splitting. The splits of an unbounded one are
// interleaved. With a rate, there is one split.
type Sequence struct {
	From, To int64
	// Unbounded makes the source unbounded: it continues to the largest int64, and ignores To.
	Unbounded bool
	// Count and Per are the rate, in numbers per duration; if both are 0, there is none.
	Count int64
	Per   time.Duration
	// Start is when the first number is due, if there is a rate. It is rounded down to
	// microseconds. The zero Time means the time of the first Read.
	Start time.Time
}

// Validate returns an error if s is invalid.
func (s Sequence) Validate() error {
	switch {
	case !s.Unbounded && s.To < s.From:
		return fmt.Errorf("source.Sequence: To is %d and From is %d; To must not be less than From, unless Unbounded is set", s.To, s.From)
	case s.Count < 0 || s.Per < 0:
		return fmt.Errorf("source.Sequence: Count is %d and Per is %v; neither may be negative", s.Count, s.Per)
	case (s.Count == 0) != (s.Per == 0):
		return fmt.Errorf("source.Sequence: Count is %d and Per is %v; set both for a rate, or neither", s.Count, s.Per)
	case s.Per%time.Microsecond != 0:
		return fmt.Errorf("source.Sequence: Per is %v; it must be whole microseconds", s.Per)
	case s.Count > maxRate:
		return fmt.Errorf("source.Sequence: Count is %d, but the maximum is %d; shorten Per, or leave the rate out", s.Count, maxRate)
	}
	return nil
}

// maxRate keeps all computations with a rate within int64.
const maxRate = 1 << 20

func (s Sequence) String() string {
	text := fmt.Sprintf("%d to %d", s.From, s.To)
	if s.Unbounded {
		text = fmt.Sprintf("%d and on", s.From)
	}
	if s.hasRateLimit() {
		text += fmt.Sprintf(", %d per %v", s.Count, s.Per)
	}
	return text
}

// Describe implements [Described].
func (s Sequence) Describe() string { return s.String() }

func (s Sequence) hasRateLimit() bool { return s.Count > 0 }

func (s Sequence) upperBound() int64 {
	if s.Unbounded {
		return math.MaxInt64
	}
	return s.To
}

// Bounded implements [Source].
func (s Sequence) Bounded() bool { return !s.Unbounded }

// Splits implements [Source].
func (s Sequence) Splits(_ context.Context, hint int) ([]Split, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	left := uint64(s.upperBound()) - uint64(s.From) // may overflow an int64
	n := min(uint64(max(hint, 1)), left)
	if s.hasRateLimit() {
		n = min(n, 1)
	}
	start := model.MinTimestamp
	if !s.Start.IsZero() {
		start = model.TimestampOf(s.Start)
	}
	splits := make([]Split, n)
	for i := range n {
		at := sequenceRange{first: s.From + int64(i), end: s.upperBound(), step: int64(n), start: start}
		if !s.Unbounded {
			at = sequenceRange{first: s.From + int64(left/n*i+left%n*i/n), end: s.From + int64(left/n*(i+1)+left%n*(i+1)/n), step: 1, start: start}
		}
		at.next = at.first
		splits[i] = at.toSplit(at.splitID())
	}
	return splits, nil
}

// Open implements [Source].
func (s Sequence) Open(_ context.Context, split Split) (Reader[int64], error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	r := &sequenceReader{Sequence: s, id: split.ID, now: model.MinTimestamp}
	if _, err := fmt.Sscanf(string(split.Position), sequencePositionFormat, &r.first, &r.next, &r.end, &r.step, &r.start); err != nil {
		return nil, fmt.Errorf("split %q: the position %s was not written by source.Sequence: use the source that wrote it, or start without the checkpoint", split.ID, quotePositionPrefix(split.Position))
	}
	if r.step < 1 || uint64(r.step) > uint64(s.upperBound())-uint64(s.From) || r.first < s.From || r.next < r.first || r.end > s.upperBound() {
		return nil, fmt.Errorf("split %q: the position %s was written by a source.Sequence other than %v: use the Sequence that wrote it, or start without the checkpoint", split.ID, quotePositionPrefix(split.Position), s)
	}
	if s.hasRateLimit() {
		return rateLimitedSequenceReader{r}, nil
	}
	return r, nil
}

// sequencePositionFormat is the stored format of a sequenceRange.
const sequencePositionFormat = "sequence 1 %d %d %d %d %d"

// sequenceRange is the unread part of a split: the numbers in [next, end), in increments of step. The field first is
// the number with which the split began. The field start is when [Sequence.From] is scheduled to be emitted, or
// MinTimestamp if that is not known yet.
type sequenceRange struct {
	first, next, end, step int64
	start                  model.Timestamp
}

func (n sequenceRange) toSplit(id string) Split {
	s := Split{ID: id, Position: fmt.Appendf(nil, sequencePositionFormat, n.first, n.next, n.end, n.step, n.start)}
	if n.end < math.MaxInt64 {
		s.Size = n.countBetween(n.next, n.end)
	}
	return s
}

// splitID returns the ID of the split that begins with n. No other split begins there.
func (n sequenceRange) splitID() string {
	if n.step == 1 {
		return "from " + strconv.FormatInt(n.first, 10)
	}
	return fmt.Sprintf("each %d. from %d", n.step, n.first)
}

func (n sequenceRange) countBetween(from, to int64) int64 {
	if from >= to {
		return 0
	}
	c := (uint64(to) - uint64(from) - 1) / uint64(n.step)
	return int64(min(c, math.MaxInt64-1)) + 1
}

type sequenceReader struct {
	Sequence
	sequenceRange
	id    string
	now   model.Timestamp
	clock rewindTolerantClock
}

// rateLimitedSequenceReader is the reader of a Sequence with a rate.
type rateLimitedSequenceReader struct{ *sequenceReader }

// AdvanceProcessingTime implements [Clocked].
func (r rateLimitedSequenceReader) AdvanceProcessingTime(now model.Timestamp) {
	last := model.MinTimestamp // the latest time known to have passed
	if r.Start.IsZero() {
		last = r.start
	}
	if r.next > r.first {
		last = max(last, r.dueTime(r.next-min(r.step, r.next-r.first)))
	}
	r.now = max(r.now, r.clock.readerTime(now, last))
	if r.start == model.MinTimestamp {
		r.start = now
	}
}

// dueTime returns when number v is due. It is MinTimestamp if there is no rate, or the start is not
// known yet.
func (r *sequenceReader) dueTime(v int64) model.Timestamp {
	if !r.hasRateLimit() || r.start == model.MinTimestamp {
		return model.MinTimestamp
	}
	k, per := uint64(v)-uint64(r.From), uint64(r.Per/time.Microsecond)
	periods, part := k/uint64(r.Count), k%uint64(r.Count)
	if periods >= uint64(math.MaxInt64/int64(time.Microsecond))/per {
		return model.MaxTimestamp
	}
	after := periods*per + part*(per/uint64(r.Count)) + part*(per%uint64(r.Count))/uint64(r.Count)
	return r.start.Add(time.Duration(after) * time.Microsecond)
}

func (r *sequenceReader) Read(_ context.Context, max int, emit func(*int64, model.Timestamp)) (Status, error) {
	var v int64
	for ; max > 0 && r.next < r.end; max-- {
		at := r.dueTime(r.next)
		if r.hasRateLimit() && at > r.now {
			return Status{ResumeAfter: at.Sub(r.now)}, nil
		}
		v = r.next
		if r.next > r.end-r.step { // avoid overflowing int64
			r.next = r.end
		} else {
			r.next += r.step
		}
		emit(&v, at)
	}
	return Status{Done: r.next >= r.end}, nil
}

func (r *sequenceReader) Position() Split { return r.toSplit(r.id) }

func (r *sequenceReader) Watermark() model.Timestamp {
	if r.next >= r.end {
		return model.MaxTimestamp
	}
	return r.dueTime(r.next)
}

func (r *sequenceReader) Progress() Progress {
	p := Progress{Done: r.countBetween(r.first, r.next)}
	if !r.Unbounded {
		p.Total = r.countBetween(r.first, r.end)
	}
	return p
}

func (r *sequenceReader) Close() error { return nil }

// TrySplit implements [Splitter].
func (r *sequenceReader) TrySplit(fraction float64) (Split, bool, error) {
	if !(fraction >= 0 && fraction < 1) {
		return Split{}, false, invalidFractionError(fraction)
	}
	left := r.countBetween(r.next, r.end)
	keep := int64(float64(left) * fraction)
	if r.next == r.first {
		keep = max(keep, 1) // the residual must not start at the same element as the original split
	}
	if r.Unbounded || r.hasRateLimit() || keep >= left {
		return Split{}, false, nil
	}
	residual := r.sequenceRange
	residual.first = r.next + keep*r.step
	residual.next = residual.first
	r.end = residual.first
	return residual.toSplit(residual.splitID()), true, nil
}

func invalidFractionError(fraction float64) error {
	return errors.New("source: invalid split fraction " + strconv.FormatFloat(fraction, 'g', -1, 64) + "; it must be at least 0 and less than 1")
}
