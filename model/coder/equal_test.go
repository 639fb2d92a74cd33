package coder_test

import (
	"bytes"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/model/coder"
)

// Each list holds values of one type that differ in one detail, or only in memory that is not encoded.
func TestEqualAgreesWithTheEncodings(t *testing.T) {
	type padded struct {
		small int8
		large int64
		_     int
		flags [2]bool
		text  string
	}
	type list struct{ next *list }
	now := time.Now()
	for _, values := range []any{
		[]float64{0, math.Copysign(0, -1), math.NaN(), math.NaN(), 1},
		[]padded{{}, {small: 1}, {large: 1}, {flags: [2]bool{1: true}}, {text: "a"}, {text: string([]byte{'a'})}},
		[][]byte{nil, {}, {1}, {1}, {2}, {1, 0}},
		[][]string{nil, {}, {""}, {"a", "b"}, {"a", "b"}, {"ab", ""}},
		[][]struct{}{nil, {}, {{}}},
		[]*int{nil, new(0), new(0), new(1)},
		[]time.Time{{}, now, now.Round(0), now.UTC(), now.In(time.FixedZone("a", 60)), now.In(time.FixedZone("b", 60)), now.Add(1)},
		[]map[int]int{nil, {}, {1: 2}, {1: 2}, {1: 3}},
		[]list{{}, {&list{}}, {&list{}}},
		[][1]celsius{{{degrees: 1}}, {{degrees: 1.01}}, {{degrees: 2}}},
	} {
		all := reflect.ValueOf(values)
		c := must(coder.ForType(all.Type().Elem()))
		for i := range all.Len() {
			for j := range all.Len() {
				a, b := all.Index(i).Addr().Interface(), all.Index(j).Addr().Interface()
				if got, want := must(c.Equal(a, b)), bytes.Equal(must(c.Append(nil, a)), must(c.Append(nil, b))); got != want {
					t.Errorf("%T: values %d and %d are equal: %t, want %t", values, i, j, got, want)
				}
			}
		}
	}
}
