package sourcetest

import (
	"fmt"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model/source"
)

// checkFill checks that Fill returns the same elements for the split as Read.
func (c *checker) checkFill(s source.Split, want []element) error {
	for _, bufferSize := range []int{1, 3, 128} {
		if err := c.readWithFill(s, bufferSize, false, want); err != nil {
			return fmt.Errorf("reading with Fill, buffer size %d: %w", bufferSize, err)
		}
		if err := c.readWithFill(s, bufferSize, true, want); err != nil {
			return fmt.Errorf("alternating Fill and Read, buffer size %d: %w", bufferSize, err)
		}
	}
	return nil
}

// readWithFill reads a split with Fill and checks that reading can resume from each position. If inTurns is set, it
// alternates between Fill and Read.
func (c *checker) readWithFill(s source.Split, bufferSize int, inTurns bool, want []element) error {
	r, err := c.openReader(s)
	if err != nil {
		return err
	}
	if r.newFillFunc == nil {
		return r.close()
	}
	readFuncs := []readFunc{r.newFillFunc(bufferSize)}
	if inTurns {
		readFuncs = append(readFuncs, r.Read)
	}
	var resumePoints []resumePoint
	for calls := 0; !r.ended && !r.idle; calls++ {
		if calls > 1000*(len(r.elementsRead)+1) {
			return fmt.Errorf("after %s, Fill returns no elements and sets neither Done nor ResumeAfter", plural.Format(len(r.elementsRead), "element"))
		}
		if err := r.readBatchWith(readFuncs[calls%len(readFuncs)], bufferSize); err != nil {
			return err
		}
		resumePoints = append(resumePoints, resumePoint{r.Position(), len(r.elementsRead), r.watermark})
	}
	if err := r.close(); err != nil {
		return err
	}
	if err := checkSameOrder(want, r.elementsRead); err != nil {
		return err
	}
	for _, p := range resumePoints {
		if err := c.checkResume(p, want); err != nil {
			return fmt.Errorf("resumed after %s: %w", plural.Format(p.numRead, "element"), err)
		}
	}
	return nil
}
