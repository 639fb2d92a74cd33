package reference_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/suites/internal/reference"
	"github.com/millrace/millrace/windowing"
)

// TestTotalsAgreeWithReference tests sliding-window combines that can use a running total or blocks of slices, on both the
// rig and the block runner. The other tests rarely generate such cases.
func TestTotalsAgreeWithReference(t *testing.T) {
	check(t, func(t *rapid.T) {
		d := draw{t}
		every := d.between(1, 4, "every")
		size, isLong := d.between(every, 6*every, "size"), d.upTo(3, "long") == 0
		if isLong {
			size = d.between(32*every, 70*every, "long size")
		}
		c := d.around(model.WindowingStrategy{
			Windows:  windowing.Sliding{Size: us(size), Every: us(every), Offset: us(d.upTo(every-1, "offset"))},
			Lateness: us(pick(d, "lateness", 0, 1, 3, 8, 30)),
			Panes:    pick(d, "panes", model.Discarding, model.Accumulating),
		}, combined)
		if !isLong || d.upTo(3, "many keys") == 0 {
			c.combiner = pick(d, "unmerger", unmerging, unmerging, summing, tallying)
			multiplyKeys(c.steps, pick(d, "crowd", 6, 12, 24))
		}
		c.layout.room *= pick(d, "more room", int64(1), 4, 8, 16) // otherwise window slices would be evicted before they have a total
		var err error
		if d.upTo(3, "host") < 3 {
			err = c.check()
		} else {
			c.layout.drained = true
			err = c.checkByBlocks(t.Context())
		}
		if err != nil {
			t.Fatalf("%v\n%v", c, err)
		}
	})
}

// multiplyKeys replaces each key with n keys, because a task with few keys does not use a running total.
func multiplyKeys(steps []reference.Step, n int) {
	for i, s := range steps {
		steps[i].Elements = nil
		for _, e := range s.Elements {
			for j := range n {
				steps[i].Elements = append(steps[i].Elements, reference.Element{Key: e.Key*n + j, Value: e.Value*n + j, At: e.At})
			}
		}
	}
}
