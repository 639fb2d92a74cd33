package peek_test

import (
	"fmt"
	"reflect"
	"runtime"
	"testing"

	"github.com/millrace/millrace/internal/util/peek"
)

func TestAnArrayKeepsItsElementsWhileItGrows(t *testing.T) {
	const n = 10_000 // several pages
	a := peek.NewArray(reflect.TypeFor[string]())
	for range 2 {
		for i := range n {
			a.Grow(i)
			if text := *a.At(i).(*string); text != "" {
				t.Fatalf("the new element %d is %q", i, text)
			}
			a.Set(i, new(fmt.Sprint(i)))
		}
		runtime.GC()
		for i := range n {
			if text := *a.At(i).(*string); text != fmt.Sprint(i) {
				t.Fatalf("element %d is %q", i, text)
			}
		}
		a.Clear()
	}
}
