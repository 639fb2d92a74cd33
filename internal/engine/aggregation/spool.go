package aggregation

import (
	"iter"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file lets a GroupByKey fire a group that does not fit in memory. The state backend stores a long list in chunks, and
// merges them when the window fires. A spool takes the values from each merge, so the list is never complete in memory.

// A Spool holds the values of one group outside the state. Its methods fail like user code, by panicking.
type Spool[V any] interface {
	Add(v V)
	// All may be iterated several times, between the last Add and Close.
	All() iter.Seq[V]
	Close()
}

// A Spooling moves each group whose values have a total size above MaxBytes to a new spool.
type Spooling[V any] struct {
	MaxBytes int64
	Size     func(V) int64
	NewSpool func() Spool[V]
}

// InstallSpooling applies s to n, which is a GroupByKey whose consumers do not retain its iterators. It affects only aligned
// windows that have been spilled and fire once.
func InstallSpooling[K comparable, V any](n *model.Node, s Spooling[V]) {
	x := engine.ExchangeOf(n)
	newReceiver := x.NewReceiver
	x.NewReceiver = func(op *engine.Op, outs [][]any) engine.Receiver {
		r := newReceiver(op, outs)
		g, isAligned := r.(*alignedWindowOp)
		if !isAligned || engine.WindowingOf(op.Node).Strategy.Lateness > 0 { // a late pane needs the whole list again
			return r
		}

		lists := &spooledLists[V]{Slab: g.acc.accs.Like().(*backend.Slab[[]V]), spooling: s}
		g.spilledScratch = backend.OpenTable(nil, backend.Declaration{}, g.acc.keys.Like(), lists)

		next := engine.Tee[model.KV[K, iter.Seq[V]]](outs[0])
		fireList := g.acc.out.fire
		g.acc.out.fire = func(m *model.Meta, keys backend.Keys, k backend.Entry, accs backend.AccumulatorSlab, a backend.Entry) {
			switch {
			case accs != lists:
				fireList(m, keys, k, accs, a)
			case lists.spools[a] == nil:
				fireList(m, keys, k, lists.Slab, a)
			default:
				key := *keys.(*backend.Index[K]).At(k)
				next(m, &model.KV[K, iter.Seq[V]]{Key: key, Value: lists.spools[a].All()})
			}
		}
		return g
	}
}

// spooledLists is the slab into which a [backend.WindowMerger] merges groups. It receives them one after another.
type spooledLists[V any] struct {
	*backend.Slab[[]V]
	spooling Spooling[V]
	// spools has an element for each entry, which is nil if the values are in the slab.
	spools []Spool[V]
	// The first measuredLen values of the latest group have the size measuredBytes.
	measuredLen   int
	measuredBytes int64
}

// New implements [backend.Values].
func (l *spooledLists[V]) New(i backend.Entry) {
	l.Slab.New(i)
	if int(i) == len(l.spools) {
		l.spools = append(l.spools, nil)
	}
	l.measuredLen = 0
	l.measuredBytes = 0
}

// Merge implements [backend.AccumulatorSlab].
func (l *spooledLists[V]) Merge(into backend.Entry, other backend.AccumulatorSlab, from backend.Entry) {
	l.Slab.Merge(into, other, from)
	list := l.At(into)
	if l.spools[into] == nil {
		if l.measure(*list) <= l.spooling.MaxBytes {
			return
		}
		l.spools[into] = l.spooling.NewSpool()
	}

	for _, v := range *list {
		l.spools[into].Add(v)
	}
	*list = nil
}

// measure returns the size of the latest group.
func (l *spooledLists[V]) measure(list []V) int64 {
	for _, v := range list[l.measuredLen:] {
		l.measuredBytes += l.spooling.Size(v)
	}
	l.measuredLen = len(list)
	return l.measuredBytes
}

// Clear implements [backend.Values].
func (l *spooledLists[V]) Clear(keep bool) {
	for _, spool := range l.spools {
		if spool != nil {
			spool.Close()
		}
	}
	clear(l.spools)
	l.spools = l.spools[:0]
	l.Slab.Clear(keep)
}
