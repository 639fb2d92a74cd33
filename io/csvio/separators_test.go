package csvio

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
)

// checkFieldOffsets compares both ways of finding commas with a simple loop. The vectorized way has room for the given
// number of offsets.
func checkFieldOffsets(t *testing.T, record []byte, comma, quote byte, room int) {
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
	const untouched = -7
	offsets := slices.Repeat([]int{untouched}, room+vectorBytes)
	surrounded := slices.Concat([]byte{comma}, record, []byte{comma, quote})
	n := vectorizedFieldOffsets(offsets[:room], surrounded[1:][:len(record)], comma, quote)
	mustDecline := runtime.GOARCH != "amd64" || len(record) < vectorBytes || bytes.IndexByte(record, quote) >= 0
	switch {
	case slices.ContainsFunc(offsets[room:], func(o int) bool { return o != untouched }):
		t.Fatalf("%q: more than %d offsets were stored: %v", record, room, offsets)
	case n < 0 && (mustDecline || room < len(want)+vectorBytes):
	case n < 0 || mustDecline || !slices.Equal(offsets[:n], want):
		t.Fatalf("%q: vectorizedFieldOffsets returned %d with %v, want %v", record, n, offsets, want)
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
			checkFieldOffsets(t, record, ',', '"', length+vectorBytes)
			checkFieldOffsets(t, record, ',', '"', random.IntN(length+vectorBytes))
			checkFieldOffsets(t, record, 0xac, 0, length+vectorBytes)
			for i := range record {
				checkFieldOffsets(t, slices.Concat(record[:i], []byte{'"'}, record[i+1:]), ',', '"', length+vectorBytes)
			}
		}
	}
}

func FuzzFieldOffsets(f *testing.F) {
	f.Add([]byte("1,2024-02-29T00:00:04Z,shop-425,,12991"), byte(','), byte('"'), uint8(32))
	f.Fuzz(func(t *testing.T, record []byte, comma, quote byte, room uint8) {
		checkFieldOffsets(t, record, comma, quote, int(room))
	})
}
