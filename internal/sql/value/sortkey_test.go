package value

import (
	"bytes"
	"cmp"
	"testing"
	"time"
)

func TestSortKeysHaveTheOrderOfTheirValues(t *testing.T) {
	examples := []struct {
		typ   Type
		texts []string
	}{
		{BigInt.Type(), []string{"0", "-1", "1", "255", "256", "-9223372036854775808", "9223372036854775807"}},
		{Double.Type(), []string{"0", "-0", "1.5", "-1.5", "1e-300", "-1e-300", "Infinity", "-Infinity", "NaN"}},
		{Numeric.Type(), []string{"0", "0.00", "1", "1.0", "1.01", "10", "0.1", "0.011", "-1", "-1.01", "-10", "-0.1", "1e30", "-1e30", "123456789012345678901234567890.5"}},
		{Interval.Type(), []string{"1 month", "30 days", "29 days 24 hours", "-1 day", "-1 second", "0 seconds", "1 year"}},
		{Text.Type(), []string{"", "a", "ab", "b", "é"}},
		{ArrayOf(Text.Type()), []string{"{}", "{a}", "{a,b}", "{ab}", "{a,NULL}", "{NULL}", `{""}`}},
		{JSON.Type(), []string{"1", "1.0", `{"a": 1}`, `{ "a":1 }`, "[]", "12"}},
	}
	for _, example := range examples {
		values := []Value{Null}
		for _, text := range example.texts {
			v, err := Parse(example.typ, text, time.UTC)
			if err != nil {
				t.Fatal(err)
			}
			values = append(values, v)
		}
		if example.typ.Kind == Text {
			values = append(values, Value{S: "a\x00"}, Value{S: "a\x00\x00"}, Value{S: "a\x01"}, Value{S: "a\xff"})
		}
		for _, o := range []Order{{}, {Desc: true}, {NullsFirst: true}, {Desc: true, NullsFirst: true}} {
			o.Type = example.typ
			checkSortKeys(t, o, values)
		}
	}
}

func checkSortKeys(t *testing.T, o Order, values []Value) {
	compare := o.Comparer()
	for _, a := range values {
		for _, b := range values {
			keyA := o.AppendKey(nil, a)
			keyB := o.AppendKey(nil, b)
			want := cmp.Compare(compare(a, b), 0)
			if got := bytes.Compare(keyA, keyB); got != want {
				t.Errorf("%+v: the keys of %+v and %+v compare as %d, want %d", o, a, b, got, want)
			}
			if want != 0 && bytes.HasPrefix(keyA, keyB) {
				t.Errorf("%+v: the key of %+v is a prefix of that of %+v", o, b, a)
			}
		}
	}
}
