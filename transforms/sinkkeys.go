package transforms

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// This file decides which inputs of a sink are checked for rows that share a key. The operators that already store the
// rows of a table check those. A bounded, append-only result gets an operator of its own.

// maxShownRowBytes limits the text of a row in an error, for a sink that does not format its rows.
const maxShownRowBytes = 500

// rowKeysOf returns the key that sink s computes itself, or nil.
func rowKeysOf(s any) *mirror.RowKeys {
	if keyed, ok := s.(mirror.KeyedSink); ok {
		return keyed.RowKeys()
	}
	return nil
}

// sinkKeyOf describes the key of sink s, whose input is c. It returns nil if the sink declares no destination with keys.
// The function appendKey returns the key of an upsert or of a model.KV, and may be nil.
func sinkKeyOf(c model.Input, s any, appendKey tablerows.AppendKeyFunc) *tablerows.SinkKey {
	key := &tablerows.SinkKey{Append: appendKey, IsBounded: !c.Collection().Unbounded}
	if own := rowKeysOf(s); own != nil {
		key.Destination = own.Destination
		if !own.IsKVKey || appendKey == nil {
			key.Append = own.Append
		}
	} else if to := mirror.OfSink(s); to != nil && appendKey != nil {
		key.Destination = mirror.Describe(to.Location, to.Key)
	} else {
		return nil
	}

	key.Format = func(row any) string {
		return valuetext.Format(reflect.ValueOf(row).Elem().Interface(), maxShownRowBytes)
	}
	if formatter, ok := s.(mirror.RowFormatter); ok {
		key.Format = formatter.FormatRow
	}
	return key
}

// addDistinctKeyCheck adds the transforms that fail if rows of a bounded, append-only result share a key in sink s, and
// returns the last one. It returns nil if c needs no check. The options are those of the Write.
func addDistinctKeyCheck(c model.Input, edge rowAdapter, s any, upsertKey tablerows.AppendKeyFunc, opts []model.Option) (last *model.Node) {
	rows := c.Collection()
	rowIn := func(element any) any { return element }
	if _, isChange := reflect.New(edge.typ).Interface().(untypedChange); isChange && upsertKey == nil {
		if !rows.Producer.Traits.EmitsChanges { // the program has computed the changes
			return nil
		}
		rows = rows.Producer.Inputs[0]
		upsertKey = tablerows.KeyAppenderFor(rows.Type)
		rowIn = func(element any) any {
			_, _, inserted := element.(untypedChange).rows()
			return inserted
		}
	}

	key := sinkKeyOf(c, s, upsertKey)
	encode, err := coderForType(edge.typ, "row")
	own := rowKeysOf(s)
	isResult, mayShareKeys := classifyResult(rows, own)
	if isResult && own != nil && own.RequireDistinct != nil {
		own.RequireDistinct()
	}
	if key == nil || err != nil || !mayShareKeys {
		return nil
	}
	ofElement := &tablerows.SinkKey{
		Destination: key.Destination,
		Append:      func(dst []byte, element any) ([]byte, error) { return key.Append(dst, rowIn(element)) },
		Format:      func(element any) string { return key.Format(rowIn(element)) },
	}

	first := len(c.Pipeline().Nodes())
	inCompositeScope(c, "DistinctKeys", c.Pipeline().Beside("Write", " keys", opts), func() {
		check := tablerows.NewDistinctKeyCheck(ofElement, encode)
		byDigest := addRowEncodingTransform(c, edge, func(op *engine.Op, next engine.Emit[model.KV[uint64, tablerows.CheckedRow]]) func(*model.Meta, any) {
			return check.NewEncoder(op, hasOneShard(s), next)
		})
		checked := addKeyed(byDigest, check, model.Definition{Kind: "DistinctKeys", Windowing: preservedWindowing(c)})
		last = addRowDecodingTransform(checked, edge, model.Traits{KeepsAll: true}, check.DecodeRow)
	})
	for _, n := range c.Pipeline().Nodes()[first:] {
		plan.Annotate(n, plan.Check{})
	}
	return last
}

// classifyResult reports whether c is a bounded, append-only result, and whether its rows may share a key in the sink. In a
// stream, a later row is meant to replace the earlier one. The sink's own keys may be nil.
func classifyResult(c *model.Collection, own *mirror.RowKeys) (isResult, mayShareKeys bool) {
	if c.Unbounded || c.Windowing.TakenBack != nil || c.Windowing.Several != nil {
		return false, false
	}

	keepsKeys := own == nil || own.IsKVKey
	for n := c.Producer; ; n = n.Inputs[0].Producer {
		if result, ok := plan.ResultOf(n); ok {
			return true, !result.HasDistinctKeys
		}
		if n.Class == model.Exchange && engine.ExchangeOf(n).Aggregates {
			isGlobal := normalizeStrategy(n.Outputs[0].Windowing.Strategy).Windows == nil
			return true, !keepsKeys || !isGlobal || !n.Traits.OneRow
		}
		if len(n.Inputs) == 0 || n.Class == model.Exchange && !n.Traits.Reorders {
			isResult = own != nil && own.AreDistinct
			return isResult, isResult
		}
		keepsKeys = keepsKeys && n.Traits.KeepsKeys && len(n.Inputs) == 1
	}
}

func hasOneShard(s any) bool {
	sharded, ok := s.(sink.Sharded)
	return ok && sharded.Shards() == 1
}
