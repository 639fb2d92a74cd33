package operatortest

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// A journalSample contains saved state that uses journals, and the complete encoded state of each key.
type journalSample struct {
	Keys, Values [][]byte
	Contents     map[string][]byte
}

// Sample returns the stored sample for this kind of operator. It records a new sample only if none exists.
func (kind Kind) Sample(t *testing.T) (saved, contents map[string][]byte) {
	path := "testdata/journals/" + strings.ReplaceAll(kind.Name, " ", "_") + ".json"
	var s journalSample
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		most := 0
		kind.live(t, 1, 300, func(saved, contents map[string][]byte) {
			if n := len(PartsIn(saved)); n > most {
				most, s = n, journalSample{Contents: contents}
				for _, k := range slices.Sorted(maps.Keys(saved)) {
					s.Keys, s.Values = append(s.Keys, []byte(k)), append(s.Values, saved[k])
				}
			}
		})
		b, _ = json.Marshal(s)
		t.Fatalf("%s was missing, and is recorded now: %v", path, os.WriteFile(path, append(b, '\n'), 0o644))
	}
	if err := json.Unmarshal(b, &s); err != nil {
		t.Fatal(err)
	}
	saved = map[string][]byte{}
	for i, k := range s.Keys {
		saved[string(k)] = s.Values[i]
	}
	return saved, s.Contents
}

// CheckStoredJournalsOpen loads the samples in testdata/journals.
func CheckStoredJournalsOpen(t *testing.T, kinds []Kind) {
	for _, kind := range kinds {
		t.Run(kind.Name, func(t *testing.T) {
			dir := backendtest.New()
			saved, want := kind.Sample(t)
			dir.Durable = saved
			s, d := kind.Reopen(t, dir, 1<<30, model.MinTimestamp)
			for s.Keys.LoadNextSpilledBatch() {
			}
			if d.Failure() != nil {
				t.Fatal(d.Failure())
			}
			SameContents(t, s.Contents(t), want)
		})
	}
}

// CheckJournalsAreConvertedToOtherKeyGroups loads those samples into another number of key groups.
func CheckJournalsAreConvertedToOtherKeyGroups(t *testing.T, kinds []Kind) {
	for _, kind := range kinds {
		t.Run(kind.Name, func(t *testing.T) {
			saved, want := kind.Sample(t)
			converted, got := map[string][]byte{}, map[string][]byte{}
			for index := range 2 {
				d := backend.NewStore(func(string) uint32 { return 1 }, 2, index, 2)
				d.EnableKeyGroupConversion(4)
				kind.Open(t, d)
				err := d.Load(backendtest.SortedEntries(saved, nil), backendtest.NeverCanceled)
				d.MarkAllDirty()
				d.Freeze()
				if done, failed := d.Save(100); err != nil || !done || failed != nil {
					t.Fatal(err, done, failed)
				}
				changes := d.Changes()
				for k := range changes.DeletedKeys() {
					t.Errorf("new state removes the key %x", k)
				}
				for k, v := range changes.Puts() {
					converted[string(k)] = v
				}
			}
			for index := range 2 {
				d := backend.NewStore(func(string) uint32 { return 1 }, 2, index, 2)
				s := kind.Open(t, d)
				if err := d.Load(backendtest.SortedEntries(converted, nil), backendtest.NeverCanceled); err != nil {
					t.Fatal(err)
				}
				maps.Copy(got, s.Contents(t))
			}
			if SameContents(t, got, want); len(converted) != len(want) {
				t.Errorf("%d keys were saved as %d entries", len(want), len(converted))
			}
		})
	}
}

// largeKeyValues is the number of elements that make a key large in CheckIncremental.
const largeKeyValues = 10_000

// Apart is a time for element i that gives it a window of its own.
func Apart(i int) int { return 10 * i }

// Later is a time for element i. Element 0 forms its own session, and all other elements form a later one.
func Later(i int) int { return i + 100*min(i, 1) }

// Earlier is like Later, but the large session comes first, and grows backward.
func Earlier(i int) int { return -max(i-largeKeyValues, 0) - 100*min(i, 1) }

// CheckIncremental checks that a few elements of a large key cause a small checkpoint.
func (kind Kind) CheckIncremental(t *testing.T, timeOf func(i int) int) {
	dir := backendtest.New()
	s, d := kind.Reopen(t, dir, 1<<30, model.MinTimestamp)
	i := 0
	written := func(elements int) int {
		for end := i + elements; i < end; i++ {
			at := model.Timestamp(timeOf(i))
			s.Element("k", at, kind.Window(at), i, 1)
		}
		d.Freeze()
		if _, err := d.Save(100); err != nil {
			t.Fatal(err)
		}
		changes := d.Changes()
		return changes.Size()
	}
	all := written(largeKeyValues)
	for range 3 {
		if few := written(5); few > all/50 {
			t.Errorf("%s: %d bytes were written for five elements, and %d for all", kind.Name, few, all)
		}
	}
}
