package sourcetest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A flawedSource source produces ten numbers in up to two splits. Number i has a timestamp of i seconds. The source can
// reproduce bugs found in real sources.
type flawedSource struct{ flaw string }

func (s flawedSource) has(flaw string) bool { return s.flaw == flaw }

func (flawedSource) Bounded() bool { return true }

func (s flawedSource) Splits(_ context.Context, hint int) ([]source.Split, error) {
	if hint == 1 {
		return []source.Split{numberRangeSplit(0, 0, 10)}, nil
	}
	first, second := numberRangeSplit(0, 0, 5), numberRangeSplit(5, 5, 10)
	switch {
	case s.has("splits overlap"):
		second = numberRangeSplit(4, 4, 10)
	case s.has("splits leave a gap"):
		second = numberRangeSplit(5, 6, 10)
	case s.has("two splits have the same ID"):
		second.ID = first.ID
	}
	return []source.Split{first, second}, nil
}

// numberRangeSplit returns a split that originally started at the number first, and whose remaining numbers are [next, end).
func numberRangeSplit(first, next, end int) source.Split {
	return source.Split{ID: fmt.Sprint("from ", first), Position: fmt.Appendf(nil, "%d %d %d", first, next, end), Size: int64(end - next)}
}

func (s flawedSource) Open(_ context.Context, split source.Split) (source.Reader[int], error) {
	r := &flawedReader{flawedSource: s, id: split.ID}
	_, err := fmt.Sscan(string(split.Position), &r.first, &r.next, &r.end)
	if r.opened = r.next; s.has("readers share a read position") {
		sharedReadPosition = r.next
	}
	if s.has("resuming duplicates an element") && r.next > r.first+2 {
		r.next--
	}
	return r, err
}

// sharedReadPosition is the read position for the flaw in which all readers share one position, as if they shared a file
// handle.
var sharedReadPosition int

type flawedReader struct {
	flawedSource
	id                       string
	first, opened, next, end int
	oldEnd                   int // the end position before the split was divided
	buffer                   []byte
	reads                    int
}

func (r *flawedReader) Read(_ context.Context, most int, emit func(*int, model.Timestamp)) (source.Status, error) {
	r.reads++
	if r.has("Read exceeds the element limit") {
		most++
	}
	if r.has("readers share a read position") {
		r.next = sharedReadPosition
		defer func() { sharedReadPosition = r.next }()
	}
	for ; most > 0 && r.next < r.end; most-- {
		v := r.next
		r.next++
		emit(&v, r.at(v))
	}
	done := r.next >= r.end
	if r.has("Read never reports Done") {
		return source.Status{}, nil
	}
	return source.Status{Done: done}, nil
}

func (r *flawedReader) at(v int) model.Timestamp { return model.Timestamp(v) * 1_000_000 }

func (r *flawedReader) Position() source.Split {
	if r.has("the position lags by one element") && r.next > r.opened && r.next < r.end {
		return numberRangeSplit(r.first, r.next-1, r.end)
	}
	s := numberRangeSplit(r.first, r.next, r.end)
	s.ID = r.id
	switch {
	case r.has("the position keeps the old end after TrySplit") && r.oldEnd > 0:
		s.Position = numberRangeSplit(r.first, r.next, r.oldEnd).Position
	case r.has("the remaining size does not decrease"):
		s.Size = int64(r.end)
	case r.has("positions share memory"):
		r.buffer = append(r.buffer[:0], s.Position...)
		s.Position = r.buffer
	}
	return s
}

func (r *flawedReader) Watermark() model.Timestamp {
	switch {
	case r.has("the watermark is ahead of unread elements"):
		return r.at(r.next + 1)
	case r.has("the watermark decreases") && r.next%3 == 2:
		return r.at(r.next - 2)
	case r.has("resuming resets the watermark") && r.next == r.opened:
		return model.MinTimestamp
	}
	return r.at(r.next)
}

func (r *flawedReader) Progress() source.Progress {
	p := source.Progress{Done: int64(r.next - r.first), Total: int64(r.end - r.first)}
	switch {
	case r.has("progress decreases") && r.next == r.first+3:
		p.Done = 0
	case r.has("progress exceeds the total"):
		p.Done++
	case r.has("progress never reaches the total"):
		p.Total++
	}
	return p
}

func (r *flawedReader) Close() error { return nil }

func (r *flawedReader) TrySplit(fraction float64) (source.Split, bool, error) {
	left := r.end - r.next
	keep := int(float64(left) * fraction)
	if r.next == r.first {
		keep = max(keep, 1)
	}
	if keep >= left {
		if r.has("TrySplit shrinks the primary but returns false") {
			r.end = max(r.next, r.end-1)
		}
		return source.Split{}, false, nil
	}
	at := r.next + keep
	end := r.end
	r.end, r.oldEnd = at, end
	switch {
	case r.has("TrySplit loses an element"):
		return numberRangeSplit(at+1, at+1, end), true, nil
	case r.has("TrySplit duplicates an element"):
		r.end++
	case r.has("TrySplit does not shrink the primary"):
		r.end = end
	case r.has("the residual reuses the original split ID"):
		s := numberRangeSplit(at, at, end)
		s.ID = fmt.Sprint("from ", r.first)
		return s, true, nil
	case r.has("all residuals have the same ID"):
		s := numberRangeSplit(at, at, end)
		s.ID = "residual"
		return s, true, nil
	case r.has("TrySplit ignores the read position"):
		at = r.first + 1
		r.end = at
	}
	return numberRangeSplit(at, at, end), true, nil
}

func TestCorrectSourcePasses(t *testing.T) {
	Check(t, flawedSource{}, []int{9, 8, 7, 6, 5, 4, 3, 2, 1, 0})
}

func TestDefectsAreDetected(t *testing.T) {
	for flaw, want := range map[string]string{
		"splits overlap":                                 "is unexpected or duplicated",
		"splits leave a gap":                             "is missing",
		"two splits have the same ID":                    "two splits have the ID",
		"resuming duplicates an element":                 "resumed after",
		"Read exceeds the element limit":                 "was asked for",
		"Read never reports Done":                        "neither Done nor ResumeAfter",
		"the position lags by one element":               "resumed after",
		"the remaining size does not decrease":           "the Size of its Position",
		"positions share memory":                         "resumed after",
		"the watermark is ahead of unread elements":      "lower bound",
		"the watermark decreases":                        "went back",
		"resuming resets the watermark":                  "state in the position",
		"progress decreases":                             "Progress went back",
		"progress exceeds the total":                     "Progress is",
		"progress never reaches the total":               "Progress is",
		"TrySplit shrinks the primary but returns false": "changed the position",
		"TrySplit loses an element":                      "primary followed by the residual",
		"TrySplit duplicates an element":                 "primary followed by the residual",
		"TrySplit does not shrink the primary":           "primary followed by the residual",
		"the position keeps the old end after TrySplit":  "the primary, resumed",
		"the residual reuses the original split ID":      "reuses the ID of the original split",
		"all residuals have the same ID":                 "the residual reuses the ID",
		"TrySplit ignores the read position":             "Progress is 2 of 1",
		"readers share a read position":                  "read concurrently",
	} {
		err := verify(flawedSource{flaw}, []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want one containing %q", flaw, err, want)
		}
	}
}

// A growingSource source is a faulty source that may discover more splits.
type growingSource struct{ flawedSource }

func (growingSource) Bounded() bool               { return false }
func (growingSource) RefreshEvery() time.Duration { return time.Minute }

func (s growingSource) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	if !s.has("the splits depend on the hint") {
		hint = 2
	}
	return s.flawedSource.Splits(ctx, hint)
}

func (s growingSource) NewSplits(_ context.Context, known func(string) bool) (list []source.Split, err error) {
	for _, x := range []source.Split{numberRangeSplit(0, 0, 5), numberRangeSplit(5, 5, 10)} {
		if s.has("a new split has an advanced start position") {
			x.Position = numberRangeSplit(5, 8, 10).Position
		}
		if !known(x.ID) && !s.has("NewSplits omits unknown splits") || s.has("NewSplits returns known splits") {
			list = append(list, x)
		}
	}
	return list, nil
}

func TestDefectsOfGrowingSourcesAreDetected(t *testing.T) {
	numbers := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	Check(t, growingSource{}, numbers)
	for flaw, want := range map[string]string{
		"the splits depend on the hint":              "stable split IDs",
		"NewSplits returns known splits":             "must omit known splits",
		"NewSplits omits unknown splits":             "want only the unknown split",
		"a new split has an advanced start position": "not read from its beginning",
	} {
		err := verify(growingSource{flawedSource{flaw}}, numbers)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want one containing %q", flaw, err, want)
		}
	}
}

func TestWrongElementsAreFound(t *testing.T) {
	for _, want := range [][]int{{0, 1, 2, 3, 4, 5, 6, 7, 8}, {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10}, {0, 0, 2, 3, 4, 5, 6, 7, 8, 9}} {
		if verify(flawedSource{}, want) == nil {
			t.Errorf("the numbers 0 to 9 were accepted as %v", want)
		}
	}
}
