package transforms

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

// Preceding defines the frame that [CombineOver] aggregates for each element: the elements of the same key within a
// preceding Time, or since the start of its Window. Set exactly one of the two.
type Preceding struct {
	// Time is the length of the frame. An element exactly Time older is included.
	Time time.Duration
	// Window resets the frame at each window boundary, as with [windowing.Days] or [windowing.Fixed].
	//
	// [windowing.Days]: https://pkg.go.dev/github.com/millrace/millrace/windowing#Days
	Window model.SlicingWindowFn
	// Lateness is how late an element may be and still correct the results of later elements.
	Lateness time.Duration
}

// validate returns an error if p is invalid.
func (p Preceding) validate() error {
	var err error
	switch {
	case p.Window == nil && p.Time == 0:
		err = errors.New("transforms.Preceding has no frame; set its Time, or its Window for totals that reset, such as daily")
	case p.Window == nil:
		err = checkDuration("Preceding.Time", p.Time)
	case p.Time != 0:
		err = errors.New("both Time and Window of transforms.Preceding are set; set one of them")
	default:
		if err = p.Window.Validate(); err == nil && len(p.Window.AssignWindows(nil, 0)) != 1 {
			err = fmt.Errorf("the windows %v overlap, so the start of an element's frame is ambiguous; use non-overlapping windows in Preceding.Window, such as windowing.Days, or set Preceding.Time", p.Window)
		}
	}
	if p.Lateness < 0 {
		err = errors.Join(err, fmt.Errorf("Preceding.Lateness is %v; it must not be negative", p.Lateness))
	}
	return err
}
