package transforms

import (
	"cmp"
	"encoding/binary"
	"reflect"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file supports external tables that are maintained from a changelog, by a [sink.Mirroring] or any other
// consumer of [Changes].
//
// After rekeying, several rows may share a key, and a consumer that deletes by key would remove them all. The rows
// of each key are therefore stored, and a deletion is followed by an update that re-emits the latest remaining row.

// mirrorKeyOf returns the function by which a mirroring sink identifies the rows of changelog c. It returns nil if the sink
// relies on the keys of [model.KV] rows, or if no row is ever deleted.
func mirrorKeyOf(c model.Input, s any) tablerows.AppendKeyFunc {
	if inputs := c.Collection().Producer.Inputs; len(inputs) == 0 || inputs[0].Windowing.TakenBack == nil {
		return nil
	}
	if own := rowKeysOf(s); own != nil && !own.IsKVKey {
		return own.Append
	}
	if keyed, ok := s.(interface {
		MirrorKey() func(dst []byte, row any) ([]byte, error)
	}); ok {
		return keyed.MirrorKey()
	}
	return nil
}

// prepareForMirroringSink adds the transforms that prepare c for a mirroring sink, and returns the last one. It returns nil if
// c needs none. The options are those of the Write, and outputOf returns the output of a transform with the type of c.
func prepareForMirroringSink(c model.Input, edge rowAdapter, s any, opts []model.Option, outputOf func(*model.Node) model.Input) (last *model.Node) {
	unique := hasOneRowPerKey(c)
	if spec, ok := c.Collection().Producer.Spec.(remainingRowSpec); ok {
		c = outputOf(spec.unmodifiedChangelog)
	}
	encode, key := changedRowCoders(edge)
	sinkKey := mirrorKeyOf(c, s)
	if encode == nil || sinkKey == nil && (unique || key == nil) {
		return nil
	}
	p, config := c.Pipeline(), remainingRowConfig{routeToSingleTask: hasOneShard(s), destination: mirror.OfSink(s)}
	inCompositeScope(c, "Mirrored", p.Beside("Write", " by key", opts), func() {
		if !unique && key != nil { // even if the sink has its own key, because checkpoints hold this state
			byKV := config
			if sinkKey == nil && c.Collection().Producer.Traits.EmitsChanges {
				byKV.checkedKey = sinkKeyOf(c, s, key)
			}
			last = addRemainingRowEmitter(c, edge, encode, key, byKV)
			c = outputOf(last)
		}
		if sinkKey != nil {
			config.hasSinkKey = true
			config.sinkMatchesRows = rowKeysOf(s) != nil && config.destination == nil // sqlio.UpsertChanges
			config.checkedKey = sinkKeyOf(c, s, sinkKey)
			p.InScope("Mirror", func() { last = addRemainingRowEmitter(c, edge, encode, sinkKey, config) })
		}
	})
	return last
}

// remainingRowConfig configures [addRemainingRowEmitter].
type remainingRowConfig struct {
	hasSinkKey        bool // see tablerows.RemainingRowEmitter
	sinkMatchesRows   bool // likewise
	routeToSingleTask bool // route all keys to one task, to preserve the order across keys
	perWindow         bool // rows of different windows are independent, as in the output of Changes

	destination *mirror.Destination // nil unless keys that revert to an older row are reported
	checkedKey  *tablerows.SinkKey  // nil if rows may keep sharing a key
}

// remainingRowSpec is the spec of the last transform that [Changes] adds for a rekeyed table, which re-emits a key's
// remaining row after a deletion. It lets a [sink.Mirroring] bypass that transform and read the unmodified changelog.
// Such a sink re-emits remaining rows itself, and may need the changes in order across keys.
type remainingRowSpec struct {
	rowFusedSpec
	unmodifiedChangelog *model.Node
}

// changedRowCoders returns the coder and the key function of the rows in a changelog. The key function is nil if the
// rows have no keys. Both are nil unless the elements are changes of encodable rows.
func changedRowCoders(edge rowAdapter) (*coder.Untyped, tablerows.AppendKeyFunc) {
	logged, ok := reflect.New(edge.typ).Interface().(untypedChange)
	if !ok {
		return nil, nil
	}
	_, old, _ := logged.rows()
	encode, err := coder.ForType(reflect.TypeOf(old).Elem())
	if err != nil {
		return nil, nil
	}
	return encode, tablerows.KeyAppenderFor(reflect.TypeOf(old).Elem())
}

// addRemainingRowEmitter adds the transforms that re-emit a key's remaining row after each deletion in the changelog c, and
// returns the last one.
func addRemainingRowEmitter(c model.Input, edge rowAdapter, encode *coder.Untyped, key tablerows.AppendKeyFunc, config remainingRowConfig) (last *model.Node) {
	changes := addRowEncodingTransform(c, edge, func(op *engine.Op, next engine.Emit[model.KV[string, tablerows.LoggedChange]]) func(*model.Meta, any) {
		if len(last.Outputs[0].Consumers) == 0 { // only mirroring sinks read the changelog
			return func(*model.Meta, any) {}
		}
		log := &changeEncoder{op: op, rowCoder: encode, key: key, perWindow: config.perWindow, router: newSingleTaskRouter(config.routeToSingleTask), next: next}
		return log.encodeChange
	})
	w := preservedWindowing(c)
	impl := tablerows.NewRemainingRowEmitter(w, encode, config.destination, config.checkedKey)
	impl.PerWindow = config.perWindow
	impl.HasSinkKey = config.hasSinkKey
	impl.SinkMatchesRows = config.sinkMatchesRows
	rows := addKeyed(changes, impl, model.Definition{Kind: "Rows", Windowing: w, Traits: model.Traits{KeepsTable: true, ForwardsChanges: true}})
	last = addRowDecodingTransform(rows, edge, model.Traits{KeepsAll: true, OneRow: !config.perWindow}, func(c *tablerows.LoggedChange, to any) error { return decodeChange(c, encode, to.(untypedChange)) })
	if last != nil && config.perWindow {
		last.Spec = remainingRowSpec{last.Spec.(rowFusedSpec), c.Collection().Producer}
	}
	return last
}

// A singleTaskRouter routes all keys to one task. It prefixes each key with the lowest number for which the prefixed key
// hashes to key group 0. Checkpoints store the prefixed keys.
type singleTaskRouter struct {
	hash       func(*string) uint64
	candidates []byte // routerCandidates prefixed keys of equal size
	text       string // aliases one candidate; a field, so that hashing it does not allocate
}

// routerCandidates is the number of prefixed keys that a router tries in turn; a key needs about a hundred tries. Hashing
// would stall on a single buffer, whose first byte has just been written.
const routerCandidates = 8

// newSingleTaskRouter returns nil unless isNeeded is set.
func newSingleTaskRouter(isNeeded bool) *singleTaskRouter {
	if !isNeeded {
		return nil
	}
	hash, _ := hashOf[string]()
	return &singleTaskRouter{hash: hash}
}

func (g *singleTaskRouter) key(key []byte) string {
	for first := uint64(0); ; first += routerCandidates {
		// The varints of 128 consecutive numbers differ only in their first byte.
		if first%128 == 0 {
			g.candidates = g.candidates[:0]
			for n := range uint64(routerCandidates) {
				g.candidates = append(binary.AppendUvarint(g.candidates, first+n), key...)
			}
		}

		size := len(g.candidates) / routerCandidates
		for at := 0; at < len(g.candidates); at += size {
			g.text = unsafe.String(&g.candidates[at], size)
			if backend.KeyGroup(g.hash(&g.text), backend.DefaultKeyGroups) == 0 {
				return strings.Clone(g.text)
			}
			g.candidates[at] += routerCandidates
		}
	}
}

// An untypedChange is a pointer to a [Change] of any type.
type untypedChange interface {
	// rows returns pointers to the change's Kind, Old and New fields.
	rows() (kind *ChangeKind, old, now any)
}

func (c *Change[T]) rows() (kind *ChangeKind, old, now any) { return &c.Kind, &c.Old, &c.New }

func decodeChange(c *tablerows.LoggedChange, row *coder.Untyped, to untypedChange) error {
	kind, old, now := to.rows()
	*kind = ChangeKind(c.Kind)
	for _, side := range []struct {
		from *tablerows.EncodedRow
		to   any
	}{{&c.Old, old}, {&c.New, now}} {
		if !side.from.Some {
			continue
		}
		if _, err := row.Decode(side.from.Row, side.to); err != nil {
			return err
		}
	}
	return nil
}

// A changeEncoder encodes each [Change] of a changelog as a tablerows.LoggedChange, keyed by the encoded key of its row.
type changeEncoder struct {
	op             *engine.Op
	rowCoder       *coder.Untyped
	key            tablerows.AppendKeyFunc
	perWindow      bool              // the window is part of the key
	router         *singleTaskRouter // nil if the keys are distributed across all tasks
	next           engine.Emit[model.KV[string, tablerows.LoggedChange]]
	oldKey, newKey []byte
}

func (l *changeEncoder) encodeChange(m *model.Meta, v any) {
	kind, old, now := v.(untypedChange).rows()
	c := tablerows.LoggedChange{Kind: tablerows.ChangeKind(*kind)}
	var oldErr, newErr error
	if c.Kind != tablerows.Insert {
		c.Old, oldErr = l.encodeRow(m, old, &l.oldKey)
	}
	if c.Kind != tablerows.Delete {
		c.New, newErr = l.encodeRow(m, now, &l.newKey)
	}
	if err := cmp.Or(oldErr, newErr); err != nil {
		l.op.Fail(m, nil, err)
		return
	}
	if replaced := l.op.ReplacedMeta(); replaced != nil && c.Old.Some {
		c.Old.At, c.Old.Pane.Index = replaced.Timestamp, replaced.Pane.Index
	}
	switch {
	case c.Kind == tablerows.Delete:
		l.emit(m, l.oldKey, c)
	case c.Kind == tablerows.Update && string(l.oldKey) != string(l.newKey): // possible only with the key of a sink
		l.emit(m, l.oldKey, tablerows.LoggedChange{Kind: tablerows.Delete, Old: c.Old})
		l.emit(m, l.newKey, tablerows.LoggedChange{Kind: tablerows.Insert, New: c.New})
	default:
		l.emit(m, l.newKey, c)
	}
}

// encodeRow encodes the row that v points to, and stores its key in *key.
func (l *changeEncoder) encodeRow(m *model.Meta, v any, key *[]byte) (row tablerows.EncodedRow, err error) {
	row = tablerows.EncodedRow{Some: true, At: m.Timestamp, Said: m.Timestamp, Window: m.Window, Pane: m.Pane}
	if row.Row, err = l.rowCoder.Append(nil, v); err == nil {
		*key, err = l.key((*key)[:0], v)
	}
	if l.perWindow && m.Window != model.GlobalWindow {
		*key = binary.AppendVarint(binary.AppendVarint(*key, int64(m.Window.Start)), int64(m.Window.End))
	}
	return row, err
}

func (l *changeEncoder) emit(m *model.Meta, key []byte, c tablerows.LoggedChange) {
	kv := model.KV[string, tablerows.LoggedChange]{Value: c}
	if l.router != nil {
		kv.Key = l.router.key(key)
	} else {
		kv.Key = string(key)
	}
	l.next(&model.Meta{Timestamp: m.Timestamp, Window: model.GlobalWindow, Pane: model.NoPane}, &kv)
}
