package inspect

import (
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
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

// The String method of a KV would print the pointers in its value as addresses.
func TestTheValueOfAKVIsReadable(t *testing.T) {
	type order struct{ Cents *int }
	for _, v := range []any{model.KVOf("oslo", new(512)), []model.KV[string, order]{{Key: "oslo", Value: order{new(512)}}}} {
		if got := displayText(reflect.ValueOf(v)); strings.Contains(got, "0x") || !strings.Contains(got, "512") {
			t.Errorf("got %s, want the value 512 and no address", got)
		}
	}
}
