package engine

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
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
	NewSender   func(op *Op, port int) any
	NewReceiver func(op *Op, outs [][]any) Receiver
	Batches     [2]any // batch type per port; the second is nil if all ports use the first

	LiftedBatch    any             // batch type for a lifted combine's accumulators
	SideInputs     []SidePort      // side inputs, starting at port 1
	Layout         *binding.Layout // state layout of a DoFn
	TableInfo      *QueryableTableInfo
	Hash           any  // the func(*K) uint64 that partitions the keys; nil if the exchange cannot be traced
	Aggregates     bool // the exchange is a combine, a GroupByKey or a CoGroup
	IsGroupByKey   bool // the exchange is a GroupByKey
	NeedsWholeKeys bool // see JoinKind.NeedsWholeKeys

	// AccumulateRow sets *acc, which has the type of Accumulator, to the accumulator of the single row *row. It is nil
	// unless the exchange is a combine that subtracts retracted rows.
	AccumulateRow func(acc, row any)
	Accumulator   any

	// Late is the rule by which the exchange drops late elements. It is used only in diagnostics.
	Late LateRule
}

// A SidePort is an input port whose elements are broadcast, in batches with their own encoding. [ExchangeSpec.Batch]
// returns it in place of a nil batch.
type SidePort struct {
	NewSender func(op *Op, port int) any
	NewCoder  func() (BatchCoder, error)
}

// Sender implements [ExchangeSpec].
func (x *Exchange) Sender(op *Op, port int) any {
	if x.SideInputs != nil && port > 0 {
		return x.SideInputs[port-1].NewSender(op, port)
	}
	return x.NewSender(op, port)
}

// Receiver implements [ExchangeSpec].
func (x *Exchange) Receiver(op *Op, outs [][]any) Receiver { return x.NewReceiver(op, outs) }

// Batch implements [ExchangeSpec].
func (x *Exchange) Batch(n *model.Node, port int) any {
	switch {
	case x.LiftedBatch != nil && IsLifted(n):
		return x.LiftedBatch
	case x.SideInputs != nil && port > 0:
		return x.SideInputs[port-1]
	case x.Batches[1] != nil && port > 0:
		return x.Batches[1]
	}
	return x.Batches[0]
}

func (x *Exchange) exchange() *Exchange { return x }

// ExchangeOf returns n's spec if the spec is an Exchange, or the Exchange embedded in the spec. Otherwise it returns an
// empty Exchange.
func ExchangeOf(n *model.Node) *Exchange {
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

// IsSideInputLookupOnly reports whether n is an exchange that reads side inputs, and does nothing else. Its elements keep their order.
func IsSideInputLookupOnly(n *model.Node) bool {
	return HasSideInputs(n) && ExchangeOf(n).Layout == nil
}

// HasSideInputs reports whether all inputs of n but the first are side inputs.
func HasSideInputs(n *model.Node) bool { return ExchangeOf(n).SideInputs != nil }

// CanSpreadKeys reports whether n is a join whose hot keys can be divided among tasks.
func CanSpreadKeys(n *model.Node) bool { return n.Traits.Pairs && !ExchangeOf(n).NeedsWholeKeys }

// A QueryableTableInfo is the type-erased description of a queryable table. Keys are passed as pointers.
type QueryableTableInfo struct {
	Table        string
	Keys, Values *coder.Untyped
	Compare      func(a, b any) int
	Rank         backend.SortKeyEncoder // byte encoding that sorts like Compare
	// If Expires is set, readers do not see a row once the watermark is ExpiresAfter past the end of its window.
	Expires      bool
	ExpiresAfter time.Duration
}

// QueryableTableInfoOf returns the table that n publishes, or nil.
func QueryableTableInfoOf(n *model.Node) *QueryableTableInfo {
	return ExchangeOf(n).TableInfo
}
