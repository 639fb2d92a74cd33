package grouping

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestGroupsEqualThoseOfAMap(t *testing.T) {
	for _, limit := range []int{1000, 1 << 20} {
		b := New(limit, t.TempDir())
		rng := rand.New(rand.NewPCG(1, 1))
		want := map[string]string{}
		for i := range 5000 {
			key := fmt.Sprint(rng.IntN(2000))
			value := fmt.Sprint(i, " ")
			want[key] += value
			if err := b.Add([]byte(key), []byte(value)); err != nil {
				t.Fatal(err)
			}
		}

		var got []string
		err := b.Each(func(values [][]byte) { got = append(got, string(bytes.Join(values, nil))) })
		slices.Sort(got)
		if err != nil || !slices.Equal(got, slices.Sorted(maps.Values(want))) {
			t.Errorf("limit %d: got %d groups, %v; want %d, or they differ", limit, len(got), err, len(want))
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}
}
