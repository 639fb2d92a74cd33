package binding

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

// A Kind is the kind of a state cell or timer, such as a map or an event-time timer.
type Kind uint8

// The kinds of cells.
const (
	KindValue Kind = iota + 1
	KindBag
	KindMap
	KindSet
	KindMultimap
	KindOrderedList
	KindCombining
	KindEventTimer
	KindProcessingTimer
	KindEventTimerFamily
	KindProcessingTimerFamily
)

var kindNames = [...]string{
	"unknown cell", "value", "bag", "map", "set", "multimap", "ordered list", "combining",
	"event timer", "processing timer", "event timer family", "processing timer family",
}

func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// isTimer reports whether k is a kind of timer.
func (k Kind) isTimer() bool { return k >= KindEventTimer }

// isMergeable reports whether cells of kind k can be merged when their windows merge.
func (k Kind) isMergeable() bool {
	switch k {
	case KindBag, KindSet, KindMultimap, KindOrderedList, KindCombining:
		return true
	}
	return false
}

// A Clock is a time domain: event time or processing time. Each timer and TTL uses one.
type Clock uint8

// The two clocks. The event time of a DoFn call is the timestamp of its element or the firing time of its timer, or the
// watermark if that is later.
const (
	EventTime Clock = iota
	ProcessingTime
)

func (c Clock) String() string {
	if c == ProcessingTime {
		return "processing time"
	}
	return "event time"
}

// A Declaration describes a state cell or timer: its name, options and source location. Copies of a cell share one
// Declaration, which is immutable once it is in a Layout. A timer's Spec has only a name, kind and clock.
type Declaration struct {
	Spec
	site   model.Site
	errs   []error // construction errors
	layout *Layout // nil until the cell is bound
	index  int     // index in layout.Specs or layout.Timers
}

// Declare declares a state cell at the calling user code's location. [Bind] reports any construction errors.
func Declare(name string, k Kind) *Declaration {
	d := &Declaration{Spec: Spec{Name: name, Kind: k}, site: model.UserSite()}
	if name == "" {
		d.AddError(errors.New("the name is empty; provide one, because state is saved by name"))
	}
	return d
}

// AddError records a construction error for the declaration.
func (d *Declaration) AddError(err error) { d.errs = append(d.errs, err) }

// ExpireAfter makes the contents of the cell expire ttl after they were written, by clock c.
func (d *Declaration) ExpireAfter(c Clock, ttl time.Duration) {
	switch {
	case ttl < time.Microsecond:
		d.AddError(fmt.Errorf("it expires after %v; the duration must be at least 1µs, the resolution of a timestamp", ttl))
	case d.TTL > 0:
		d.AddError(errors.New("it has two expiry options; remove one"))
	}
	d.TTL, d.Clock = ttl, c
}

func (d *Declaration) String() string { return fmt.Sprintf("%v %q", d.Kind, d.Name) }

// describe formats d and its source location for error messages.
func (d *Declaration) describe() string { return fmt.Sprintf("%v (declared at %v)", d, d.site) }

// A Handle points to a state cell's declaration. Cell types embed it, which makes them a [Cell] while exposing only
// the Name method to users.
type Handle struct{ d *Declaration }

// HandleOf returns a handle to d.
func HandleOf(d *Declaration) Handle { return Handle{d} }

// DeclarationOfHandle returns h's declaration, or nil if the cell was not created by a constructor.
func DeclarationOfHandle(h Handle) *Declaration { return h.d }

func (h Handle) declaration() *Declaration { return h.d }

// Name returns the cell's declared name. State is saved under this name, and timer firings report it.
func (h Handle) Name() string {
	if h.d == nil {
		return ""
	}
	return h.d.Name
}

// A Cell is a type that embeds a [Handle].
type Cell interface{ declaration() *Declaration }

// DeclarationOf returns the declaration of a cell.
func DeclarationOf(c Cell) *Declaration { return c.declaration() }

// declarations returns each cell's declaration, with nil for a cell not created by a constructor.
func declarations[C Cell](cells []C) []*Declaration {
	decls := make([]*Declaration, len(cells))
	for i, c := range cells {
		if any(c) != nil {
			decls[i] = c.declaration()
		}
	}
	return decls
}
