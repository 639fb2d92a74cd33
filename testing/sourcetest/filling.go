package sourcetest

import (
	"fmt"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model/source"
)

// checkFill checks that Fill returns the same elements for the split as Read.
func (c *checker) checkFill(s source.Split, whole []element) error {
	for _, room := range []int{1, 3, 128} {
		if err := c.readWithFill(s, room, false, whole); err != nil {
			return fmt.Errorf("reading with Fill, buffer size %d: %w", room, err)
		}
		if err := c.readWithFill(s, room, true, whole); err != nil {
			return fmt.Errorf("alternating Fill and Read, buffer size %d: %w", room, err)
		}
	}
	return nil
}

// readWithFill reads a split with Fill and checks that reading can resume from each position. If inTurns is set, it
// alternates between Fill and Read.
func (c *checker) readWithFill(s source.Split, room int, inTurns bool, whole []element) error {
	r, err := c.openReader(s)
	if err != nil {
		return err
	}
	if r.newFillFunc == nil {
		return r.close()
	}
	ways := []readFunc{r.newFillFunc(room)}
	if inTurns {
		ways = append(ways, r.Read)
	}
	var places []resumePoint
	for calls := 0; !r.ended && !r.idle; calls++ {
		if calls > 1000*(len(r.elementsRead)+1) {
			return fmt.Errorf("after %s, Fill returns no elements and sets neither Done nor ResumeAfter", plural.Format(len(r.elementsRead), "element"))
		}
		if err := r.readBatchWith(ways[calls%len(ways)], room); err != nil {
			return err
		}
		places = append(places, resumePoint{r.Position(), len(r.elementsRead), r.watermark})
	}
	if err := r.close(); err != nil {
		return err
	}
	if err := checkSameOrder(whole, r.elementsRead); err != nil {
		return err
	}
	for _, p := range places {
		if err := c.checkResume(p, whole); err != nil {
			return fmt.Errorf("resumed after %s: %w", plural.Format(p.numRead, "element"), err)
		}
	}
	return nil
}
