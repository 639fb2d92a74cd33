package inspect

import (
	"reflect"
	"testing"
)

func TestValuesAndKeysAreReadable(t *testing.T) {
	type order struct {
		Shop  string
		Cents *int
	}
	type hidden struct{ day int }
	for got, want := range map[string]string{
		displayText(reflect.ValueOf(order{"oslo", new(5)})): `{"Shop":"oslo","Cents":5}`,
		displayText(reflect.ValueOf([]*hidden{{1}, nil})):   `[{"day":1},null]`,
		keyText(reflect.ValueOf(hidden{3})):                 `{"day":3}`,
		keyText(reflect.ValueOf("oslo")):                    "oslo",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
