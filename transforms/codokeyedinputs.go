package transforms

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
)

// An either is a value of one of the inputs of [CoParDoKeyed]. The other value is zero; pointers would cost an allocation
// per element. The names of the type and its fields are stored.
//
// Its methods show only the user's value in errors, traces and quarantine records.
type either[L, R any] struct {
	Left    L
	Right   R
	IsRight bool
}

// UntaggedValue returns the user's value. Package poison looks for this method.
func (e either[L, R]) UntaggedValue() reflect.Value {
	if e.IsRight {
		return reflect.ValueOf(&e.Right).Elem()
	}
	return reflect.ValueOf(&e.Left).Elem()
}

// Format prints the user's value, for errors.
func (e either[L, R]) Format(f fmt.State, verb rune) {
	fmt.Fprintf(f, fmt.FormatString(f, verb), e.UntaggedValue().Interface())
}

// String returns the input's name and the user's value, for traces and samples.
func (e either[L, R]) String() string {
	const maxBytes = 1000
	return inputName(e.IsRight) + ": " + valuetext.Format(e.UntaggedValue().Interface(), maxBytes)
}

// MarshalJSON returns {"left": value} or {"right": value}, from which a trace is replayed.
func (e either[L, R]) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{inputName(e.IsRight): e.UntaggedValue().Addr().Interface()})
}

// UnmarshalJSON reverses MarshalJSON.
func (e *either[L, R]) UnmarshalJSON(text []byte) (err error) {
	e.IsRight, err = unmarshalEither(text, &e.Left, &e.Right)
	return err
}

func inputName(isRight bool) string {
	if isRight {
		return "right"
	}
	return "left"
}

// unmarshalEither decodes the JSON of an either into one of two pointers.
func unmarshalEither(text []byte, left, right any) (isRight bool, err error) {
	var byInput map[string]json.RawMessage
	err = json.Unmarshal(text, &byInput)
	_, isRight = byInput[inputName(true)]
	value, found := byInput[inputName(isRight)]
	if err != nil || !found || len(byInput) != 1 {
		return false, errors.New(`the transform has two inputs; write {"left": VALUE} or {"right": VALUE}`)
	}

	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.DisallowUnknownFields()
	if isRight {
		return true, decoder.Decode(right)
	}
	return false, decoder.Decode(left)
}

// leftBeforeRight orders equal timestamps, because the arrival order of two inputs depends on their speed.
func leftBeforeRight[L, R any](a, b either[L, R]) int {
	switch {
	case a.IsRight == b.IsRight:
		return 0
	case a.IsRight:
		return 1
	}
	return -1
}

// mergeInputs flattens two collections whose values have different types.
func mergeInputs[K comparable, L, R any](left model.PCollection[model.KV[K, L]], right model.PCollection[model.KV[K, R]]) model.PCollection[model.KV[K, either[L, R]]] {
	keepsKeys := []model.Option{model.Traits{KeepsAll: true, KeepsKeys: true}.With()}
	lefts := addMap(left, "Left", func(kv model.KV[K, L]) model.KV[K, either[L, R]] {
		return model.KV[K, either[L, R]]{Key: kv.Key, Value: either[L, R]{Left: kv.Value}}
	}, keepsKeys)
	rights := addMap(right, "Right", func(kv model.KV[K, R]) model.KV[K, either[L, R]] {
		return model.KV[K, either[L, R]]{Key: kv.Key, Value: either[L, R]{Right: kv.Value, IsRight: true}}
	}, keepsKeys)
	return Flatten(lefts, rights)
}

// giveLateOfType binds LateData options to the dropped elements of the inputs whose values have type V.
func giveLateOfType[V any, K comparable, L, R any](late []model.Option, dropped model.PCollection[model.LateElement[model.KV[K, either[L, R]]]]) {
	model.GiveLate(dropped.Pipeline(), late, func() model.PCollection[model.LateElement[model.KV[K, V]]] {
		return FilterMap(dropped, func(from *model.LateElement[model.KV[K, either[L, R]]], to *model.LateElement[model.KV[K, V]]) bool {
			value, ok := reflect.TypeAssert[*V](from.Value.Value.UntaggedValue().Addr())
			if !ok {
				return false
			}
			*to = model.LateElement[model.KV[K, V]]{
				Value:     model.KV[K, V]{Key: from.Value.Key, Value: *value},
				Timestamp: from.Timestamp,
				Window:    from.Window,
				Watermark: from.Watermark,
				Reason:    from.Reason,
			}
			return true
		})
	})
}
