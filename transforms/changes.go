package transforms

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Change is a changelog record: an insert, update or delete of a result.
type Change[T any] struct {
	Kind ChangeKind
	// Old is the previous result, unset for an Insert. New is the current result, unset for a Delete.
	Old, New T
}

// A ChangeKind is the operation of a [Change].
type ChangeKind uint8

const (
	// Insert adds a result.
	Insert ChangeKind = iota + 1
	// Update replaces a result.
	Update
	// Delete removes a result.
	Delete
)

func (k ChangeKind) String() string { return tablerows.ChangeKind(k).String() }

// MarshalText implements [encoding.TextMarshaler]. The text is that of String.
func (k ChangeKind) MarshalText() ([]byte, error) {
	if k < Insert || k > Delete {
		return nil, fmt.Errorf("invalid change kind %v; use transforms.Insert, Update or Delete", k)
	}
	return []byte(k.String()), nil
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (k *ChangeKind) UnmarshalText(text []byte) error {
	for known := Insert; known <= Delete; known++ {
		if string(text) == known.String() {
			*k = known
			return nil
		}
	}
	return fmt.Errorf("invalid change kind %.40q; want insert, update or delete", text)
}

// Changes converts a collection with retractions into a changelog, for a sink that can insert, update and delete:
// PCollection[T] -> PCollection[Change[T]].
//
//	changes := transforms.Changes(transforms.Count(words)) // in windows with Retracting panes
//
// The input must have Retracting panes, or one pane per window. A retraction and its replacement become one Update if
// they have the same window and, for a [model.KV], the same key; otherwise they become a Delete and an Insert. If the
// two are equal, no change is emitted. If an upstream [Filter] drops the retraction, the replacement becomes an Insert;
// if it drops the replacement, the retraction becomes a Delete. A pane may have several elements, as for a [Join].
// Elements that are in both the retracted pane and the new pane then produce no change, and the remaining old and new
// elements are paired in order.
//
// A change has the timestamp, window and pane of its new element. A Delete has the window and pane of the old
// element, and the time of the deletion. Downstream transforms treat changes as ordinary elements. In the changelog
// of a table, the timestamps of a row never decrease, except that a deleted row may be reinserted with an older
// timestamp.
//
// If a [Map] or [Join] has rekeyed the rows, several rows may share a key and window, and the changelog has changes for
// each of those rows. A consumer that applies changes by key would remove them all on a Delete. Each Delete is
// therefore followed by an Update that repeats the key's latest remaining row as both Old and New. After rekeying,
// changes are ordered per new key, but not across keys. For a changelog that never deletes a key while the key has a
// row, put [LatestRow] upstream.
//
// State: none, unless the elements are of a [model.KV] type and may have been rekeyed, in which case the current rows
// of each key are stored. To avoid this state, pass [KeepsKeys] to an upstream Map that maps keys one-to-one.
func Changes[T any](c model.PCollection[T], opts ...model.Option) model.PCollection[Change[T]] {
	if unique, _ := hasUniqueKeys(c); unique || c.Collection().Windowing.TakenBack == nil || tablerows.KeyAppenderFor(reflect.TypeFor[T]()) == nil {
		return changelog(c, opts)
	}
	p := c.Pipeline()
	helperOpts := p.Beside("Changes", " by key", opts)
	log := changelog(c, opts)
	if log.Collection() == nil {
		return log
	}
	return model.OutputOf[Change[T]](p, addRemainingRowsPerWindow(log, rowAdapterFor[Change[T]](), helperOpts), 0)
}

// addRemainingRowsPerWindow adds the stateful part of [Changes], and returns its last transform.
func addRemainingRowsPerWindow(log model.Input, edge rowAdapter, opts []model.Option) (last *model.Node) {
	encode, key := changedRowCoders(edge)
	inCompositeScope(log, "Mirrored", opts, func() {
		last = addRemainingRowEmitter(log, edge, encode, key, remainingRowConfig{perWindow: true})
	})
	return last
}

// changelog is the stateless part of [Changes]: it does not re-emit a key's remaining row after a Delete.
func changelog[T any](c model.PCollection[T], opts []model.Option) model.PCollection[Change[T]] {
	encode, err := coderForType(reflect.TypeFor[T](), "element")
	if w := windowingOf(c); w != nil && w.Several != nil {
		err = errors.Join(err, fmt.Errorf("input may have several panes per result (%v, set at %v) that do not retract earlier panes; set Panes to model.Retracting there", w.Several.Strategy, w.Several.Site))
	}
	return model.Add1[Change[T]](c.Pipeline(), model.Definition{
		Kind:  "Changes",
		Class: model.Fused,
		Spec: singleOutputFusedSpec[T, Change[T]](func(op *engine.Op, next engine.Emit[Change[T]]) engine.Emit[T] {
			return newChangeBuffer(op, encode, next)
		}),
		Inputs:  inputList(c),
		Err:     err,
		Settles: true,
		Traits:  model.Traits{KeepsAll: true, KeepsKeys: true, EmitsChanges: true},
		Options: opts,
	})
}

// A changeBuffer buffers the retractions and replacements of one atomic update, to pair them into changes.
type changeBuffer[T any] struct {
	op                        *engine.Op
	next                      engine.Emit[Change[T]]
	retractions, replacements []bufferedElement[T]
	out                       Change[T]
	meta                      model.Meta // of out
}

// maxReusedBufferCapacity is the largest buffer capacity, in elements, that is reused for the next update.
const maxReusedBufferCapacity = 4096

type bufferedElement[T any] struct {
	meta   model.Meta
	origin int
	value  T
}

func newChangeBuffer[T any](op *engine.Op, encode *coder.Untyped, next engine.Emit[Change[T]]) engine.Emit[T] {
	c := &changeBuffer[T]{op: op, next: next}
	pairs := changeMatcher{
		op: op, elementCoder: encode, keyCoder: scalarKeyCoder(encode.Type()), emit: c.emit,
		retractionAt:  func(i int) (any, *model.Meta) { return &c.retractions[i].value, &c.retractions[i].meta },
		replacementAt: func(i int) (any, *model.Meta) { return &c.replacements[i].value, &c.replacements[i].meta },
	}
	op.OnUpdateEnd(func() {
		if len(c.retractions)+len(c.replacements) == 0 {
			return
		}
		pairs.matchPairs(len(c.retractions), len(c.replacements))
		clear(c.retractions)
		clear(c.replacements)
		c.retractions, c.replacements = c.retractions[:0], c.replacements[:0]
		if cap(c.retractions)+cap(c.replacements) > maxReusedBufferCapacity {
			c.retractions, c.replacements = nil, nil
		}
	})
	return func(m *model.Meta, v *T) {
		switch {
		case m.Pane.Retraction:
			c.retractions = append(c.retractions, bufferedElement[T]{*m, op.OriginKeyGroup(), *v})
		case op.InUpdate():
			c.replacements = append(c.replacements, bufferedElement[T]{*m, op.OriginKeyGroup(), *v})
		default:
			c.out = Change[T]{Kind: Insert, New: *v}
			next(m, &c.out)
		}
	}
}

// emit emits the change from the retracted element c.retractions[old] to the new element c.replacements[now]. An index of -1 means that
// there is no such element, so the change is an Insert or a Delete.
func (c *changeBuffer[T]) emit(old, now int) {
	m := &c.meta
	var origin int
	if now < 0 {
		origin = c.retractions[old].origin
	} else {
		origin = c.replacements[now].origin
	}
	switch {
	case old < 0:
		c.out, *m = Change[T]{Kind: Insert, New: c.replacements[now].value}, c.replacements[now].meta
	case now < 0:
		c.out, *m = Change[T]{Kind: Delete, Old: c.retractions[old].value}, c.retractions[old].meta
		m.Pane.Retraction = false
		m.Timestamp = min(max(m.Timestamp, c.op.UpdateTime(), c.op.Watermark()), m.Window.MaxTimestamp())
	default:
		c.out, *m = Change[T]{Update, c.retractions[old].value, c.replacements[now].value}, c.replacements[now].meta
	}
	before := c.op.SetOriginKeyGroup(origin)
	if old >= 0 {
		c.op.SetReplacedMeta(&c.retractions[old].meta)
	}
	c.next(m, &c.out)
	c.op.SetReplacedMeta(nil)
	c.op.RestoreOriginKeyGroup(before)
}

// changeMatcher matches the retractions of an update with their replacements. To avoid generic instantiation, it
// accesses elements by index through two functions: retractionAt returns a pointer to a retracted element, and
// replacementAt returns a pointer to a new element.
type changeMatcher struct {
	op                          *engine.Op
	elementCoder, keyCoder      *coder.Untyped // keyCoder may be nil
	retractionAt, replacementAt func(i int) (any, *model.Meta)
	emit                        func(old, now int)
	a                           []byte
}

// A changedRowID is the key and window that identify the row replaced by an update.
type changedRowID struct {
	key    any // nil for unkeyed elements
	window model.Window
}

func changedRowIDOf(v any, m *model.Meta) changedRowID {
	r := changedRowID{window: m.Window}
	if kv, ok := v.(interface{ AnyKey() any }); ok {
		r.key = kv.AnyKey()
	}
	return r
}

// scalarKeyCoder returns a coder that compares the keys of elements of type t without allocating. It returns nil unless t
// is a [model.KV] with an integer or string key.
func scalarKeyCoder(t reflect.Type) *coder.Untyped {
	kv := reflect.TypeFor[model.KV[int, int]]()
	if t.PkgPath() != kv.PkgPath() || !strings.HasPrefix(t.Name(), "KV[") {
		return nil
	}
	key := reflect.Zero(t.Field(0).Type)
	if !key.CanInt() && !key.CanUint() && key.Kind() != reflect.String || reflect.PointerTo(key.Type()).NumMethod() > 0 {
		return nil
	}
	c, _ := coder.ForFirstField(t)
	return c
}

// matchOnePair is matchPairs for one retraction and one replacement.
func (p *changeMatcher) matchOnePair() {
	old, oldMeta := p.retractionAt(0)
	now, nowMeta := p.replacementAt(0)
	equal, err := p.elementCoder.Equal(old, now)
	if err != nil {
		p.fail(nowMeta, now, err)
	}
	sameRow := oldMeta.Window == nowMeta.Window
	switch {
	case !sameRow:
	case equal:
		return
	case p.keyCoder != nil:
		sameRow, _ = p.keyCoder.Equal(old, now)
	default:
		sameRow = changedRowIDOf(old, oldMeta) == changedRowIDOf(now, nowMeta)
	}
	if sameRow {
		p.emit(0, 0)
		return
	}
	p.emit(0, -1)
	p.emit(-1, 0)
}

func (p *changeMatcher) matchPairs(numOld, numNew int) {
	switch {
	case numOld == 1 && numNew == 1:
		p.matchOnePair()
		return
	case numOld == 0 || numNew == 0:
		for i := range numOld {
			p.emit(i, -1)
		}
		for i := range numNew {
			p.emit(-1, i)
		}
		return
	}
	unchanged, removed := p.findUnchanged(numOld, numNew)
	rows := map[changedRowID][]int{} // indexes of the removed elements
	for _, i := range removed {
		r := changedRowIDOf(p.retractionAt(i))
		rows[r] = append(rows[r], i)
	}
	replaces := make([]int, numNew)  // index of the replaced element, or -1
	replaced := make([]bool, numOld) // cannot be derived from the rows map, because lookups of keys with a NaN always fail
	for i := range numNew {
		replaces[i] = -1
		if r := changedRowIDOf(p.replacementAt(i)); !unchanged[i] && len(rows[r]) > 0 {
			replaces[i], rows[r] = rows[r][0], rows[r][1:]
			replaced[replaces[i]] = true
		}
	}
	for _, i := range removed {
		if !replaced[i] {
			p.emit(i, -1)
		}
	}
	for i, old := range replaces {
		if !unchanged[i] {
			p.emit(old, i)
		}
	}
}

// findUnchanged reports which new elements equal an old one, and returns the indexes of the old elements that have no
// equal.
func (p *changeMatcher) findUnchanged(numOld, numNew int) (unchanged []bool, removed []int) {
	newByEncoding := map[string][]int{} // indexes of the new elements, by encoding
	for i := range numNew {
		p.a = p.encodeElement(p.a, p.replacementAt, i)
		newByEncoding[string(p.a)] = append(newByEncoding[string(p.a)], i)
	}
	unchanged = make([]bool, numNew)
	for i := range numOld {
		p.a = p.encodeElement(p.a, p.retractionAt, i)
		if matches := newByEncoding[string(p.a)]; len(matches) > 0 {
			unchanged[matches[0]], newByEncoding[string(p.a)] = true, matches[1:]
			continue
		}
		removed = append(removed, i)
	}
	return unchanged, removed
}

// encodeElement encodes element i and its window, reusing dst.
func (p *changeMatcher) encodeElement(dst []byte, at func(int) (any, *model.Meta), i int) []byte {
	v, m := at(i)
	dst = binary.BigEndian.AppendUint64(dst[:0], uint64(m.Window.Start))
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.Window.End))
	dst, err := p.elementCoder.Append(dst, v)
	if err != nil {
		p.fail(m, v, err)
	}
	return dst
}

func (p *changeMatcher) fail(m *model.Meta, v any, err error) {
	p.op.Fail(m, reflect.ValueOf(v).Elem().Interface(), fmt.Errorf("encoding the element to compare it with its previous value: %w", err))
}
