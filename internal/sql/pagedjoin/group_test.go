package pagedjoin

import (
	"testing"

	"github.com/millrace/millrace/internal/state/joinpage"
)

func TestOnlySmallSidesAreInTheHead(t *testing.T) {
	for _, c := range []struct{ rows, bytes, wantPages int }{
		{rows: 1, bytes: 1000, wantPages: 1},
		{rows: 1, bytes: 500_000, wantPages: 2},
		{rows: 3, bytes: 1_500_000, wantPages: 3},
		{rows: 10, bytes: 500, wantPages: 1},
		{rows: 1000, bytes: 51_200, wantPages: 100},
	} {
		s := joinpage.Side{Rows: c.rows, Bytes: c.bytes, Pages: 1}
		for isFull(&s) {
			s.Pages++
		}
		if s.Pages != c.wantPages || isSparse(&s) {
			t.Errorf("%+v: got %d pages; sparse: %t", c, s.Pages, isSparse(&s))
		}
	}
}
