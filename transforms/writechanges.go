package transforms

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// checkSinkAcceptsPanes returns an error if sink s would misinterpret the panes of c. It records in definition d whether s is
// append-only.
func checkSinkAcceptsPanes(s any, c model.Input, d *model.Definition) error {
	mode, option := sink.Appends, ""
	if changing, ok := s.(sink.Changing); ok {
		mode, option = changing.Changelog()
	}
	var multiPane *model.Windowing
	if w := windowingOf(c); w != nil {
		multiPane = w.Several
	}
	switch {
	case mode == sink.Appends:
		d.Appends, d.Instead = true, appendOnlyRemedy(option)
	case multiPane == nil:
	case mode == sink.Retractions:
		return fmt.Errorf("the sink takes retractions, but the input may have several panes per result (%v, set at %v) that do not retract earlier panes; set Panes to model.Retracting there, or insert transforms.EachPane if the panes are independent", multiPane.Strategy, multiPane.Site)
	case mode == sink.Upserts && multiPane.Strategy.Panes == model.Discarding:
		return fmt.Errorf("the sink takes upserts and keeps only the last pane of each key, but each input pane contains only new elements (%v, set at %v); set Panes to model.Accumulating or model.Retracting there, or insert transforms.EachPane if each pane has its own key", multiPane.Strategy, multiPane.Site)
	case mode == sink.Upserts:
		return checkPaneOrder(c, multiPane)
	}
	return nil
}

// checkPaneOrder returns an error if panes may be reordered between c and the upstream aggregation with the given
// multi-pane windowing.
func checkPaneOrder(c model.Input, multiPane *model.Windowing) error {
	for col := c.Collection(); col.Windowing.Several == multiPane; col = col.Producer.Inputs[0] {
		if n := col.Producer; n.Traits.Reorders {
			return fmt.Errorf("the sink takes upserts and keeps only the last pane of each key, but %s at %v may reorder the panes (%v, set at %v); remove that transform, or set Panes to model.Retracting there", n.Name, n.Site, multiPane.Strategy, multiPane.Site)
		}
	}
	return nil
}

// appendOnlyRemedy returns the remedy for writing retractions to an append-only sink. option is the sink's option
// that enables retractions, or "".
func appendOnlyRemedy(option string) string {
	text := "the sink is append-only: "
	if option != "" {
		text += "set " + option + ", so that it takes retractions, or "
	}
	text += "write the output of transforms.Changes instead, a changelog of inserts, updates and deletes, or set Panes to model.Accumulating there, so that there are no retractions"
	if option == "" {
		text += "; if the sink checks each element's Pane.Retraction, pass Write the option model.WithRetractions()"
	}
	return text
}

// checkUpsertSink returns an error if s takes upserts or mirrors a table but cannot receive the changes in order. keyed
// reports whether s implements sink.Keyed.
func checkUpsertSink(s any, keyed bool) error {
	if !sinkAcceptsUpserts(s) {
		return checkMirroringSink(s)
	}
	if !keyed {
		return errors.New("the sink takes upserts but does not define the key of an element; implement the method AppendKey of sink.Keyed")
	}
	if sharded, ok := s.(sink.Sharded); ok && sharded.Shards() > 0 {
		return fmt.Errorf("the sink takes upserts and requests %d shards, which would reorder the elements of a key; its Shards method must return 0", sharded.Shards())
	}
	return nil
}

// checkMirroringSink returns an error if s mirrors a table and cannot receive its changes in order.
func checkMirroringSink(s any) error {
	_, mirrors := s.(sink.Mirroring)
	if sharded, ok := s.(sink.Sharded); ok && mirrors && sharded.Shards() > 1 {
		return fmt.Errorf("the sink mirrors a table from a changelog and requests %d shards, which would reorder the changes of a key; its Shards method must return 0 or 1", sharded.Shards())
	}
	return nil
}

// resolveRekeyedRows prepares c for a sink that maintains a table by key. It returns c unchanged unless several rows
// may share a key. The options are those of the Write.
func resolveRekeyedRows[T any](c model.PCollection[T], s any, opts []model.Option) model.PCollection[T] {
	if c.Collection() == nil {
		return c
	}
	var upsertKey tablerows.AppendKeyFunc
	if keyed, ok := s.(sink.Keyed[T]); ok && sinkAcceptsUpserts(s) {
		upsertKey = func(dst []byte, v any) ([]byte, error) { return keyed.AppendKey(dst, v.(*T)), nil }
	}
	p := c.Pipeline()
	last := prepareForKeyedSink(c, rowAdapterFor[T](), s, upsertKey, opts, func(n *model.Node) model.Input { return model.OutputOf[T](p, n, 0) })
	if last == nil {
		return c
	}
	return model.OutputOf[T](p, last, 0)
}

// prepareForKeyedSink is the untyped part of [resolveRekeyedRows]. It returns the last transform that it has added, or nil.
//
//go:noinline
func prepareForKeyedSink(c model.Input, edge rowAdapter, s any, upsertKey tablerows.AppendKeyFunc, opts []model.Option, outputOf func(*model.Node) model.Input) *model.Node {
	if _, mirrors := s.(sink.Mirroring); mirrors {
		if last := prepareForMirroringSink(c, edge, s, opts, outputOf); last != nil {
			return last
		}
	} else if upsertKey != nil && !hasOneRowPerKey(c) && c.Collection().Windowing.TakenBack != nil {
		return addLatestRowByKey(c, edge, "RowsByKey", c.Pipeline().Beside("Write", " by key", opts), upsertKey, sinkKeyOf(c, s, upsertKey))
	}
	return addDistinctKeyCheck(c, edge, s, upsertKey, opts)
}

func sinkAcceptsUpserts(s any) bool {
	changing, ok := s.(sink.Changing)
	if !ok {
		return false
	}
	mode, _ := changing.Changelog()
	return mode == sink.Upserts
}
