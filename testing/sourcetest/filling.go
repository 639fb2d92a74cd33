package sourcetest

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// fills checks that Fill gives the elements of the whole split, as Read gave them.
func (c *checker[T]) fills(s source.Split, whole []element[T]) error {
	for _, room := range []int{1, 3, 128} {
		if err := c.fill(s, room, false, whole); err != nil {
			return fmt.Errorf("read by Fill, with room for %d: %w", room, err)
		}
		if err := c.fill(s, room, true, whole); err != nil {
			return fmt.Errorf("read by Fill and Read in turns, with room for %d: %w", room, err)
		}
	}
	return nil
}

// fill reads a split by Fill, and checks that reading can go on from each position. In turns, each second call is a Read.
func (c *checker[T]) fill(s source.Split, room int, inTurns bool, whole []element[T]) error {
	r, err := c.open(s)
	if err != nil {
		return err
	}
	filler, fills := r.Reader.(source.Filler[T])
	if !fills {
		return r.close()
	}
	ways := []read[T]{filling(filler, room)}
	if inTurns {
		ways = append(ways, r.Read)
	}
	var places []place
	for calls := 0; !r.ended && !r.dry; calls++ {
		if calls > 1000*(len(r.read)+1) {
			return fmt.Errorf("after %d elements, Fill sets nothing and says neither Done nor ResumeAfter", len(r.read))
		}
		if err := r.stepBy(ways[calls%len(ways)], room); err != nil {
			return err
		}
		places = append(places, place{r.Position(), len(r.read), r.watermark})
	}
	if err := r.close(); err != nil {
		return err
	}
	if err := sameOrder(whole, r.read); err != nil {
		return err
	}
	for _, p := range places {
		if err := c.resume(p, whole); err != nil {
			return fmt.Errorf("resumed after %d elements: %w", p.read, err)
		}
	}
	return nil
}

// filling returns a read that calls Fill. Its slice keeps the earlier elements, as that of a runner does.
func filling[T any](f source.Filler[T], room int) read[T] {
	vs, times := make([]T, room), make([]model.Timestamp, room)
	return func(ctx context.Context, _ int, emit func(*T, model.Timestamp)) (source.Status, error) {
		for i := range times {
			times[i] = model.MaxTimestamp - 1 // shows a timestamp that Fill does not set
		}
		n, status, err := f.Fill(ctx, vs, times)
		if n < 0 || n > room {
			return status, fmt.Errorf("Fill says that it has set %d elements", n)
		}
		for i := range n {
			emit(&vs[i], times[i])
		}
		return status, err
	}
}
