package tables

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model/coder"
)

func TestATreeReleasesRetractedValues(t *testing.T) {
	encode, err := coder.ForType(reflect.TypeFor[string]())
	if err != nil {
		t.Fatal(err)
	}
	maximum := &TreeCombiner{
		ListType: ListType{Coder: encode, At: ElementAt[string]},
		Partials: backend.NewSlab(&backend.AccumulatorOps[string]{
			Init:  func(acc *string) { *acc = "" },
			Merge: func(into, from *string) { *into = max(*into, *from) },
		}),
		AddRange: func(acc, list any, values *ValueIndex, from, to int) {
			for i := from; i < to; i++ {
				if !values.IsHole(i) {
					*acc.(*string) = max(*acc.(*string), (*list.(*[]string))[i])
				}
			}
		},
	}
	var list []string
	for i := range 200 {
		list = append(list, fmt.Sprint(i*37%200))
	}
	remaining := slices.Sorted(slices.Values(list))
	maximum.Firing = maximum.newTree(&list, defaultLeafShift, account{})

	for len(remaining) > 1 {
		greatest := remaining[len(remaining)-1]
		remaining = remaining[:len(remaining)-1]
		if !maximum.Firing.Remove(Group{Acc: &list}, 0, &greatest) {
			t.Fatalf("%s is not found", greatest)
		}
		if slices.Contains(list, greatest) {
			t.Fatalf("the list still refers to %s", greatest)
		}
		if got, want := *maximum.FiringAccumulator(&list).(*string), slices.Max(remaining); got != want {
			t.Fatalf("the maximum is %s, want %s", got, want)
		}
	}
}
