package sourcetest

import (
	"context"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A flawedFillerSource source is a faulty source whose readers implement Filler.
type flawedFillerSource struct{ flawedSource }

func (s flawedFillerSource) Open(ctx context.Context, split source.Split) (source.Reader[int], error) {
	opened, err := s.flawedSource.Open(ctx, split)
	r := opened.(*flawedReader)
	if s.has("a wrapper overrides Read but not the embedded Fill") {
		return negating{&flawedFiller{r, r.next}}, err
	}
	return &flawedFiller{r, r.next}, err
}

type flawedFiller struct {
	*flawedReader
	filled int // the position at which the last Fill ended
}

func (r *flawedFiller) Fill(_ context.Context, vs []int, times []model.Timestamp) (n int, _ source.Status, _ error) {
	if r.has("Fill ignores the progress of Read") {
		r.next = r.filled
	}
	if r.has("Fill never produces elements") {
		return 0, source.Status{}, nil
	}
	for ; n < len(vs) && r.next < r.end; n, r.next = n+1, r.next+1 {
		if r.next != 4 || !r.has("Fill leaves a stale element") {
			vs[n] = r.next
		}
		if r.next != 0 || !r.has("Fill leaves a stale timestamp") {
			times[n] = r.at(r.next)
		}
	}
	if r.filled = r.next; r.has("Fill overstates the element count") {
		n++
	}
	return n, source.Status{Done: r.next >= r.end}, nil
}

type negating struct{ *flawedFiller }

func (r negating) Read(ctx context.Context, most int, emit func(*int, model.Timestamp)) (source.Status, error) {
	return r.flawedFiller.Read(ctx, most, func(v *int, t model.Timestamp) { emit(new(9-*v), t) })
}

func TestDefectsOfFillersAreDetected(t *testing.T) {
	numbers := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	Check(t, flawedFillerSource{}, numbers)
	for flaw, want := range map[string]string{
		"Fill ignores the progress of Read": "alternating Fill and Read",
		"Fill never produces elements":      "Fill returns no elements",
		"Fill leaves a stale element":       "with Fill, buffer size 1: element 4 is {Value:3",
		"Fill leaves a stale timestamp":     "with Fill, buffer size 1: element 0 is",
		"Fill overstates the element count": "Fill returned an invalid element count 2",

		"a wrapper overrides Read but not the embedded Fill": "with Fill, buffer size 1: element 0 is",
	} {
		err := verify(flawedFillerSource{flawedSource{flaw}}, numbers)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want one containing %q", flaw, err, want)
		}
	}
}
