package enginetest

import (
	"fmt"
	"slices"
)

// In retracting mode, each pane of a key and window is retracted before the next pane is emitted. The panes that were
// never retracted are the final result.

// A retractablePaneID identifies a pane that may be retracted.
type retractablePaneID struct {
	cell
	index int64
}

// withoutRetractions returns the output without its retractions. It checks that each retraction matches an unretracted
// pane.
func withoutRetractions(out []output) (panes []output, err error) {
	standing := map[retractablePaneID][]int{}
	for _, o := range out {
		c := retractablePaneID{cell{o.key, o.meta.Window}, o.meta.Pane.Index}
		values, stands := standing[c]
		switch {
		case !o.meta.Pane.Retraction:
			standing[c] = o.values
			panes = append(panes, o)
		case !stands || !slices.Equal(values, o.values):
			return nil, fmt.Errorf("%+v takes back what does not stand: %v", o, values)
		default:
			delete(standing, c)
		}
	}
	return panes, nil
}

// unretractedValues returns the values of the unretracted panes in out, by key and window.
func unretractedValues(out []output) map[cell]map[int]int {
	claims := map[cell]map[int]int{}
	for _, o := range out {
		at := cell{o.key, o.meta.Window}
		delete(claims, at)
		if !o.meta.Pane.Retraction {
			claims[at] = map[int]int{}
			for _, v := range o.values {
				claims[at][v]++
			}
		}
	}
	return claims
}

// nothingLate checks a second aggregation whose windows are assigned from the timestamps of the first aggregation's
// panes. If no element was late in the first aggregation, none may be late in the second.
func (c testCase) nothingLate(h *harness) error {
	counts := c.counts(h)
	if !c.late() && counts.Late+counts.Dropped > 0 {
		return fmt.Errorf("nothing is late, but %+v was counted", counts)
	}
	return nil
}
