package positions

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestFindAgreesWithALinearSearch(t *testing.T) {
	hashes := map[string]func(int) uint32{
		"spread":                   func(key int) uint32 { return uint32(key) * 2654435761 },
		"colliding across the end": func(key int) uint32 { return uint32(key%7 - 4) },
	}
	for name, hash := range hashes {
		random := rand.New(rand.NewPCG(1, 2))
		var table Table
		var keys []int
		for range 20_000 {
			key := random.IntN(90)
			at := table.Find(hash(key), func(i int) bool { return keys[i] == key })
			if want := slices.Index(keys, key); at != want {
				t.Fatalf("%s: key %d is at %d, want %d", name, key, at, want)
			}
			if at < 0 {
				table.Add(hash(key), len(keys))
				keys = append(keys, key)
				continue
			}

			last := len(keys) - 1
			table.Remove(hash(key), at)
			if at != last {
				table.Move(hash(keys[last]), last, at)
			}
			keys[at] = keys[last]
			keys = keys[:last]
		}
	}
}
