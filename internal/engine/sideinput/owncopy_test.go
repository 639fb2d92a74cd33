package sideinput

import (
	"crypto/sha256"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

type mapPool map[[sha256.Size]byte]*backend.Pooled

func (p mapPool) Intern(digest [sha256.Size]byte, candidate *backend.Pooled) *backend.Pooled {
	if p[digest] == nil {
		p[digest] = candidate
	}
	return p[digest]
}

// Each stage stands for a key group, which starts with whole values. Its reference is a task that saves nothing.
func TestKeyGroupsThatShareRowsDoNotSeeTheChangesOfOthers(t *testing.T) {
	thorough.LimitCases(t, 20)
	rapid.Check(t, func(t *rapid.T) {
		pool := mapPool{}
		groups := []*sideStage{newSideStage(t), newSideStage(t)}
		references := []*Operator{newTableTask(nil, 0, 1), newTableTask(nil, 0, 1)}
		for _, s := range groups {
			s.mustStart(-1)
		}
		for range rapid.IntRange(1, 150).Draw(t, "steps") {
			i := rapid.IntRange(0, 1).Draw(t, "key group")
			s := groups[i]
			switch step := rapid.IntRange(0, 11).Draw(t, "step"); step {
			case 0:
				s.checkpoint()
				s.pool = pool
				s.mustStart(-1)
			case 1, 2: // a snapshot replaces the state, or is never committed
				s.checkpoint()
				s.tasks[0].op.Store().MarkAllDirty()
				s.freeze()
				if s.save(); step == 1 {
					clear(s.disk.Now)
				} else {
					s.saved = nil
				}
				s.commit()
			case 3, 4, 5:
				s.checkpoint()
			default:
				key := rapid.IntRange(0, 3).Draw(t, "key")
				s.take(key, step%2, step > 9)
				takePair(references[i], key, step%2, step > 9)
			}
			for i, s := range groups {
				if got, want := formatSideInputViews(s.tasks[0], true, 0, 1), formatSideInputViews(references[i], true, 0, 1); got != want {
					t.Fatalf("key group %d shows\n%s, want\n%s", i, got, want)
				}
			}
		}
	})
}

func TestKeyGroupsSaveChangedKeysAndShareRows(t *testing.T) {
	pool := mapPool{}
	running, restored := sideStageWithKeys(t, 100, -1), sideStageWithKeys(t, 100, -1)
	for _, s := range []*sideStage{running, restored} {
		s.pool = pool
		s.mustStart(-1)
		s.checkpoint()
		s.take(100, 0, false)
		if n := s.checkpoint(); n != 3*2 {
			t.Errorf("a new row makes %d changes, want a header and a chunk for each view", n)
		}
	}
	restored.mustStart(-1)

	mapA, multimapA, _ := viewsOf(running.tasks[0])
	mapB, multimapB, _ := viewsOf(restored.tasks[0])
	for i := range 101 {
		if mapA.keyed.entries[i] != mapB.keyed.entries[i] || multimapA.keyed.entries[i] != multimapB.keyed.entries[i] {
			t.Fatalf("entry %d is in memory twice", i)
		}
	}
}

// The stored sample must never be regenerated.
func TestTheStoredCopyOfAKeyGroupOpens(t *testing.T) {
	s, want := sideStageFromSample(t, "testdata/owncopy.json")
	s.pool = mapPool{}
	s.mustStart(-1)
	if got := formatSideInputViews(s.tasks[0], true); got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
}
