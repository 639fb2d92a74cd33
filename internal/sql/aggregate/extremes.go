package aggregate

import "github.com/millrace/millrace/internal/sql/value"

// This file computes min and max over a sliding frame in constant time per row. Rows leave a frame in the order in which
// they enter it, so a value that is followed by a better one can never be the result again.

// A candidate is a value of a frame that no later one of that frame beats.
type candidate struct {
	position int64
	value.Value
}

// slidesExtreme reports whether c is min or max over a frame that rows leave.
func (c *WindowCall) slidesExtreme() bool {
	isExtreme := c.aggregate != nil && (c.aggregate.kernel == minKernel || c.aggregate.kernel == maxKernel)
	return isExtreme && !c.frame.From.Unbounded
}

// extreme moves the frame to the current row, and returns its result.
func (w *boundWindowCall) extreme(c *cursor, f *FrameState) value.Value {
	slot := &f.Accumulator.Slots[0]
	unseen := f.To

	// The candidates are not stored, because the partition has the rows of the frame. Earlier releases counted all values.
	if slot.More == nil || !slot.More.Index.built {
		*slot = Slot{ID: slot.ID, More: &More{Index: valueIndex{built: true}}}
		unseen = f.From
	}
	w.advance(c, f)

	call := w.combiner.calls[0]
	queue := slot.More.Index.candidates
	for position := max(unseen, f.From); position < f.To; position++ {
		v := c.row(position).Get(call.column)
		if v.Null {
			continue
		}
		for len(queue) > 0 && call.compareExactly(v, queue[len(queue)-1].Value) <= 0 {
			queue = queue[:len(queue)-1]
		}
		queue = append(queue, candidate{position, v})
	}
	for len(queue) > 0 && queue[0].position < f.From {
		queue = queue[1:]
	}

	slot.More.Index.candidates = queue
	if len(queue) == 0 {
		return value.Null
	}
	return queue[0].Value
}
