package rebuild

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
)

// A keySet is a destination in memory, whose keys are its rows in lower case.
type keySet struct {
	keys            map[string]bool
	largestDeletion int
}

func (s *keySet) Find(_ context.Context, rows []any, found func(mirror.Key)) (missing int, err error) {
	for _, row := range rows {
		if key := strings.ToLower(row.(string)); s.keys[key] {
			found(mirror.Key{Text: key})
		} else {
			missing++
		}
	}
	return missing, nil
}

func (s *keySet) Scan(_ context.Context, visit func(mirror.Key)) error {
	for key := range s.keys {
		visit(mirror.Key{Text: key})
	}
	return nil
}

func (s *keySet) Delete(_ context.Context, keys []mirror.Key) (int64, error) {
	s.largestDeletion = max(s.largestDeletion, len(keys))
	for _, key := range keys {
		delete(s.keys, key.Text)
	}
	return int64(len(keys)), nil
}

func (*keySet) Close() {}

func numberedKeys(from, to int) map[string]bool {
	keys := map[string]bool{}
	for i := from; i < to; i++ {
		keys[strconv.Itoa(i)] = true
	}
	return keys
}

func TestAComparisonExceedsItsMemory(t *testing.T) {
	var ledger []any
	for key := range numberedKeys(0, 1000) {
		ledger = append(ledger, key)
	}
	for name, c := range map[string]struct {
		stored, left map[string]bool
		deletes      bool
		want         Comparison
	}{
		"counting":     {numberedKeys(0, 1500), numberedKeys(0, 1500), false, Comparison{Surplus: 500}},
		"deleting":     {numberedKeys(0, 1500), numberedKeys(0, 1000), true, Comparison{Deleted: 500}},
		"missing rows": {numberedKeys(3, 1500), numberedKeys(3, 1500), true, Comparison{Surplus: 500, Missing: 3}},
	} {
		t.Run(name, func(t *testing.T) {
			to := &keySet{keys: c.stored}
			comparer := &comparer{to: to, deletes: c.deletes, maxBytes: 1000, eachBatch: func(visit func([]any) error) error { return visit(ledger) }}
			if err := comparer.run(t.Context(), int64(len(ledger))); err != nil {
				t.Fatal(err)
			}
			got := comparer.result
			got.Example = ""
			if got != c.want || !maps.Equal(to.keys, c.left) {
				t.Errorf("got %+v and %d rows, want %+v and %d rows", got, len(to.keys), c.want, len(c.left))
			}
			if comparer.partitions != 9 || to.largestDeletion > 11 {
				t.Errorf("got %d partitions and %d keys at once, want 9 and at most 11", comparer.partitions, to.largestDeletion)
			}
		})
	}
}

func TestAComparisonFindsDifferentRowsWithOneStoredKey(t *testing.T) {
	compare := func(ledger ...any) *Collision {
		to := &keySet{keys: map[string]bool{"ann": true, "bo": true}}
		comparer := &comparer{to: to, maxBytes: 1000, eachBatch: func(visit func([]any) error) error { return visit(ledger) }}
		if err := comparer.run(t.Context(), int64(len(ledger))); err != nil {
			t.Fatal(err)
		}
		return comparer.result.Collision
	}
	if got := compare("Ann", "Bo", "ann"); got == nil || *got != (Collision{"ann", [2]any{"Ann", "ann"}}) {
		t.Errorf("got %v, want Ann and ann", got)
	}
	if got := compare("Ann", "Bo", "Ann"); got != nil {
		t.Errorf("equal rows collide: %v", got)
	}
}
