package csvio

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// checkFieldOffsets compares appendFieldOffsets with a simple loop.
func checkFieldOffsets(t *testing.T, record []byte, comma byte) {
	t.Helper()
	var want []int
	for i, c := range record {
		if c == comma {
			want = append(want, i+1)
		}
	}
	if got := appendFieldOffsets(nil, record, comma); !slices.Equal(got, want) {
		t.Fatalf("%q: appendFieldOffsets returned %v, want %v", record, got, want)
	}
}

func TestCommasAreFoundInRecordsOfEveryLength(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for length := range 140 {
		for _, alphabet := range []string{",", "a", "a,", "abcdefg\x00\xac,"} {
			record := make([]byte, length)
			for i := range record {
				record[i] = alphabet[random.IntN(len(alphabet))]
			}
			checkFieldOffsets(t, record, ',')
			checkFieldOffsets(t, record, 0xac)
		}
	}
}

func FuzzFieldOffsets(f *testing.F) {
	f.Add([]byte("1,2024-02-29T00:00:04Z,shop-425,,12991"), byte(','))
	f.Fuzz(func(t *testing.T, record []byte, comma byte) {
		checkFieldOffsets(t, record, comma)
	})
}
