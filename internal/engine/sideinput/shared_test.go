package sideinput

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

type intPair = model.KV[int, int]

// A sideStage holds the tasks of a transform that views one table as a map, a multimap and a list. The tasks save their
// state to the same store.
type sideStage struct {
	t       interface{ Fatalf(string, ...any) }
	disk    *backendtest.State
	schemas map[string][]string
	tasks   []*Operator
	paging  []*backend.SpillConfig
	saved   []backend.Changes // the changes saved by uncommitted checkpoints
	pool    backend.Pool      // set if the stage stands for one key group of a distributed runner
}

// peersNeedingAllWindows simulates peer tasks whose watermarks never pass a window, so they need all windows.
type peersNeedingAllWindows struct{ sync.Mutex }

func (*peersNeedingAllWindows) Passed(uint32, int, model.Timestamp) model.Timestamp {
	return model.MinTimestamp
}

func newSideStage(t interface{ Fatalf(string, ...any) }) *sideStage {
	return &sideStage{t: t, disk: backendtest.New(), schemas: map[string][]string{}}
}

func threeViews() (ins []*SideInput) {
	ints, pairs := reflect.TypeFor[int](), reflect.TypeFor[intPair]()
	ins = slices.Concat(
		NewSideView[intPair, SideContents, []int](ints, func(s EqualFunc) SideContents { return NewSideMap[int, int](s) }, nil).Inputs,
		NewSideView[intPair, SideContents, []int](ints, func(s EqualFunc) SideContents { return NewSideMultimap[int, int](s) }, nil).Inputs,
		NewSideView[intPair, SideContents, []int](pairs, func(s EqualFunc) SideContents { return NewSideList[intPair](s) }, nil).Inputs)
	ins[0].Keyed, ins[0].Single, ins[1].Keyed, ins[2].Appends = true, true, true, true
	for _, in := range ins {
		in.Encode, _ = coder.ForType(in.Equal)
	}
	return ins
}

func newTableTask(d *backend.Store, index, of int) *Operator {
	table := &model.Collection{Windowing: &model.Windowing{Grouped: true, Retractions: true, Assigned: true}}
	n := &model.Node{Name: "with", Class: model.Exchange, Inputs: []*model.Collection{{Windowing: &model.Windowing{}}, table, table, table}}
	cfg := engine.Config{Context: context.Background(), Index: index, Of: of, KeyGroups: 4, Store: d}
	return newSideInputOp(engine.NewStandaloneOp(n, cfg), threeViews(), bufferedElementsOpsFor[int]())
}

var sideCellNames = []string{"with/waiting", "with/watermarks", "with/side input 1", "with/side input 2", "with/side input 3"}

// start starts one task per memory budget, from the last checkpoint. A task with a negative budget has no peers.
func (s *sideStage) start(memory ...int64) error {
	s.disk.Now, s.tasks, s.paging, s.saved = map[string][]byte{}, nil, nil, nil
	maps.Copy(s.disk.Now, s.disk.Durable)
	for i, n := range memory {
		d := backend.NewStore(func(cell string) uint32 { return uint32(1 + slices.Index(sideCellNames, cell)) }, 4, i, len(memory))
		d.EnableSchemaMigration(func(cell string) []string { return s.schemas[cell] })
		d.SaveOwnCopy(s.pool)
		s.paging = append(s.paging, &backend.SpillConfig{Store: s.disk, Bytes: n})
		if n >= 0 {
			d.EnableSpilling(s.paging[i])
		}
		s.tasks = append(s.tasks, newTableTask(d, i, len(memory)))
		if n >= 0 {
			d.SetPeers(&peersNeedingAllWindows{})
		}
		if err := errors.Join(d.Err(), d.Load(s.entries, func() error { return nil })); err != nil {
			return err
		}
		s.tasks[i].RebuildAfterRestore(0, 0)
	}
	s.tasks[0].op.Store().Schemas(func(id uint32, schemas []string) { s.schemas[sideCellNames[id-1]] = schemas })
	return nil
}

func (s *sideStage) mustStart(memory ...int64) {
	if err := s.start(memory...); err != nil {
		s.t.Fatalf("%v", err)
	}
}

type sortedKeys struct {
	keys   []string
	values map[string][]byte
	at     int
}

func (s *sideStage) entries(start, end []byte) backend.Entries {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(s.disk.Now)), func(k string) bool { return k < string(start) || k >= string(end) })
	return &sortedKeys{keys, s.disk.Now, -1}
}

func (e *sortedKeys) Next() bool    { e.at++; return e.at < len(e.keys) }
func (e *sortedKeys) Key() []byte   { return []byte(e.keys[e.at]) }
func (e *sortedKeys) Value() []byte { return e.values[e.keys[e.at]] }
func (*sortedKeys) Close() error    { return nil }
func (e *sortedKeys) Seek(key []byte) (ok bool) {
	e.at, _ = slices.BinarySearch(e.keys, string(key))
	return e.at < len(e.keys)
}

func takePair(task *Operator, key, value int, back bool) {
	for _, t := range task.replicas {
		t.applyElement(&model.Meta{Window: model.GlobalWindow, Pane: model.Pane{Retraction: back}}, &intPair{Key: key, Value: value})
	}
	task.EvictExcess()
}

func (s *sideStage) take(key, value int, back bool) {
	for _, task := range s.tasks {
		takePair(task, key, value, back)
	}
}

func (s *sideStage) freeze() {
	for _, task := range s.tasks {
		task.op.Store().Freeze()
	}
}

// save saves the state of all tasks and returns the number of changes.
func (s *sideStage) save() (n int) {
	for _, task := range s.tasks {
		d := task.op.Store()
		if _, err := d.Save(operatortest.AmpleMemoryBudget); err != nil {
			s.t.Fatalf("%v", err)
		}
		c := d.Changes()
		s.saved, n = append(s.saved, c), n+c.Len()
	}
	return n
}

// apply makes the saved but uncommitted changes readable by the tasks.
func (s *sideStage) apply() {
	for _, c := range s.saved {
		for start, end := range c.Drops() {
			maps.DeleteFunc(s.disk.Now, func(k string, _ []byte) bool { return k >= string(start) && k < string(end) })
		}
		for k := range c.DeletedKeys() {
			delete(s.disk.Now, string(k))
		}
		for k, v := range c.Puts() {
			s.disk.Now[string(k)] = v
		}
	}
	s.saved = nil
}

func (s *sideStage) commit() {
	s.apply()
	s.disk.Durable = maps.Clone(s.disk.Now)
	for _, task := range s.tasks {
		task.op.Store().NotifyCommitted()
		task.EvictExcess()
	}
}

func (s *sideStage) checkpoint() (changes int) {
	s.freeze()
	changes = s.save()
	s.commit()
	return changes
}

func viewsOf(task *Operator) (*SideMap[int, int], *SideMultimap[int, int], *SideList[intPair]) {
	at := func(i int) SideContents { return task.replicas[i].contents(model.GlobalWindow) }
	return at(0).(*SideMap[int, int]), at(1).(*SideMultimap[int, int]), at(2).(*SideList[intPair])
}

// formatSideInputViews returns a task's view of the side input, for the given keys.
func formatSideInputViews(task *Operator, inOrder bool, keys ...int) string {
	byKey, multi, list := viewsOf(task)
	var one, many, asked []string
	for k, v := range byKey.All() {
		one = append(one, fmt.Sprint(k, "=", v))
	}
	for k, values := range multi.All() {
		many = append(many, fmt.Sprint(k, values))
	}
	for _, k := range keys {
		v, ok := byKey.Get(k)
		asked = append(asked, fmt.Sprint(k, v, ok, multi.Get(k)))
	}
	if !inOrder {
		slices.Sort(one)
		slices.Sort(many)
	}
	_, n := byKey.FindDuplicateKey()
	defer task.EvictExcess()
	return fmt.Sprint(byKey.Len(), one, n > 0, multi.Len(), many, list.Values(), asked)
}

// The reference is a task that saves nothing.
func TestSharedSideInputsMatchInMemorySideInputs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, key := newSideStage(t), rapid.IntRange(0, 11)
		memories := rapid.SliceOfN(rapid.SampledFrom([]int64{operatortest.AmpleMemoryBudget, operatortest.AmpleMemoryBudget, 0, 3000}), 1, 3)
		if rapid.Bool().Draw(t, "all fits") {
			memories = rapid.SliceOfN(rapid.Just[int64](operatortest.AmpleMemoryBudget), 1, 3)
		}
		var rows [][3]int
		var frozen, durable int // the number of rows in the pending checkpoint and in the last durable checkpoint
		var want *Operator
		paged, crossed, saved := false, false, false
		start := func() {
			memory := memories.Draw(t, "memory")
			s.mustStart(memory...)
			paged = paged || slices.Min(memory) < operatortest.AmpleMemoryBudget
			rows, want, crossed, saved = rows[:durable], newTableTask(nil, 0, 1), false, false
			for _, r := range rows {
				takePair(want, r[0], r[1], r[2] == 0)
			}
		}
		start()
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			switch step := rapid.IntRange(0, 15).Draw(t, "step"); {
			case step < 9:
				r := [3]int{key.Draw(t, "key"), step % 2, step / 4}
				rows = append(rows, r)
				takePair(want, r[0], r[1], r[2] == 0)
				s.take(r[0], r[1], r[2] == 0)
			case step == 9:
				start()
			case !crossed:
				s.freeze()
				frozen, crossed, saved = len(rows), true, false
			case !saved:
				s.save()
				saved = true
			case step == 10:
				s.apply()
			case step == 11: // the checkpoint fails
				crossed = false
			default:
				s.commit()
				durable, crossed = frozen, false
			}
			keys := rapid.SliceOfN(key, 0, 3).Draw(t, "asked")
			for i, task := range s.tasks {
				if got, want := formatSideInputViews(task, !paged, keys...), formatSideInputViews(want, !paged, keys...); got != want || task.op.Failed() {
					t.Fatalf("task %d shows\n%s, want\n%s; %v", i, got, want, task.op.Err())
				}
			}
		}
	})
}

// sideStageWithKeys returns a stage whose tasks have checkpointed n keys.
func sideStageWithKeys(t *testing.T, n int, memory ...int64) *sideStage {
	s := newSideStage(t)
	s.mustStart(memory...)
	for k := range n {
		s.take(k*7%n, k, false)
	}
	s.checkpoint()
	return s
}

func TestSideInputsAreCheckpointedIncrementallyAndOnce(t *testing.T) {
	s := sideStageWithKeys(t, 100, operatortest.AmpleMemoryBudget, operatortest.AmpleMemoryBudget, operatortest.AmpleMemoryBudget)
	if n := len(s.disk.Now); n != 101+101+2 {
		t.Errorf("%d entries are saved", n)
	}
	s.take(100, 0, false)
	if n := s.checkpoint(); n != 3*2 {
		t.Errorf("a new row makes %d changes, want a head and a piece for each view", n)
	}
	if n := s.checkpoint(); n != 0 {
		t.Errorf("got %d changes without a new row", n)
	}
	s.mustStart(operatortest.AmpleMemoryBudget, operatortest.AmpleMemoryBudget)
	if n := s.checkpoint(); n != 3 {
		t.Errorf("a restart makes %d changes, want the heads", n)
	}
}

func TestSideInputsGoFromWholeValuesToPiecesAndBack(t *testing.T) {
	s := sideStageWithKeys(t, 20, -1, -1, -1)
	want := formatSideInputViews(s.tasks[0], true)
	s.mustStart(operatortest.AmpleMemoryBudget, operatortest.AmpleMemoryBudget)
	s.checkpoint()
	if n := len(s.disk.Now); n != 21+21+2 {
		t.Errorf("%d entries are saved", n)
	}
	s.mustStart(-1, -1, -1, -1)
	s.disk.Now = map[string][]byte{} // converting the storage format writes the state from scratch
	s.checkpoint()
	if n := len(s.disk.Now); n != 4*3 {
		t.Errorf("%d entries are saved", n)
	}
	s.mustStart(-1, -1)
	if got := formatSideInputViews(s.tasks[1], true); got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
}

func TestSideInputThatLacksAPieceIsRejected(t *testing.T) {
	s := sideStageWithKeys(t, 3, operatortest.AmpleMemoryBudget)
	all := s.disk.Durable
	for k := range all {
		s.disk.Durable = maps.Clone(all)
		delete(s.disk.Durable, k)
		if err := s.start(operatortest.AmpleMemoryBudget); err == nil || !strings.Contains(err.Error(), "chunk") {
			t.Errorf("without %x: %v", k, err)
		}
	}
}

func sideStageFromSample(t *testing.T, file string) (_ *sideStage, shown string) {
	var sample struct {
		Schemas map[string][]string
		Entries map[string]string
		Shown   string
	}
	text, err := os.ReadFile(file)
	if err = errors.Join(err, json.Unmarshal(text, &sample)); err != nil {
		t.Fatal(err)
	}
	s := newSideStage(t)
	s.schemas, s.disk.Durable = sample.Schemas, map[string][]byte{}
	for k, v := range sample.Entries {
		key, _ := hex.DecodeString(k)
		s.disk.Durable[string(key)], _ = hex.DecodeString(v)
	}
	return s, sample.Shown
}

// The stored sample must never be regenerated.
func TestStoredPiecesOfSideInputsOpen(t *testing.T) {
	s, want := sideStageFromSample(t, "testdata/sidepieces.json")
	s.mustStart(operatortest.AmpleMemoryBudget, operatortest.AmpleMemoryBudget, operatortest.AmpleMemoryBudget)
	if got := formatSideInputViews(s.tasks[2], true); got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
}
