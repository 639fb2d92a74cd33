package dofn

import (
	"fmt"
	"maps"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

const valueLifetime = 80

// An expiringJob has one expiring value for each key. An element reads it, and replaces it unless the element is 0.
type expiringJob struct {
	*keyedTest[int]
	t         interface{ Fatal(...any) }
	disk      *backendtest.State
	schemas   map[string][]string
	watermark model.Timestamp
	lastRead  int
}

// An expiringVersion is a version of that job. Only the zero value sweeps.
type expiringVersion struct {
	hasLongRows, hasCallback bool
	otherCell                bool // it replaces the expiring one
}

func newExpiringJob(t interface{ Fatal(...any) }, budget int64, version expiringVersion) *expiringJob {
	j := &expiringJob{t: t, disk: backendtest.New(), schemas: map[string][]string{}}
	j.start(budget, version)
	return j
}

func (j *expiringJob) start(budget int64, version expiringVersion) {
	store := j.disk.Open(budget)
	stored := maps.Clone(j.schemas)
	store.EnableSchemaMigration(func(name string) []string { return stored[name] })
	j.disk.Paging.Sweeps = !version.hasLongRows

	value := state.NewValue[int]("value", state.ExpireAfterEventTime(operatortest.Ticks(valueLifetime)))
	if version.otherCell {
		value = state.NewValue[int]("other")
	}
	j.keyedTest = newKeyedTestIn(store, j.t, operatortest.Global(), []state.Cell{value}, func(_ *keyedTest[int], s state.Scope) KeyedCalls[string, int] {
		calls := KeyedCalls[string, int]{Process: func(_ *model.Meta, e *engine.KeyedElement[string, int]) error {
			j.lastRead = value.Get(s)
			if e.Value != 0 {
				value.Set(s, e.Value)
			}
			return nil
		}}
		if version.hasCallback {
			calls.OnExpiry = func(*model.Meta, *KeyedFiring) error { return nil }
		}
		return calls
	})

	name := store.Upgrades()[0].Cell
	names := map[uint32]string{1: name, 2: name + " by time"}
	store.Schemas(func(id uint32, schemas []string) { j.schemas[names[id]] = schemas })
	if j.disk.Durable == nil {
		j.Advance(0, j.watermark)
		return
	}
	if err := store.Load(nil, backendtest.NeverCanceled); err != nil {
		j.t.Fatal(err)
	}
	j.rebuildAfterRestore(j.watermark, 0)
}

func (j *expiringJob) checkpoint() {
	if j.disk.Frozen {
		j.disk.Save(j.t, 1<<62, false)
	}
	j.disk.Freeze()
	j.disk.Save(j.t, 1<<62, false)
}

func (j *expiringJob) advance(by model.Timestamp) {
	j.watermark += by
	j.Advance(0, j.watermark)
}

func (j *expiringJob) swap(key string, value int) (previous int) {
	j.element(key, j.watermark, model.GlobalWindow, value)
	return j.lastRead
}

func (j *expiringJob) checkFailure() {
	if j.err() != nil || j.op.Store().Failure() != nil {
		j.t.Fatal(j.err(), j.op.Store().Failure())
	}
}

func TestExpiringValuesMatchAMapAndAreRemovedInTheEnd(t *testing.T) {
	type entry struct {
		value  int
		expiry model.Timestamp
	}
	budgets := rapid.SampledFrom([]int64{1, 1500, 5000, 1 << 20})
	versions := rapid.SampledFrom([]expiringVersion{{}, {}, {}, {hasLongRows: true}, {hasCallback: true}})
	rapid.Check(t, func(t *rapid.T) {
		j := newExpiringJob(t, budgets.Draw(t, "budget"), versions.Draw(t, "version"))
		want := map[string]entry{}
		t.Repeat(map[string]func(*rapid.T){
			"elements": func(t *rapid.T) {
				first, value := rapid.IntRange(0, 40).Draw(t, "first key"), rapid.IntRange(0, 3).Draw(t, "value")
				for n := range rapid.IntRange(1, 30).Draw(t, "keys") {
					key := strconv.Itoa(first + n)
					if want[key].expiry <= j.watermark {
						delete(want, key)
					}
					if got := j.swap(key, value); got != want[key].value {
						t.Fatalf("key %s has %d at %d, want %v", key, got, j.watermark, want[key])
					}
					if value != 0 {
						want[key] = entry{value, j.watermark + valueLifetime}
					}
				}
			},
			"watermark": func(t *rapid.T) {
				j.advance(rapid.SampledFrom([]model.Timestamp{1, 7, 39, 79, 80, 1000}).Draw(t, "advance"))
			},
			"freeze": func(*rapid.T) {
				if !j.disk.Frozen {
					j.disk.Freeze()
				}
			},
			"save": func(t *rapid.T) {
				if j.disk.Frozen {
					j.disk.Save(t, rapid.IntRange(1, 50).Draw(t, "entries"), rapid.IntRange(0, 2).Draw(t, "fails") == 0)
				}
			},
			"restart": func(t *rapid.T) {
				j.checkpoint()
				j.start(budgets.Draw(t, "budget"), versions.Draw(t, "version"))
			},
			"": func(*rapid.T) { j.checkFailure() },
		})

		// Keys of earlier versions are loaded a few at a time.
		j.checkpoint()
		for range 200 {
			j.advance(valueLifetime)
		}
		j.checkpoint()
		j.checkFailure()
		if len(j.disk.Durable) > 0 {
			t.Fatalf("entries remain: %x", j.disk.Durable)
		}
	})
}

func TestSpilledKeysExpireWithoutAnIndexOrPointReadsDespiteRestarts(t *testing.T) {
	const keys = 500
	j := newExpiringJob(t, 1, expiringVersion{})
	for key := range keys {
		j.swap(strconv.Itoa(key), 1)
	}

	for j.watermark < valueLifetime+valueLifetime/2 {
		j.checkpoint()
		if j.watermark < valueLifetime && len(j.disk.Durable) != keys {
			t.Fatalf("%d entries at %d, want %d", len(j.disk.Durable), j.watermark, keys)
		}
		j.start(1, expiringVersion{})
		j.disk.Reads = 0
		j.advance(1)
		j.checkFailure()
		if j.disk.Reads > 0 {
			t.Fatalf("%d point reads", j.disk.Reads)
		}
	}
	j.checkpoint()
	if len(j.disk.Durable) > 0 {
		t.Errorf("%d entries remain half a lifetime after their expiry", len(j.disk.Durable))
	}
}

func TestAKeyOutlivesTheExpiryOfARemovedCell(t *testing.T) {
	for _, former := range []expiringVersion{{}, {hasLongRows: true}} {
		j := newExpiringJob(t, 1<<20, former)
		j.swap("kept", 1)
		j.swap("unused", 1)
		j.checkpoint()

		j.start(1<<20, expiringVersion{otherCell: true})
		j.swap("kept", 2)
		j.advance(valueLifetime)
		j.checkpoint()
		if got := j.swap("kept", 0); got != 2 || len(j.disk.Durable) != 1 {
			t.Errorf("after %+v: the value is %d, and the state is %x", former, got, j.disk.Durable)
		}
	}
}

// The sample has manifest format 8. Its key "a" was set to 7 at the time 5.
func TestAStoredSampleOfExpiringShortRowsResumes(t *testing.T) {
	sample := map[string][]byte{"\x00\x00\x00\x01\x00\x03\x01a": []byte("\x00\x00\n\x04\xaa\x01\x0e")}
	const indexSchema = `[{"index":"none","version":1}]`

	j := newExpiringJob(t, 1<<20, expiringVersion{})
	j.advance(5)
	j.swap("a", 7)
	j.checkpoint()
	index := fmt.Sprint(j.schemas[j.op.Store().Upgrades()[0].Cell+" by time"])
	if fmt.Sprint(j.disk.Durable) != fmt.Sprint(sample) || index != indexSchema {
		t.Errorf("the stored form has changed to %q, with the index %s", j.disk.Durable, index)
	}

	j.disk.Durable = sample
	j.start(1<<20, expiringVersion{})
	j.advance(valueLifetime - 1)
	before := j.swap("a", 0)
	j.advance(1)
	if after := j.swap("a", 0); before != 7 || after != 0 {
		t.Errorf("the value is %d before its expiry and %d at it, want 7 and 0", before, after)
	}
}
