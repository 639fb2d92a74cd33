package transforms

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/transforms/foreignkey"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// JoinByForeignKey joins each row of a table with the row that it references in another table: PCollection[KV[K,
// A]], PCollection[KV[F, B]] -> PCollection[KV[K, R]].
//
//	shipped := transforms.JoinByForeignKey(orders, customers,
//		func(number int, o Order) string { return o.Customer },
//		func(number int, o Order, c Customer) string { return o.What + " for " + c.Name })
//
// The foreignKey function returns the key of the right-table row that a left-table row references. The output is a
// table with the keys of the left table, and an output row is updated when either of its input rows changes. When a
// foreign key changes, the result is replaced atomically: the old result remains until the new one is known. A left row
// without a match has no result; see [LeftJoinByForeignKey].
//
// Both inputs must be tables, such as a [Table], an [UpsertTable] or a [Join] of those. An unbounded stream is a
// construction error, because it would be stored forever. If several rows share a key, each produces results. Input
// windows are ignored; the output is in the global window.
//
// If the rows of both inputs expire, as in an [ExpiringTable], a deletion waits for the watermarks of both inputs, so
// no pair is lost when one input is read faster. Two rows may be joined briefly even if one expired shortly before the
// other was created.
//
// To join two tables on their primary keys, use [Join].
//
// State: each left row, with its result and a copy of the right row; each right row, with the left keys that
// reference it. State is released when the rows are deleted.
//
// On the Kafka and Flink runners, all left keys that reference one right row are saved as a single value: if a million
// orders reference one country, adding an order makes the next checkpoint write a million keys. Likewise, all rows that
// share a left key are saved as a single value.
func JoinByForeignKey[K, F comparable, A, B, R any](left model.PCollection[model.KV[K, A]], right model.PCollection[model.KV[F, B]], foreignKey func(k K, a A) F, fn func(k K, a A, b B) R, opts ...model.Option) model.PCollection[model.KV[K, R]] {
	return joinByForeignKey(left, right, "JoinByForeignKey", checkFunctionNotNil(fn == nil), foreignKey, func(to []R, k K, a A, bs []B) []R {
		for _, b := range bs {
			to = append(to, fn(k, a, b))
		}
		return to
	}, opts)
}

// LeftJoinByForeignKey is the left outer form of [JoinByForeignKey]: PCollection[KV[K, A]], PCollection[KV[F, B]] ->
// PCollection[KV[K, R]]. For a left row without a match, fn is called with found set to false.
//
// State: as for JoinByForeignKey.
func LeftJoinByForeignKey[K, F comparable, A, B, R any](left model.PCollection[model.KV[K, A]], right model.PCollection[model.KV[F, B]], foreignKey func(k K, a A) F, fn func(k K, a A, b B, found bool) R, opts ...model.Option) model.PCollection[model.KV[K, R]] {
	return joinByForeignKey(left, right, "LeftJoinByForeignKey", checkFunctionNotNil(fn == nil), foreignKey, func(to []R, k K, a A, bs []B) []R {
		for _, b := range bs {
			to = append(to, fn(k, a, b, true))
		}
		if len(bs) == 0 {
			var zero B
			to = append(to, fn(k, a, zero, false))
		}
		return to
	}, opts)
}

// joinByForeignKey joins two tables. The join function appends the results for a left row and its matching right
// rows.
//
// There are two shuffles. The first is partitioned by right key. Its operator stores the right rows and the left keys
// that subscribe to them, and sends the rows to each subscriber initially and on every change. The second is
// partitioned by left key. Its operator receives the left rows and the first operator's responses. It replaces the
// results of a left row only when it has the right rows for that row's current foreign key, so stale responses are
// harmless.
func joinByForeignKey[K, F comparable, A, B, R any](left model.PCollection[model.KV[K, A]], right model.PCollection[model.KV[F, B]], kind string, err error, foreignKey func(K, A) F, join func(to []R, k K, a A, bs []B) []R, opts []model.Option) (out model.PCollection[model.KV[K, R]]) {
	hashK, errK := hashOf[K]()
	hashF, errF := hashOf[F]()
	encodeA, errA := coderForType(reflect.TypeFor[foreignkey.Reference[F, A]](), "left value")
	encodeB, errB := coderForType(reflect.TypeFor[B](), "right value")
	encodeR, errR := coderForType(reflect.TypeFor[R](), "result")
	if foreignKey == nil {
		err = errors.Join(err, errors.New("foreignKey is nil; it must return the key in the right table that a left row refers to"))
	}
	if err = errors.Join(err, errK, errF, errA, errB, errR, requireBoundedOrTable(left, "left"), requireBoundedOrTable(right, "right")); err != nil {
		return model.Add1[model.KV[K, R]](left.Pipeline(), model.Definition{Kind: kind, Inputs: inputList(left, right), Err: err, Options: opts})
	}
	inCompositeScope(left, kind, opts, func() {
		references := Map(left, func(kv model.KV[K, A]) model.KV[K, foreignkey.Reference[F, A]] {
			return model.KV[K, foreignkey.Reference[F, A]]{Key: kv.Key, Value: foreignkey.Reference[F, A]{To: foreignKey(kv.Key, kv.Value), Row: kv.Value}}
		})
		lefts, rights := Window(changelog(references, nil), tableWindowing), Window(changelog(right, nil), tableWindowing)
		bothExpire := hasRowTTL(left) && hasRowTTL(right)

		referred := foreignkey.RightOperator[K, F, B]{
			Comparer:         stateful.NewComparer(encodeB),
			Rows:             state.NewValue[[]B]("rows"),
			SubscriberCounts: state.NewMap[K, int]("referrers"),
		}
		if bothExpire {
			referred.DeletionDelayer = referred.NewDeletionDelayer()
		}
		rightMatches := addTwoInputExchange[model.KV[K, foreignkey.RightRows[F, B]]](inputList(lefts, rights), "Referred", model.Traits{AwaitsTime: bothExpire, KeepsTable: true}, preservedWindowing(rights), referred, referred.DeletionDelayer.Cells(referred.Rows, referred.SubscriberCounts), dofn.KeyedSpec[F, foreignkey.Referral[K, B]]{
			Hash:  hashF,
			Calls: referred.Callbacks,
		}, rightOperatorInputs[K, F, A, B]())

		referring := foreignkey.LeftOperator[K, F, A, B, R]{
			RowComparer:    stateful.NewComparer(encodeA),
			ResultComparer: stateful.NewComparer(encodeR),
			HashForeignKey: hashF,
			Join:           join,
			Row:            state.NewValue[foreignkey.Referrer[F, A, B, R]]("row"),
		}
		if bothExpire {
			referring.DeletionDelayer = referring.NewDeletionDelayer()
		}
		out = addTwoInputExchange[model.KV[K, R]](inputList(lefts, rightMatches), "Rows", model.Traits{KeepsTable: true, Replays: true, KeepsKeys: true, OneRow: hasOneRowPerKey(left) && hasOneRowPerKey(right), Expires: hasRowTTL(left) || hasRowTTL(right)}, windowingAfterGrouping(lefts), referring, referring.DeletionDelayer.Cells(referring.Row), dofn.KeyedSpec[K, foreignkey.LeftNews[F, A, B]]{
			Hash:  hashK,
			Calls: referring.Callbacks,
		}, leftOperatorInputs[K, F, A, B]())
	})
	return out
}

// requireBoundedOrTable returns an error if c is an unbounded append-only stream, which would be stored forever.
func requireBoundedOrTable(c model.Input, side string) error {
	col := c.Collection()
	if col == nil || !col.Unbounded || col.Windowing.TakenBack != nil || col.Windowing.Several != nil {
		return nil
	}
	return fmt.Errorf("the %s input is an unbounded stream, not a table, so every element would be stored forever; add transforms.Table upstream to keep only the latest element per key", side)
}

// A twoInputSpec is the exchange of a KeyedSpec with two differently typed inputs.
type twoInputSpec struct {
	*engine.Exchange
	adaptInput func(port int, next any) any
}

// newTwoInputSpec returns a twoInputSpec. The sides argument has one adapter per input. Each adapter converts its
// input's elements to the common type, and forwards them to the given emit function.
func newTwoInputSpec[K comparable, V any](spec *dofn.KeyedSpec[K, V], sides [2]func(next engine.Emit[model.KV[K, V]]) any) *twoInputSpec {
	return &twoInputSpec{dofn.NewKeyedExchange(spec), func(port int, next any) any { return sides[port](next.(engine.Emit[model.KV[K, V]])) }}
}

// Sender returns the function that converts and shuffles the elements of one input. It implements engine.ExchangeSpec.
func (s *twoInputSpec) Sender(op *engine.Op, port int) any {
	return s.adaptInput(port, s.Exchange.Sender(op, port))
}

// addTwoInputExchange adds a shuffle with two inputs. The owner argument is used only for its type name, which appears
// in errors about the state cells.
func addTwoInputExchange[U any, K comparable, V any](inputs []model.Input, kind string, traits model.Traits, w *model.Windowing, owner any, cells []state.Cell, spec dofn.KeyedSpec[K, V], sides [2]func(engine.Emit[model.KV[K, V]]) any) model.PCollection[U] {
	layout, err := binding.Bind(reflect.TypeOf(owner), cells)
	spec.Layout = layout
	return model.Add1[U](inputs[0].Pipeline(), model.Definition{
		Kind:      kind,
		Class:     model.Exchange,
		Detail:    layout.String(),
		Spec:      newTwoInputSpec(&spec, sides),
		Inputs:    inputs,
		Windowing: w,
		Traits:    traits,
		Err:       err,
	})
}

// rightOperatorInputs returns the input adapters for the left and right changelogs.
//
//go:noinline
func rightOperatorInputs[K, F comparable, A, B any]() [2]func(next engine.Emit[model.KV[F, foreignkey.Referral[K, B]]]) any {
	return [2]func(next engine.Emit[model.KV[F, foreignkey.Referral[K, B]]]) any{
		func(next engine.Emit[model.KV[F, foreignkey.Referral[K, B]]]) any {
			var out model.KV[F, foreignkey.Referral[K, B]]
			return engine.Emit[Change[model.KV[K, foreignkey.Reference[F, A]]]](func(m *model.Meta, c *Change[model.KV[K, foreignkey.Reference[F, A]]]) {
				old, now := &c.Old, &c.New
				if c.Kind == Update && old.Value.To == now.Value.To {
					return
				}
				if c.Kind != Insert {
					out.Key, out.Value.From, out.Value.Refer = old.Value.To, old.Key, -1
					next(m, &out)
				}
				if c.Kind != Delete {
					out.Key, out.Value.From, out.Value.Refer = now.Value.To, now.Key, 1
					next(m, &out)
				}
			})
		},
		func(next engine.Emit[model.KV[F, foreignkey.Referral[K, B]]]) any {
			var out model.KV[F, foreignkey.Referral[K, B]]
			return engine.Emit[Change[model.KV[F, B]]](func(m *model.Meta, c *Change[model.KV[F, B]]) {
				out.Key, out.Value.Right = splitKeyAndChange(c)
				next(m, &out)
			})
		},
	}
}

// leftOperatorInputs returns the input adapters for the left changelog and the right-row responses.
//
//go:noinline
func leftOperatorInputs[K, F comparable, A, B any]() [2]func(next engine.Emit[model.KV[K, foreignkey.LeftNews[F, A, B]]]) any {
	return [2]func(next engine.Emit[model.KV[K, foreignkey.LeftNews[F, A, B]]]) any{
		func(next engine.Emit[model.KV[K, foreignkey.LeftNews[F, A, B]]]) any {
			var out model.KV[K, foreignkey.LeftNews[F, A, B]]
			return engine.Emit[Change[model.KV[K, foreignkey.Reference[F, A]]]](func(m *model.Meta, c *Change[model.KV[K, foreignkey.Reference[F, A]]]) {
				out.Key, out.Value.Left = splitKeyAndChange(c)
				next(m, &out)
			})
		},
		func(next engine.Emit[model.KV[K, foreignkey.LeftNews[F, A, B]]]) any {
			var out model.KV[K, foreignkey.LeftNews[F, A, B]]
			return engine.Emit[model.KV[K, foreignkey.RightRows[F, B]]](func(m *model.Meta, kv *model.KV[K, foreignkey.RightRows[F, B]]) {
				out.Key, out.Value.Right = kv.Key, kv.Value
				next(m, &out)
			})
		},
	}
}

// splitKeyAndChange splits a change of a key-value pair into the key and a change of the value alone.
func splitKeyAndChange[K comparable, V any](c *Change[model.KV[K, V]]) (K, tablerows.Change[V]) {
	k := c.New.Key
	if c.Kind == Delete {
		k = c.Old.Key
	}
	return k, tablerows.Change[V]{Kind: tablerows.ChangeKind(c.Kind), Old: c.Old.Value, New: c.New.Value}
}
