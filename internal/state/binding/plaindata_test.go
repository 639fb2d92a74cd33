package binding

import (
	"reflect"
	"testing"
	"time"
)

type selfMarshaling struct{ Cached int }

func (*selfMarshaling) UnmarshalBinary([]byte) error { return nil }

func TestOnlyValuesWithoutReferencesOrMarshalersArePlain(t *testing.T) {
	for typ, want := range map[reflect.Type]bool{
		reflect.TypeFor[struct{ Names [2]string }](): true,
		reflect.TypeFor[float64]():                   true,
		reflect.TypeFor[struct{ At time.Time }]():    false,
		reflect.TypeFor[[1]selfMarshaling]():         false,
		reflect.TypeFor[*int]():                      false,
		reflect.TypeFor[[]byte]():                    false,
		reflect.TypeFor[map[int]int]():               false,
	} {
		if got := IsPlainData(typ); got != want {
			t.Errorf("%v: got %t", typ, got)
		}
	}
}
