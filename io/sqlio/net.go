package sqlio

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"unsafe"
	"weak"

	"github.com/millrace/millrace/io/internal/commitbuffer"
)

// A netting holds what a sink needs to omit the superseded updates of [UpsertChanges], and to describe rejected rows.
type netting[T any] struct {
	upserter *upserter
	// rows returns pointers to the table rows of a change, or nil for a row that it lacks. The function is nil if the
	// elements are not changes, which are never netted.
	rows func(change *T) (old, now any)
	// remainder returns the change that replaces a rejected one, or the zero value and false. It is set together with rows.
	remainder func(change *T) (T, bool)
	// merge returns the net effect of two consecutive changes of a row. It is set together with rows.
	merge func(first, next *T) T
	// row returns a pointer to the table row of an element that is not a change.
	row func(element *T) any
}

// nettings has the netting of each live Apply that this package has built. Apply is a public function type, so its values
// cannot have fields. It cannot become an interface, because programs pass function literals to Write and call the result
// of Upsert. Nor can a sink ask an Apply with a special call, which would also reach the functions of users.
var nettings sync.Map // address of the closure -> *attachedNetting[T]

type attachedNetting[T any] struct {
	netting netting[T]
	// closure becomes nil before another function can reuse its address.
	closure weak.Pointer[byte]
}

// closureOf returns the closure to which a function value points.
func closureOf[T any](apply Apply[T]) *byte { return *(**byte)(unsafe.Pointer(&apply)) }

// attachTo makes n the netting of apply, which must be a new closure, and returns apply.
func (n netting[T]) attachTo(apply Apply[T]) Apply[T] {
	closure := closureOf(apply)
	address := uintptr(unsafe.Pointer(closure))
	entry := &attachedNetting[T]{n, weak.Make(closure)}
	nettings.Store(address, entry)
	runtime.AddCleanup(closure, func(address uintptr) { nettings.CompareAndDelete(address, entry) }, address)
	return apply
}

// nettingOf returns the zero value for a user's function. That function must receive every change, even if it only calls
// the result of UpsertChanges.
func nettingOf[T any](apply Apply[T]) netting[T] {
	closure := closureOf(apply)
	found, _ := nettings.Load(uintptr(unsafe.Pointer(closure)))
	if entry, ok := found.(*attachedNetting[T]); ok && entry.closure.Value() == closure {
		return entry.netting
	}
	return netting[T]{}
}

// netChunks returns the chunks without the updates that the next change of the same key overwrites, or nil if there are
// none. Each chunk keeps its effect, and therefore its commit token. Writing the original chunks reports any error.
func (d *database[T]) netChunks(ctx context.Context, parts []batchChunk, maxRows int) (net []batchChunk) {
	n := nettingOf(d.apply)
	if n.rows == nil || len(parts) == 0 {
		return nil
	}
	plan, err := n.upserter.loadPlan(ctx, d.db)
	if err != nil {
		return nil
	}
	if d.fold != nil {
		// A deletion may cascade to the rows that refer to it, so those must have their new references by then.
		order := deletionsFirst
		if plan.isSelfReferencing {
			order = deletionsLast
		}
		return d.foldChunks(ctx, parts, maxRows, order)
	}

	omitted := false
	err = commitbuffer.CallWithRecover("the function that writes rows", func() error {
		b := &upsertBatch{upsertPlan: plan}
		for _, p := range parts {
			var kept [][]byte
			var ids []rowID
			overwritten := map[string]bool{} // the key's next change is an update in place
			for i, encoded := range slices.Backward(p.rows) {
				var change T
				if err := d.codec.Decode(encoded, &change); err != nil {
					return err
				}
				old, now := n.rows(&change)
				from, to := b.keyOrEmpty(old), b.keyOrEmpty(now)
				inPlace := from == to && to != ""
				if inPlace && overwritten[to] {
					omitted = true
					continue
				}
				overwritten[from], overwritten[to] = inPlace, inPlace
				kept = append(kept, encoded)
				ids = append(ids, p.idOf(i))
			}
			slices.Reverse(kept)
			slices.Reverse(ids)
			p.rows = kept
			p.ids = ids
			net = append(net, p)
		}
		return nil
	})
	if err != nil || !omitted {
		return nil
	}
	return net
}

func (b *upsertBatch) keyOrEmpty(row any) (key string) {
	if row != nil {
		key, _ = b.keyOf(row) // a change with an invalid key is kept, and fails later
	}
	return key
}
