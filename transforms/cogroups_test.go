package transforms_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func ExampleCoGroup3() {
	var p model.Pipeline
	orders := transforms.Create(&p, model.KVOf("ann", 30), model.KVOf("ann", 12), model.KVOf("bob", 8))
	payments := transforms.Create(&p, model.KVOf("ann", 40))
	vouchers := transforms.Create(&p, model.KVOf("bob", 3))
	open := transforms.CoGroup3(orders, payments, vouchers, func(name string, orders, payments, vouchers []int, emit func(string)) {
		owed := 0
		for _, o := range orders {
			owed += o
		}
		for _, paid := range slices.Concat(payments, vouchers) {
			owed -= paid
		}
		emit(fmt.Sprint(name, " owes ", owed))
	})

	printAll(open)
	// Unordered output:
	// ann owes 2
	// bob owes 5
}

func ExampleCoGroup4() {
	var p model.Pipeline
	a, b := transforms.Create(&p, model.KVOf("k", 1)), transforms.Create(&p, model.KVOf("k", 2))
	c, d := transforms.Create(&p, model.KVOf("k", 3)), transforms.Create(&p, model.KVOf("l", 4))
	printAll(transforms.CoGroup4(a, b, c, d, func(k string, a, b, c, d []int, emit func(string)) {
		emit(fmt.Sprint(k, a, b, c, d))
	}))
	// Unordered output:
	// k[1] [2] [3] []
	// l[] [] [] [4]
}

func ExampleCoGroup5() {
	var p model.Pipeline
	a, b := transforms.Create(&p, model.KVOf("k", 1)), transforms.Create(&p, model.KVOf("k", 2.5))
	c, d := transforms.Create(&p, model.KVOf("k", "three")), transforms.Create(&p, model.KVOf("k", true))
	e := transforms.Create(&p, model.KVOf("k", byte(5)))
	printAll(transforms.CoGroup5(a, b, c, d, e, func(k string, a []int, b []float64, c []string, d []bool, e []byte, emit func(string)) {
		emit(fmt.Sprint(k, a, b, c, d, e))
	}))
	// Output:
	// k[1] [2.5] [three] [true] [5]
}

// A late value on the third input fires a second pane, which contains all values again.
func TestALateValueOfThreeInputs(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	input := func(name string) *streamtest.Stream[model.KV[string, int]] {
		return streamtest.Input[model.KV[string, int]](script, name)
	}
	a, b, c := input("a"), input("b"), input("c")
	a.Add(1*second, model.KVOf("k", 1))
	b.Add(2*second, model.KVOf("k", 2))
	script.Watermark(61 * second)
	c.Add(3*second, model.KVOf("k", 3))
	script.End()
	in := func(c model.PCollection[model.KV[string, int]]) model.PCollection[model.KV[string, int]] {
		return intoPanes(c, model.Accumulating)
	}
	got := streamtest.Capture(transforms.CoGroup3(in(a.Collection()), in(b.Collection()), in(c.Collection()),
		func(k string, a, b, c []int, emit func(string)) { emit(fmt.Sprint(k, a, b, c)) }))
	streamtest.Run(t, &p)
	minute := model.Window{End: 60 * second}
	got.WantOnTime(t, minute, "k[1] [2] []")
	got.WantLate(t, minute, "k[1] [2] [3]")
}

func TestErrorsOfCoGroup3(t *testing.T) {
	var p model.Pipeline
	a := transforms.Create(&p, model.KVOf("k", 1))
	f := transforms.Create(&p, model.KVOf("k", func() {}))
	transforms.CoGroup3(a, a, f, func(string, []int, []int, []func(), func(int)) {})
	transforms.CoGroup3(a, a, a, (func(string, []int, []int, []int, func(string)))(nil))
	err := fmt.Sprint(p.Err())
	for _, want := range []string{"CoGroup3: the value cannot be encoded", "CoGroup3#2: the function is nil"} {
		if !strings.Contains(err, want) {
			t.Errorf("the construction errors do not contain %q:\n%s", want, err)
		}
	}
}
