package streamtest

import (
	"reflect"
	"testing"
)

// WantPanesOfKey asserts that a [model.KV] collection emitted exactly these panes for the given key, in this order.
// Elements with other keys are ignored, so each expected pane describes one trigger firing for that key.
func (k *Captured[T]) WantPanesOfKey(t testing.TB, key any, want ...Pane[T]) {
	t.Helper()
	k.recording.wantPanesOfKey(t, key, untypedPanes(want))
}

func (k *recording) wantPanesOfKey(t testing.TB, key any, want []expectedPane) {
	t.Helper()
	if !k.requireRun(t) {
		return
	}
	switch wantType, is := keyType(k.valueType), reflect.TypeOf(key); {
	case wantType == nil:
		t.Fatalf("WantPanesOfKey of %s: elements of type %v have no key; check the output of a keyed aggregation, or use WantPanes", k.name(), k.valueType)
	case wantType != is && (wantType.Kind() != reflect.Interface || is != nil && !is.Implements(wantType)):
		t.Fatalf("WantPanesOfKey of %s: the key %s has type %v, but the keys of the collection have type %v", k.name(), formatValue(key), is, wantType)
	}
	k.checkPanes(t, " for key "+formatValue(key), k.filterElements(func(e Fired[any]) bool { return keyOf(e.Value) == key }), want)
}

// An untypedKV is a [model.KV] of any type.
type untypedKV interface{ AnyKey() any }

// keyOf returns the key of v if it is a [model.KV], or else nil.
func keyOf(v any) any {
	if kv, ok := v.(untypedKV); ok {
		return kv.AnyKey()
	}
	return nil
}

// keyType returns the type of the keys of t, or nil if t is not a [model.KV].
func keyType(t reflect.Type) reflect.Type {
	if t.Kind() != reflect.Struct || !t.Implements(reflect.TypeFor[untypedKV]()) {
		return nil
	}
	key, _ := t.FieldByName("Key")
	return key.Type
}
