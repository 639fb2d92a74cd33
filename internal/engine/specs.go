package engine

import (
	"context"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
)

// This file defines the interfaces between a task and the transforms of its stage.

// A FusedSpec is the Spec of a [model.Fused] node. It builds the code that processes the node's elements.
type FusedSpec interface {
	// Fuse returns the Emit that processes the node's input. outs[port] lists the Emits that consume each output
	// port.
	Fuse(op *Op, outs [][]any) any
}

// FuseFunc adapts a function to [FusedSpec]. Using it reduces code size, because for each type argument Go generates
// one function for a generic closure but three for a method of a generic type.
type FuseFunc func(op *Op, outs [][]any) any

// Fuse implements [FusedSpec].
func (f FuseFunc) Fuse(op *Op, outs [][]any) any { return f(op, outs) }

// An ExchangeSpec is the Spec of a [model.Exchange] node.
type ExchangeSpec interface {
	// Sender returns the upstream stage's Emit for an input port. It registers a flush with op, to run before each
	// watermark.
	Sender(op *Op, port int) any
	// Receiver returns the operator that takes the batches, in the downstream stage.
	Receiver(op *Op, outs [][]any) Receiver
	// Batch returns a nil batch of the type that the senders of node n make for a port.
	Batch(n *model.Node, port int) any
}

// An Exchange is an [ExchangeSpec] that holds its generic code in closures, to reduce code size. If it were a generic
// type with methods, Go would instantiate the methods and their callees twice for transforms whose type arguments are
// derived from other type parameters.
type Exchange struct {
	sender   func(op *Op, port int) any
	receiver func(op *Op, outs [][]any) Receiver
	batches  [2]any // batch type per port; the second is nil if all ports use the first

	liftedBatch    any             // batch type for a lifted combine's accumulators
	sideInputs     []*SideInput    // side inputs, starting at port 1
	layout         *binding.Layout // state layout of a DoFn
	tableInfo      *QueryableTableInfo
	hash           any  // the func(*K) uint64 that partitions the keys; nil if the exchange cannot be traced
	aggregates     bool // the exchange is a combine, a GroupByKey or a CoGroup
	isGroupByKey   bool // the exchange is a GroupByKey
	needsWholeKeys bool // see JoinKind.NeedsWholeKeys

	// accumulateRow sets *acc, which has the type of accumulator, to the accumulator of the single row *row. It is nil
	// unless the exchange is a combine that subtracts retracted rows.
	accumulateRow func(acc, row any)
	accumulator   any

	// Late is the rule by which the exchange drops late elements. It is used only in diagnostics.
	Late LateRule
}

// Sender implements [ExchangeSpec].
func (x *Exchange) Sender(op *Op, port int) any {
	if x.sideInputs != nil && port > 0 {
		return x.sideInputs[port-1].newSender(op, port)
	}
	return x.sender(op, port)
}

// Receiver implements [ExchangeSpec].
func (x *Exchange) Receiver(op *Op, outs [][]any) Receiver { return x.receiver(op, outs) }

// Batch implements [ExchangeSpec].
func (x *Exchange) Batch(n *model.Node, port int) any {
	switch {
	case x.liftedBatch != nil && usesCombinerLifting(n):
		return x.liftedBatch
	case x.sideInputs != nil && port > 0:
		return sideInputBatchType{x.sideInputs[port-1].sentType()}
	case x.batches[1] != nil && port > 0:
		return x.batches[1]
	}
	return x.batches[0]
}

func (x *Exchange) exchange() *Exchange { return x }

// exchangeOf returns n's spec if the spec is an Exchange, or the Exchange embedded in the spec. Otherwise it returns an
// empty Exchange.
func exchangeOf(n *model.Node) *Exchange {
	if s, ok := n.Spec.(interface{ exchange() *Exchange }); ok {
		return s.exchange()
	}
	return &Exchange{}
}

// A SourceSpec is the Spec of a [model.Source] node.
type SourceSpec interface {
	Bounded() bool
	Lockstep() bool
	// Reads returns the underlying source, for checking optional interfaces.
	Reads() any
	Splits(ctx context.Context, hint int) ([]Split, error)
	// Head returns the SplitOpener that opens the splits of one task.
	Head(op *Op, outs [][]any) SplitOpener
}

// A Receiver is the first operator of a stage whose input comes from an exchange.
//
// Its durable data must live in the state store or, for a [restorableReceiver], be rebuilt from it; anything else is
// lost on restart. It must call [backend.Table.MarkDirty] before modifying a key's state.
type Receiver interface {
	// Receive processes a batch that a sender of the same spec made for port. The
	// batch may be reused afterwards.
	Receive(port int, batch any)
	// Advance raises the watermark of a port. If all ports share one, that is port 0.
	Advance(port int, watermark model.Timestamp)
	// AdvanceProcessingTime raises the processing time to now.
	AdvanceProcessingTime(now model.Timestamp)
	// NextProcessingTime returns the receiver's next processing-time wakeup, or MaxTimestamp if there is none.
	NextProcessingTime() model.Timestamp
	// NextWatermark returns the lowest watermark at which the receiver has work due, assuming no further input, or
	// MaxTimestamp if there is none before the end of time.
	NextWatermark() model.Timestamp
	// Hold returns a lower bound on the timestamps of future output for the input received so far, or MaxTimestamp
	// if there is none.
	Hold() model.Timestamp
}
