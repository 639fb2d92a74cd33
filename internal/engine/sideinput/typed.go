package sideinput

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file contains the generic code of side inputs, which is instantiated for each element and view type. The rest
// is in Operator and Replica.

// A SideSpec describes a transform with side inputs. Port 0 is the main input, whose elements stay in their task.
// The other ports are the inputs of View, whose elements are broadcast to every task.
type SideSpec[T, S any] struct {
	View SideView[S]
	// Process returns the function that processes a main input element with its view of the side inputs.
	Process func(op *engine.Op, outs [][]any) func(m *model.Meta, v *T, side *S)
}

// A SideView is a transform's view of one or more side inputs.
type SideView[S any] struct {
	Inputs []*SideInput // in the order of their ports
	// Read builds the view from a task's local copies of the side inputs. Both arguments have one entry per side input:
	// its local copy, and the window to read.
	Read func(tables []*Replica, windows []model.Window) (S, error)
}

// NewSideView returns the view of one side input, whose elements are either values of type E or whole panes of such
// values. The first argument is the type that is compared to find a retracted element, which is either the whole
// element or a part of it. The second argument creates the empty contents of a window, and toView builds the view from
// those contents.
func NewSideView[E any, C SideContents, S any](equal reflect.Type, empty func(EqualFunc) C, toView func(C) (S, error)) SideView[S] {
	in := &SideInput{Equal: equal, element: reflect.TypeFor[E]()}
	in.newContents = func(equalFunc EqualFunc) SideContents { return empty(equalFunc) }
	in.newSender = func(op *engine.Op, port int) any {
		if in.Whole {
			return newBroadcastSender[[]E](op, port, 1)
		}
		return newBroadcastSender[E](op, port, sideElementsPerAlloc)
	}
	in.forEachInPane = func(pane any, add func(v any)) {
		elements := *pane.(*[]E)
		for i := range elements {
			add(&elements[i])
		}
	}
	in.saved = savedSideTypeOf[E]()
	return SideView[S]{[]*SideInput{in}, func(tables []*Replica, windows []model.Window) (S, error) {
		s, err := toView(tables[0].contents(windows[0]).(C))
		if t := tables[0]; t.watcher != nil && err == nil {
			t.watchValue(s)
		}
		return s, in.annotateError(windows[0], err)
	}}
}

// CombineViews returns a view that reads both a and b, and combines their values by calling the given function.
func CombineViews[A, B, S any](a SideView[A], b SideView[B], pair func(A, B) S) SideView[S] {
	n := len(a.Inputs)
	return SideView[S]{append(a.Inputs[:n:n], b.Inputs...), func(tables []*Replica, windows []model.Window) (s S, err error) {
		left, err := a.Read(tables[:n], windows[:n])
		if err != nil {
			return s, err
		}
		right, err := b.Read(tables[n:], windows[n:])
		if err != nil {
			return s, err
		}
		return pair(left, right), nil
	}}
}

// sideElementsPerAlloc is the number of side input elements allocated at a time.
const sideElementsPerAlloc = 32

// newBroadcastSender returns the Emit for the upstream side of a side input. Records point to copies
// of the elements. All tasks share these copies, and none changes them.
func newBroadcastSender[P any](op *engine.Op, port, chunk int) any {
	b := newSideInputBroadcaster(op, port)
	var copies []P
	return engine.Emit[P](func(m *model.Meta, v *P) {
		if len(copies) == cap(copies) {
			copies = make([]P, 0, chunk)
		}
		copies = append(copies, *v)
		b.broadcastElement(m, &copies[len(copies)-1])
	})
}

// NewSideInputExchange returns the exchange that s describes.
//
//go:noinline
func NewSideInputExchange[T, S any](s *SideSpec[T, S]) *engine.Exchange {
	return &engine.Exchange{
		NewSender:   func(op *engine.Op, port int) any { return engine.NewForwardSender[T](op, port) },
		NewReceiver: func(op *engine.Op, outs [][]any) engine.Receiver { return newSideInputReceiver(s, op, outs) },
		Batches:     [2]any{(*engine.ForwardedRecords[T])(nil)},
		SideInputs:  Ports(s.View.Inputs),
	}
}

func newSideInputReceiver[T, S any](s *SideSpec[T, S], op *engine.Op, outs [][]any) engine.Receiver {
	op.UsePortWatermarks()
	g := newSideInputOp(op, s.View.Inputs, bufferedElementsOpsFor[T]())
	op.Owner = g
	process := s.Process(op, outs)
	var side S
	var viewErr error
	g.loadView = func(windows []model.Window) { side, viewErr = s.View.Read(g.replicas, windows) }
	processElement := func(m *model.Meta, v *T) {
		switch {
		case op.SideInputLookupFailed():
		case viewErr != nil:
			op.Fail(m, *v, viewErr)
		default:
			process(m, v, &side)
		}
	}
	// An element from a checkpoint or a topic does not pass the sender's filter again.
	processElement = op.WithPoisonFilter(engine.Emit[T](processElement)).(engine.Emit[T])
	g.processBuffered = func(waiting any, from, to int) {
		elements := waiting.(*waitingCell[T]).Elements[from:to]
		for i := range elements {
			processElement(&elements[i].Meta, &elements[i].Value)
		}
	}
	var drop engine.Emit[model.LateElement[T]] // nil if the pipeline does not consume dropped elements
	if last := len(outs) - 1; last > 0 && op.Node.Outputs[last].Late {
		drop = engine.Tee[model.LateElement[T]](outs[last])
	}
	processWindows := engine.ExplodeWindows(op, op.Node.Inputs[0].Windowing, func(m *model.Meta, v *T) {
		switch g.admitElement(m) {
		case DispositionProcess:
			processElement(m, v)
		case DispositionBuffer:
			c := g.bufferFor(m).(*waitingCell[T])
			c.Elements = append(c.Elements, waitingElement[T]{*m, *v})
		case DispositionDrop:
			if drop != nil {
				drop(g.droppedMeta(m), &model.LateElement[T]{
					Value: *v, Timestamp: m.Timestamp, Window: m.Window, Watermark: g.watermark, Reason: model.WindowExpired,
				})
			}
		}
	})
	g.processMainBatch = func(batch any) { engine.ForEachForwarded(op, batch, processWindows) }
	return g
}

// A waitingCell holds the elements of a blockedWindow that have the same origin key group. It is also their stored form.
type waitingCell[T any] struct {
	Elements []waitingElement[T]
	Earliest model.Timestamp
}

type waitingElement[T any] struct {
	Meta  model.Meta
	Value T
}

// A bufferedElementsOps holds type-erased operations on waitingCells, which are passed as pointers.
type bufferedElementsOps struct {
	codec    func() (backend.ValueCodec, error)
	empty    func() any
	earliest func(c any) *model.Timestamp
	len      func(c any) int
}

func bufferedElementsOpsFor[T any]() bufferedElementsOps {
	return bufferedElementsOps{
		codec:    backend.PlainCodec(reflect.TypeFor[waitingCell[T]]()),
		empty:    func() any { return &waitingCell[T]{Earliest: model.MaxTimestamp} },
		earliest: func(c any) *model.Timestamp { return &c.(*waitingCell[T]).Earliest },
		len:      func(c any) int { return len(c.(*waitingCell[T]).Elements) },
	}
}

// savedSide is the stored form of a sideWindowState: its elements and their pane indexes. Adding them in order
// reproduces the contents.
type savedSide[E any] struct {
	Rows         []savedRow[E]
	Paned, Early bool
}

type savedRow[E any] struct {
	Pane  int64
	Value E
}

// A savedSideType converts between sideWindowState and savedSide. Both are given as pointers.
type savedSideType struct {
	typ  reflect.Type
	save func(c *sideWindowState, from, to int) any
	load func(saved any, c *sideWindowState)
}

func savedSideTypeOf[E any]() savedSideType {
	return savedSideType{
		typ: reflect.TypeFor[savedSide[E]](),
		save: func(c *sideWindowState, from, to int) any {
			s := &savedSide[E]{Paned: c.hasPane, Early: c.early}
			c.contents.each(from, to, func(v any, pane int64) { s.Rows = append(s.Rows, savedRow[E]{pane, *v.(*E)}) })
			return s
		},
		load: func(saved any, c *sideWindowState) {
			s := saved.(*savedSide[E])
			c.hasPane, c.early = c.hasPane || s.Paned, c.early || s.Early // combine the flags of all chunks, because a chunk may have been saved before a flag was set
			for i := range s.Rows {
				c.contents.add(&s.Rows[i].Value, s.Rows[i].Pane)
			}
		},
	}
}
