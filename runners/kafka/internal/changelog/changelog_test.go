package changelog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// history is a changelog with its expected contents. Its writers start snapshots, and some crash before completing
// them.
type history struct {
	records []Record
	values  map[string][]byte
	begins  []int // the start offsets of the complete snapshots
	objects map[string]Entry
}

func randomHistory(rng *rand.Rand) (h history) {
	h.values, h.objects = map[string][]byte{}, map[string]Entry{}
	var snapshot []Record
	var begin int
	for step := uint64(1); step <= 12; step++ {
		var e Entry
		name, value := string(rune('a'+rng.IntN(3))), bytes.Repeat([]byte{byte(step)}, rng.IntN(3)*MaxRecordBytes*2/3)
		if rng.IntN(3) == 0 {
			e.Set(name, value)
			h.values[name] = value
		} else {
			e.Append(name, value)
			h.values[name] = slices.Concat(h.values[name], value)
		}
		h.records = append(h.records, TransactionRecords(step, e)...)
		if rng.IntN(4) == 0 {
			var whole Entry
			for _, name := range slices.Sorted(maps.Keys(h.values)) {
				whole.Set(name, h.values[name])
			}
			if snapshot, begin = SnapshotRecords(step, whole), len(h.records); rng.IntN(2) == 0 {
				ref := SnapshotRef{Name: fmt.Sprint(step), Size: len(whole)}
				h.records, h.objects[ref.Name], snapshot = append(h.records, SnapshotStartRecord(step)), whole, []Record{ref.Record(step)}
				continue
			}
		}
		if n := min(len(snapshot), 2); n > 0 {
			if h.records, snapshot = append(h.records, snapshot[:n]...), snapshot[n:]; len(snapshot) == 0 {
				h.begins = append(h.begins, begin)
			}
		}
	}
	maps.DeleteFunc(h.values, func(_ string, v []byte) bool { return len(v) == 0 })
	return h
}

func read(records []Record, from int, objects map[string]Entry) (RecoveredState, error) {
	var r Reader
	for i := from; i < len(records); i++ {
		if err := r.ReplayRecord(int64(i), records[i]); err != nil {
			return RecoveredState{}, err
		}
	}
	return r.TakeRecoveredState(func(s SnapshotRef) (Entry, error) { return objects[s.Name], nil })
}

func TestChangelogRestoresFromAnyOffsetUpToItsLastSnapshot(t *testing.T) {
	for seed := range thorough.Size[uint64](4, 16) {
		h := randomHistory(rand.New(rand.NewPCG(seed, 0)))
		last := slices.Max(append(h.begins, 0))
		for from := range h.records {
			saved, err := read(h.records, from, h.objects)
			switch {
			case from > last && !errors.Is(err, ErrCorrupt):
				t.Fatalf("seed %d: records are missing before %d, and the error is %v", seed, from, err)
			case from <= last && (err != nil || saved.Step != 12 || saved.Begin != int64(last) || !maps.EqualFunc(saved.Values, h.values, func(pieces [][]byte, want []byte) bool { return bytes.Equal(slices.Concat(pieces...), want) })):
				t.Fatalf("seed %d: reading from %d: wrong values, step (%d) or start offset (%d, want %d): %v", seed, from, saved.Step, saved.Begin, last, err)
			}
		}
	}
}

func TestInvalidChangelogIsRejected(t *testing.T) {
	for name, c := range map[string]struct {
		records []Record
		want    error
	}{
		"a step twice":   {slices.Concat(TransactionRecords(1, nil), TransactionRecords(2, nil), TransactionRecords(2, nil)), ErrCorrupt},
		"a missing step": {slices.Concat(TransactionRecords(1, nil), TransactionRecords(3, nil)), ErrCorrupt},
		"half an entry":  {TransactionRecords(1, Entry{opSet, 5}), ErrCorrupt},
		"a text":         {[]Record{{Key: []byte("hello")}}, ErrCorrupt},
		"a later format": {[]Record{{Key: []byte{newestFormat + 1}}}, ErrNewerFormat},
	} {
		if _, err := read(c.records, 0, nil); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
