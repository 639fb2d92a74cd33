package state

import (
	"encoding/binary"
	"iter"
	"reflect"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Bag holds values in insertion order.
//
// State: every value, until the cell is cleared. With an expiry, each value expires individually. When windows
// merge, the values of the earlier window come first.
type Bag[T any] struct{ handle }

// NewBag declares a Bag.
func NewBag[T any](name string, opts ...Option) Bag[T] {
	d := declareCell(name, binding.KindBag, opts)
	d.Slots = &bagCell[T]{d, registerCodec(d, "value", reflect.TypeFor[T](), coder.ForType)}
	return Bag[T]{binding.HandleOf(d)}
}

// Add adds a value.
func (b Bag[T]) Add(s Scope, v T) {
	d := binding.DeclarationOfHandle(b.handle)
	if f, slot := binding.StateForUpdate[bag[T]](d, s); f != nil {
		slot.add(d, v, d.ExpiryForWrite(f))
	}
}

// All iterates over the values in insertion order. It omits values added during the iteration.
func (b Bag[T]) All(s Scope) iter.Seq[T] {
	return func(yield func(T) bool) {
		d := binding.DeclarationOfHandle(b.handle)
		if f, slot := binding.StateForRead[bag[T]](d, s); slot != nil {
			d.ChangeLogForRead(f).Reset()
			slot.forEachUnexpired(d.TTLTime(f), yield)
		}
	}
}

// Len returns the number of values.
func (b Bag[T]) Len(s Scope) int {
	d := binding.DeclarationOfHandle(b.handle)
	if f, slot := binding.StateForRead[bag[T]](d, s); slot != nil {
		return slot.countUnexpired(d.TTLTime(f))
	}
	return 0
}

// Clear empties the cell.
func (b Bag[T]) Clear(s Scope) { binding.DeclarationOfHandle(b.handle).Clear(s) }

// A bag holds values in order. It never overwrites values that an iterator may see.
type bag[T any] struct {
	values  []T
	expires []model.Timestamp // by index in values; nil without an expiry
	index   *expiryIndex      // of the first expires; nil until a count needs it
}

// Empty implements [binding.CellState].
func (b *bag[T]) Empty() bool { return len(b.values) == 0 }

// EachExpiry implements [binding.ExpiringCellState].
func (b *bag[T]) EachExpiry(visit func(*model.Timestamp)) {
	b.index = nil
	for i := range b.expires {
		visit(&b.expires[i])
	}
}

func (b *bag[T]) add(d *cellDeclaration, v T, expires model.Timestamp) {
	b.values = append(b.values, v)
	if d.TTL > 0 {
		b.expires = append(b.expires, expires)
	}
}

func (b *bag[T]) forEachUnexpired(now model.Timestamp, yield func(T) bool) bool {
	values, expires := b.values, b.expires
	for i, v := range values {
		if expires != nil && expires[i] <= now {
			continue
		}
		if !yield(v) {
			return false
		}
	}
	return true
}

func (b *bag[T]) countUnexpired(now model.Timestamp) int {
	n := len(b.values)
	if len(b.expires) >= minIndexedExpiries {
		b.index = b.index.extendTo(b.expires)
		return n - b.index.countExpired(now)
	}
	for _, t := range b.expires {
		if t <= now {
			n--
		}
	}
	return n
}

// removeExpired removes the values that have expired at now, and returns the next expiry time.
func (b *bag[T]) removeExpired(now model.Timestamp) (next model.Timestamp) {
	next = neverExpires
	if b.expires == nil {
		return next
	}
	b.index = nil
	kept := 0
	for i, t := range b.expires {
		if t <= now {
			continue
		}
		b.values[kept], b.expires[kept] = b.values[i], t
		next = min(next, t)
		kept++
	}
	clear(b.values[kept:])
	b.values, b.expires = b.values[:kept], b.expires[:kept]
	return next
}

func (b *bag[T]) merge(from *bag[T]) {
	b.values = append(b.values, from.values...)
	b.expires = append(b.expires, from.expires...)
}

// appendEncoded appends the encoding of b to dst. If p is not nil, it encodes only the requested chunk (an
// incrementally saved range of values).
func (b *bag[T]) appendEncoded(d *cellDeclaration, c codec, dst []byte, p *binding.ChunkRequest) (_ []byte, err error) {
	from, to := 0, len(b.values)
	if p != nil {
		if p.ReportSizeIfRequested(to, int64(to)) {
			return dst, nil
		}
		from, to = p.NextIndexRange(to)
		p.Count = to - from
	}
	dst = binary.AppendUvarint(dst, uint64(to-from))
	for i := from; i < to; i++ {
		if b.expires != nil {
			dst = appendExpiry(dst, d, b.expires[i])
		}
		if dst, err = c.append(dst, &b.values[i]); err != nil {
			return dst, err
		}
	}
	return dst, nil
}

// decode reads the encoding that appendEncoded wrote, and adds its values to b.
func (b *bag[T]) decode(d *cellDeclaration, c codec, src []byte) (rest []byte, err error) {
	n, src, err := decodeLen(src)
	for ; n > 0 && err == nil; n-- {
		var t model.Timestamp
		var v T
		if t, src, err = decodeExpiry(src, d); err != nil {
			break
		}
		if src, err = c.decode(src, &v); err == nil {
			b.add(d, v, t)
		}
	}
	return src, err
}

type bagCell[T any] struct {
	decl  *cellDeclaration
	codec codec
}

func (c *bagCell[T]) NewCellState() binding.CellState     { return &bag[T]{} }
func (c *bagCell[T]) RecycleState(binding.CellState) bool { return false }

func (c *bagCell[T]) AppendEncodedState(dst []byte, s binding.CellState, p *binding.ChunkRequest) ([]byte, error) {
	return s.(*bag[T]).appendEncoded(c.decl, c.codec, dst, p)
}

func (c *bagCell[T]) DecodeState(src []byte, s binding.CellState, _ bool) ([]byte, error) {
	return s.(*bag[T]).decode(c.decl, c.codec, src)
}

func (c *bagCell[T]) MergeStates(into, from binding.CellState) { into.(*bag[T]).merge(from.(*bag[T])) }

func (c *bagCell[T]) RemoveExpiredState(s binding.CellState, now model.Timestamp) model.Timestamp {
	return s.(*bag[T]).removeExpired(now)
}

// Migrated implements [binding.CellStateType].
func (c *bagCell[T]) Migrated(h *binding.TypeHistory) binding.CellStateType {
	old := *c
	old.codec = c.codec.withMigration(h, "value")
	return &old
}
