package transforms

import (
	"errors"
	"iter"
	"reflect"

	"github.com/millrace/millrace/model"
)

// CoGroup3 is like [CoGroup] for three collections: PCollection[KV[K, A]], PCollection[KV[K, B]], PCollection[KV[K,
// C]] -> PCollection[R].
//
//	transforms.CoGroup3(customers, orders, payments, func(id string, cs []Customer, os []Order, ps []Payment, emit func(Account)) {
//
// A slice is empty if the corresponding input has no values for the key, so fn can implement an inner or outer join. Fn
// must be deterministic, because it is called again to compute the retractions of its results. CoGroup3 does not accept
// a [model.LateData]. As for [Join], panes must not be Discarding if a window can fire more than once. In an early
// pane, an empty slice may just mean that the input's values have not arrived yet.
//
// State: every value of all inputs, until the window expires.
func CoGroup3[K comparable, A, B, C, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], c model.PCollection[model.KV[K, C]],
	fn func(k K, a []A, b []B, c []C, emit func(R)), opts ...model.Option) model.PCollection[R] {
	type one = oneOf[A, B, C, absent, absent]
	g := multiCoGroupConfig{"CoGroup3", inputList(a, b, c), fn == nil, []reflect.Type{reflect.TypeFor[A](), reflect.TypeFor[B](), reflect.TypeFor[C]()}, opts}
	return addMultiCoGroup(g, func() []model.PCollection[model.KV[K, one]] {
		return []model.PCollection[model.KV[K, one]]{
			mapValues(a, func(v A) one { return one{A: &v} }),
			mapValues(b, func(v B) one { return one{B: &v} }),
			mapValues(c, func(v C) one { return one{C: &v} }),
		}
	}, func(k K, grouped *valuesByInput[A, B, C, absent, absent], emit func(R)) {
		fn(k, grouped.a, grouped.b, grouped.c, emit)
	})
}

// CoGroup4 is [CoGroup3] of four collections:
// PCollection[KV[K, A]], ..., PCollection[KV[K, D]] -> PCollection[R].
//
// State: as for CoGroup3.
func CoGroup4[K comparable, A, B, C, D, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], c model.PCollection[model.KV[K, C]], d model.PCollection[model.KV[K, D]],
	fn func(k K, a []A, b []B, c []C, d []D, emit func(R)), opts ...model.Option) model.PCollection[R] {
	type one = oneOf[A, B, C, D, absent]
	g := multiCoGroupConfig{"CoGroup4", inputList(a, b, c, d), fn == nil, []reflect.Type{reflect.TypeFor[A](), reflect.TypeFor[B](), reflect.TypeFor[C](), reflect.TypeFor[D]()}, opts}
	return addMultiCoGroup(g, func() []model.PCollection[model.KV[K, one]] {
		return []model.PCollection[model.KV[K, one]]{
			mapValues(a, func(v A) one { return one{A: &v} }),
			mapValues(b, func(v B) one { return one{B: &v} }),
			mapValues(c, func(v C) one { return one{C: &v} }),
			mapValues(d, func(v D) one { return one{D: &v} }),
		}
	}, func(k K, grouped *valuesByInput[A, B, C, D, absent], emit func(R)) {
		fn(k, grouped.a, grouped.b, grouped.c, grouped.d, emit)
	})
}

// CoGroup5 is [CoGroup3] of five collections:
// PCollection[KV[K, A]], ..., PCollection[KV[K, E]] -> PCollection[R].
//
// State: as for CoGroup3.
func CoGroup5[K comparable, A, B, C, D, E, R any](a model.PCollection[model.KV[K, A]], b model.PCollection[model.KV[K, B]], c model.PCollection[model.KV[K, C]], d model.PCollection[model.KV[K, D]], e model.PCollection[model.KV[K, E]],
	fn func(k K, a []A, b []B, c []C, d []D, e []E, emit func(R)), opts ...model.Option) model.PCollection[R] {
	type one = oneOf[A, B, C, D, E]
	g := multiCoGroupConfig{"CoGroup5", inputList(a, b, c, d, e), fn == nil, []reflect.Type{reflect.TypeFor[A](), reflect.TypeFor[B](), reflect.TypeFor[C](), reflect.TypeFor[D](), reflect.TypeFor[E]()}, opts}
	return addMultiCoGroup(g, func() []model.PCollection[model.KV[K, one]] {
		return []model.PCollection[model.KV[K, one]]{
			mapValues(a, func(v A) one { return one{A: &v} }),
			mapValues(b, func(v B) one { return one{B: &v} }),
			mapValues(c, func(v C) one { return one{C: &v} }),
			mapValues(d, func(v D) one { return one{D: &v} }),
			mapValues(e, func(v E) one { return one{E: &v} }),
		}
	}, func(k K, grouped *valuesByInput[A, B, C, D, E], emit func(R)) {
		fn(k, grouped.a, grouped.b, grouped.c, grouped.d, grouped.e, emit)
	})
}

// absent is the value type of an unused input.
type absent struct{}

// A oneOf is a tagged union of up to five inputs: exactly one field is non-nil. The fields are exported for the
// coder.
type oneOf[A, B, C, D, E any] struct {
	A *A
	B *B
	C *C
	D *D
	E *E
}

// valuesByInput holds the values of a key, in one slice per input of the CoGroup.
type valuesByInput[A, B, C, D, E any] struct {
	a []A
	b []B
	c []C
	d []D
	e []E
}

func (l *valuesByInput[A, B, C, D, E]) add(v oneOf[A, B, C, D, E]) {
	switch {
	case v.A != nil:
		l.a = append(l.a, *v.A)
	case v.B != nil:
		l.b = append(l.b, *v.B)
	case v.C != nil:
		l.c = append(l.c, *v.C)
	case v.D != nil:
		l.d = append(l.d, *v.D)
	case v.E != nil:
		l.e = append(l.e, *v.E)
	}
}

// A multiCoGroupConfig holds the non-generic arguments of addMultiCoGroup.
type multiCoGroupConfig struct {
	kind       string
	inputs     []model.Input
	fnIsNil    bool           // the user's function is nil
	valueTypes []reflect.Type // value type of each input
	opts       []model.Option
}

// validate checks for construction errors before the inner transforms are added, so that the error messages do not
// mention this file's internal types.
func (g multiCoGroupConfig) validate() error {
	err := errors.Join(checkJoin(g.inputs[0], g.fnIsNil), rejectSeparatelyMerged(g.inputs...))
	for _, t := range g.valueTypes {
		err = errors.Join(err, checkEncodable(t, "value"))
	}
	if late, _ := model.PartLate(g.opts); len(late) > 0 {
		err = errors.Join(err, errors.New("LateData is not supported, because the late elements would have several types; to collect them, join two collections at a time with CoGroup"))
	}
	return err
}

// addMultiCoGroup flattens the inputs and groups them by key. It calls the function that builds the inputs within the
// composite transform, so that the transforms added by that function get the composite's name as a prefix.
func addMultiCoGroup[K comparable, A, B, C, D, E, R any](g multiCoGroupConfig, inputs func() []model.PCollection[model.KV[K, oneOf[A, B, C, D, E]]], fn func(K, *valuesByInput[A, B, C, D, E], func(R))) (out model.PCollection[R]) {
	if err := g.validate(); err != nil {
		return model.Add1[R](g.inputs[0].Pipeline(), model.Definition{Kind: g.kind, Inputs: inputList(g.inputs[0]), Err: err, Options: g.opts})
	}
	inCompositeScope(g.inputs[0], g.kind, g.opts, func() {
		groups := GroupByKey(Flatten(alignAllExpiry(inputs())...))
		out = FlatMap(groups, func(kv model.KV[K, iter.Seq[oneOf[A, B, C, D, E]]]) iter.Seq[R] {
			return func(yield func(R) bool) {
				var grouped valuesByInput[A, B, C, D, E]
				for v := range kv.Value {
					grouped.add(v)
				}
				more := true
				fn(kv.Key, &grouped, func(r R) { more = more && yield(r) })
			}
		})
	})
	return out
}

// mapValues maps the values of c with fn.
func mapValues[K comparable, V, W any](c model.PCollection[model.KV[K, V]], fn func(V) W) model.PCollection[model.KV[K, W]] {
	return addMap(c, "Tagged", func(kv model.KV[K, V]) model.KV[K, W] { return model.KVOf(kv.Key, fn(kv.Value)) }, []model.Option{model.Traits{KeepsAll: true, KeepsKeys: true}.With()})
}
