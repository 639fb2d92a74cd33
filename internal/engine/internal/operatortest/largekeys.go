package operatortest

import (
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

var journalSeeds = flag.Int("journals", 6, "the number of random seeds for each operator with large keys")

// An Operator is an operator under test, whose elements are numbers.
type Operator struct {
	engine.Receiver
	Op                  *engine.Op
	Keys                *backend.Table
	Whole               func(k backend.Entry) ([]byte, error) // encodes a key's entire state as a single value
	Postpone            func() (undo func())                  // nil unless eviction changes the wakeups
	RebuildAfterRestore func(watermark, now model.Timestamp)
	Element             func(key string, at model.Timestamp, w model.Window, v int, n int64)
}

// A Kind describes how to create an operator under test. Its window function returns the window of an element.
type Kind struct {
	Name     string
	Open     func(t testing.TB, d *backend.Store) *Operator
	Window   func(at model.Timestamp) model.Window
	Retracts bool
}

// InGlobal assigns the global window.
func InGlobal(model.Timestamp) model.Window { return model.GlobalWindow }

// InSession assigns the windows of ShortSessions.
func InSession(at model.Timestamp) model.Window {
	return model.Window{Start: at, End: at + 6}
}

// InFixed assigns fixed windows of the given size.
func InFixed(size model.Timestamp) func(model.Timestamp) model.Window {
	return func(at model.Timestamp) model.Window {
		return model.Window{Start: at / size * size, End: at/size*size + size}
	}
}

// Windows for tests.
var (
	ShortSessions = windowing.Sessions{Gap: Ticks(6)}
	TenTicks      = windowing.Fixed{Size: Ticks(10)}
)

// Contents returns the complete encoded state of each key in memory.
func (s *Operator) Contents(t *testing.T) map[string][]byte {
	all := map[string][]byte{}
	s.Keys.Each(func(k backend.Entry) bool {
		b, err := s.Whole(k)
		if err != nil {
			t.Fatal(err)
		}
		all[backend.KeyOf(s.Keys.Keys, k).(string)] = b
		return true
	})
	return all
}

// postponed is like contents, but first postpones the window wakeups as evicting the keys would.
func (s *Operator) postponed(t *testing.T) map[string][]byte {
	if s.Postpone != nil {
		undo := s.Postpone()
		defer undo()
	}
	return s.Contents(t)
}

// LoadAll loads saved state into an operator with spilling disabled.
func (kind Kind) LoadAll(t *testing.T, saved map[string][]byte) (*Operator, *backend.Store, error) {
	d := backend.NewStore(func(string) uint32 { return 1 }, 4, 0, 1)
	s := kind.Open(t, d)
	return s, d, d.Load(backendtest.SortedEntries(saved, nil), backendtest.NeverCanceled)
}

// Reopen creates a spilling operator that resumes from the last checkpoint.
func (kind Kind) Reopen(t *testing.T, dir *backendtest.State, room int64, watermark model.Timestamp) (*Operator, *backend.Store) {
	d := dir.Open(room)
	s := kind.Open(t, d)
	if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
		t.Fatal(err)
	}
	s.RebuildAfterRestore(watermark, watermark)
	return s, d
}

// SameContents compares two results of [Operator.Contents].
func SameContents(t *testing.T, got, want map[string][]byte) {
	t.Helper()
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Fatalf("the keys have\n%x\nwant\n%x", got, want)
	}
}

// live runs a spilling operator through restarts and checkpoints, some of which fail. Each checkpoint must equal the
// state that an identical in-memory operator had when the checkpoint began. After each checkpoint, visit is called with
// both states.
func (kind Kind) live(t *testing.T, seed uint64, steps int, visit func(saved, contents map[string][]byte)) {
	r, dir := rand.New(rand.NewPCG(seed, 1)), backendtest.New()
	room := []int64{1, 8000, 40_000}[seed%3]
	now, watermark := model.Timestamp(100), model.Timestamp(0)
	s, d := kind.Reopen(t, dir, room, watermark)
	twin := kind.Open(t, nil)
	twin.RebuildAfterRestore(watermark, watermark)
	var frozen map[string][]byte
	var taken []func()
	save := func(budget int, fails bool) {
		if !dir.Frozen {
			dir.Freeze()
			frozen = twin.postponed(t)
		} else if dir.Save(t, budget, fails) {
			loaded, _, err := kind.LoadAll(t, dir.Durable)
			if err != nil {
				t.Fatal(err)
			}
			SameContents(t, loaded.postponed(t), frozen)
			visit(dir.Durable, loaded.Contents(t))
		}
	}
	for range steps {
		switch n := r.IntN(100); {
		case n < 8 && kind.Retracts && len(taken) > 0:
			i := max(0, len(taken)-1-r.IntN(8))
			taken[i]()
			taken = slices.Delete(taken, i, i+1)
		case n < 70:
			key, at, v := []string{"a", "a", "a", "a", "b", "c"}[r.IntN(6)], now-model.Timestamp(r.IntN(3)*r.IntN(12)), r.IntN(1<<20)
			both := func(n int64) {
				s.Element(key, at, kind.Window(at), v, n)
				twin.Element(key, at, kind.Window(at), v, n)
			}
			both(1)
			taken = append(taken, func() { both(-1) })
		case n < 78:
			now += model.Timestamp(r.IntN(5) * r.IntN(5))
			watermark = now - 10
			for _, s := range []*Operator{s, twin} {
				s.Advance(0, watermark)
				s.AdvanceProcessingTime(watermark)
			}
		case n < 98:
			save(1+r.IntN(4), r.IntN(5) == 0)
		default:
			for range 2 { // the first checkpoint may have started before the latest changes
				for save(100, false); dir.Frozen; {
					save(100, false)
				}
			}
			if s, d = kind.Reopen(t, dir, room, watermark); r.IntN(3) == 0 { // simulate a clock that was ahead before the restart
				s.Hooks().RewindClock(watermark, Ticks(3))
				twin.Hooks().RewindClock(watermark, Ticks(3))
			}
		}
		if s.Op.Err() != nil || d.Failure() != nil {
			t.Fatal(s.Op.Err(), d.Failure())
		}
	}
	s.Advance(0, model.MaxTimestamp)
	twin.Advance(0, model.MaxTimestamp)
	for range 4 {
		save(100, false)
	}
	if len(frozen) == 0 && len(dir.Durable) > 0 {
		t.Fatalf("%d entries are left at the end", len(dir.Durable))
	}
}

// PartsIn returns the sorted storage keys of the saved entries that hold a part of a large key's state.
func PartsIn(saved map[string][]byte) (keys []string) {
	for _, k := range slices.Sorted(maps.Keys(saved)) {
		if v := saved[k]; len(v) > 0 && v[0] == 254 {
			keys = append(keys, k)
		}
	}
	return keys
}

// CheckLargeKeysAreSavedAsTheyAre compares the checkpoints of random runs with the state in memory.
func CheckLargeKeysAreSavedAsTheyAre(t *testing.T, kinds []Kind) {
	for _, kind := range kinds {
		t.Run(kind.Name, func(t *testing.T) {
			most := 0
			for seed := range uint64(*journalSeeds) {
				kind.live(t, seed, 500, func(saved, _ map[string][]byte) { most = max(most, len(PartsIn(saved))) })
			}
			if most < 4 {
				t.Errorf("no checkpoint had more than %d parts", most)
			}
		})
	}
}
