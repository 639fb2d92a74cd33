package backend_test

import (
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
)

// timeIndexStateName is the name of the time index for the state named "cells".
const timeIndexStateName = "cells by time"

// TestStateWithoutAnIndexGetsOne saves state with spilling disabled, so the state has no time index. It then loads the
// state into a spilling store with memory for at most one key, and reads the keys in order of due time.
func TestStateWithoutAnIndexGetsOne(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := backendtest.New()
		d := s.Open(1)
		keys := openInts(d, "cells") // this state does not spill
		want := rapid.MapOf(rapid.IntRange(0, 100), rapid.IntRange(-50, 50)).Draw(t, "cells")
		for k, v := range want {
			p, _ := keys.Upsert(k)
			*p = v
		}
		s.Freeze()
		s.Save(t, 1<<62, false)
		schemas := map[string][]string{}
		d.Schemas(func(_ uint32, list []string) { schemas["cells"] = list })

		for _, known := range []bool{false, true} { // whether the state has an index already
			d = s.Open(1)
			d.EnableSchemaMigration(func(cell string) []string { return schemas[cell] })
			c := newDueTimeTable(t, d)
			if err := d.Load(nil, backendtest.NeverCanceled); err != nil {
				t.Fatal(err)
			}
			if c.Outdated() == known {
				t.Fatalf("index exists: %t; index rebuilt: %t", known, c.Outdated())
			}
			got := map[int]int{}
			last := model.MinTimestamp
			for c.NextDue(eventTime) < model.MaxTimestamp {
				if at := c.NextDue(eventTime); at < last {
					t.Fatalf("%v is due after %v", at, last)
				}
				last = c.NextDue(eventTime)
				c.LoadDueKeys(eventTime, backend.Never, last)
				maps.Copy(got, c.queue)
			}
			if !maps.Equal(got, want) || d.Failure() != nil {
				t.Fatalf("the due keys are %v, want %v; %v", got, want, d.Failure())
			}
			s.Freeze()
			s.Save(t, 1<<62, false)
			d.Schemas(func(id uint32, list []string) {
				if id == 2 {
					schemas[timeIndexStateName] = list
				}
			})
		}
		if of, ok := backend.IndexedStateName(timeIndexStateName, schemas[timeIndexStateName]); !ok || of != "cells" {
			t.Fatalf("the index belongs to %q, %t", of, ok)
		}
		if _, ok := backend.IndexedStateName(timeIndexStateName, schemas["cells"]); ok {
			t.Fatal("state with such a name is mistaken for an index")
		}
	})
}
