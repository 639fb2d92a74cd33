package tables

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/model/coder"
)

func intLists(t *testing.T) ListType {
	ints, err := coder.ForType(reflect.TypeFor[int]())
	if err != nil {
		t.Fatal(err)
	}
	return ListType{Coder: ints, At: ElementAt[int], Fail: func(_ any, err error) { t.Fatal(err) }}
}

// The reference is a plain list, in which a removed value is negative.
func TestAValueIndexFindsTheFirstAndTheLastEqualValue(t *testing.T) {
	lists := intLists(t)
	isRemoved := func(v int) bool { return v < 0 }
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		var list, reference []int
		x := NewValueIndex(&list)
		for range 2000 {
			v := r.IntN(1 + int(seed))
			want := slices.Index(reference, v)
			got := want
			switch r.IntN(20) {
			case 0:
				x.Compact(&list)
				reference = slices.DeleteFunc(reference, isRemoved)
				continue
			case 1:
				list = list[:x.Trim()]
				reference = reference[:len(list)]
				continue
			case 2, 3, 4, 5:
				got = x.FindFirst(&lists, &list, &v)
				if got != None {
					x.Remove(got)
				}
			case 6, 7, 8, 9:
				got = x.RemoveLast(&lists, &list, &v)
				for i, other := range reference {
					if other == v {
						want = i
					}
				}
			default:
				list = append(list, v)
				reference = append(reference, v)
				x.Add()
				continue
			}
			if got != want {
				t.Fatalf("seed %d: found %d at %d, want %d", seed, v, got, want)
			}
			if want != None {
				reference[want] = -1
			}
		}
		x.Compact(&list)
		if want := slices.DeleteFunc(reference, isRemoved); !slices.Equal(list, want) {
			t.Fatalf("seed %d: the list is %v, want %v", seed, list, want)
		}
	}
}

func TestPositionsFollowReplacedAndExchangedValues(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	x := NewPositions(func(v any) uint64 { return uint64(*v.(*int) % 16) }) // many values collide
	var list []int
	for step := range 20_000 {
		v := r.IntN(40)
		i := r.IntN(len(list) + 1)
		switch last := len(list) - 1; {
		case i > last || r.IntN(200) > len(list):
			list = append(list, v)
			x.Set(last+1, &v)
		case step%3 == 0:
			list[i] = v
			x.Set(i, &v)
		case step%3 == 1:
			j := r.IntN(len(list))
			list[i], list[j] = list[j], list[i]
			x.Swap(i, j)
		default:
			list[i] = list[last]
			list = list[:last]
			x.Remove(i)
		}

		var got, want []int
		for i := x.First(&v); i < len(list); i = x.Next(i) {
			got = append(got, i)
		}
		for i, other := range list {
			if other%16 == v%16 {
				want = append(want, i)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("step %d: the candidates for %d are %v, want %v", step, v, got, want)
		}
	}
}
