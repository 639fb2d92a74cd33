package savepoint_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// keyOf assigns half of the numbers to two hot keys, and spreads the rest over many other keys.
func keyOf(n int) int {
	if n%2 == 0 {
		return n % 4
	}
	return n % 3000
}

// collections declares a state cell of each kind that can be saved in several parts.
type collections struct {
	last  state.Value[int]
	bag   state.Bag[int]
	table state.Map[int, int]
	set   state.Set[int]
	multi state.Multimap[int, int]
	list  state.OrderedList[int]
}

func newCollections() collections {
	return collections{
		state.NewValue[int]("last"), state.NewBag[int]("bag"), state.NewMap[int, int]("table"),
		state.NewSet[int]("set"), state.NewMultimap[int, int]("multi"), state.NewOrderedList[int]("list"),
	}
}

func (c collections) cells() []state.Cell {
	return []state.Cell{c.last, c.bag, c.table, c.set, c.multi, c.list}
}

func (c collections) add(s state.Scope, n int) {
	c.last.Set(s, n)
	c.bag.Add(s, n)
	c.table.Put(s, n%5000, n)
	c.set.Add(s, n)
	c.multi.Add(s, n%700, n)
	c.list.Add(s, model.Timestamp(n*7%9000), n)
	if n%20 == 0 {
		c.table.Remove(s, (n+400)%5000)
		c.set.Remove(s, n-1004)
		c.list.ClearRange(s, model.Timestamp(n%9000), model.Timestamp(n%9000+9))
	}
}

// json returns the state in the format that the "millrace state" command prints.
func (c collections) json(s state.Scope) string {
	var table, multi, list []string
	for k, v := range c.table.All(s) {
		table = append(table, fmt.Sprintf(`{"key":%d,"value":%d}`, k, v))
	}
	for k := range c.multi.Keys(s) {
		multi = append(multi, fmt.Sprintf(`{"key":%d,"values":%s}`, k, toJSON(slices.Collect(c.multi.Values(s, k)))))
	}
	for at, v := range c.list.All(s) {
		list = append(list, fmt.Sprintf(`{"timestamp":"%v","value":%d}`, at, v))
	}
	return fmt.Sprintf(`{"bag":%s,"last":%d,"list":[%s],"multi":[%s],"set":%s,"table":[%s]}`, toJSON(slices.Collect(c.bag.All(s))), c.last.Get(s),
		strings.Join(list, ","), strings.Join(multi, ","), toJSON(slices.Collect(c.set.All(s))), strings.Join(table, ","))
}

func toJSON(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

func allForms(in model.PCollection[int]) {
	keyed, c := transforms.KeyBy(in, keyOf), newCollections()
	transforms.DoKeyed(keyed, c.cells(), func(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
		c.add(e, e.Value)
		return nil
	}, model.Name("cells"))
	fixed := transforms.Window(keyed, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
	transforms.GroupByKey(fixed, model.Name("groups"))
	transforms.CombinePerKey(fixed, transforms.Sum[int], model.Name("sums"))
	transforms.GroupByKey(transforms.Window(keyed, model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}}), model.Name("sessions"))
}

// TestSpilledStateIsReadCompletely reads spilled state both as typed values and as JSON, and compares it with the
// values computed from the input.
func TestSpilledStateIsReadCompletely(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large state")
	const end = 6000
	var from *savepoint.Savepoint
	for restore, n := "", 2000; n <= end; n += 2000 { // each restart adds to the journals
		from = runAndSave(t, direct.Checkpoints{Memory: 256 << 10, Restore: restore}, n, allForms)
		restore = from.Path()
	}
	groups := map[int][]int{}
	for n := range end {
		groups[keyOf(n)] = append(groups[keyOf(n)], n)
	}
	want := map[string]map[int]string{"cells": {}, "groups": {}, "sums": {}, "sessions": {}}
	for key, group := range groups {
		c, sum := newCollections(), 0
		local := state.NewLocal(c.cells()...)
		for _, n := range group {
			c.add(local, n)
			sum += n
		}
		want["cells"][key], want["groups"][key], want["sessions"][key], want["sums"][key] = c.json(local), toJSON(group), toJSON(group), toJSON(sum)
	}
	compare := func(how string, got map[string]map[int]string) {
		for name := range want {
			if !maps.Equal(got[name], want[name]) {
				t.Errorf("%s of %s:\n%.2000s", how, name, cmp.Diff(want[name], got[name]))
			}
		}
	}

	typed := map[string]map[int]string{"cells": {}, "groups": {}, "sums": {}, "sessions": {}}
	check(t, run(t, func(p *model.Pipeline) {
		c := newCollections()
		collect(savepoint.ReadKeyed(p, from, "cells", c.cells(), func(k *savepoint.Keyed[int], out transforms.Output[model.KV[int, string]]) error {
			out.Emit(model.KVOf(k.Key, c.json(k)))
			return nil
		}), typed["cells"])
		for _, name := range []string{"groups", "sessions"} {
			lists := savepoint.ReadAccumulators[int](p, from, name, func(a, b []int) []int { return append(a, b...) })
			collect(transforms.Map(lists, func(a savepoint.Accumulator[int, []int]) model.KV[int, string] {
				return model.KVOf(a.Key, toJSON(slices.Sorted(slices.Values(a.Value))))
			}), typed[name])
		}
		collect(transforms.Map(savepoint.ReadAccumulators[int](p, from, "sums", transforms.Add[int]), func(a savepoint.Accumulator[int, int]) model.KV[int, string] {
			return model.KVOf(a.Key, toJSON(a.Value))
		}), typed["sums"])
	}))
	compare("typed read", typed)

	c, err := inspect.Open(from.Path())
	check(t, err)
	defer c.Close()
	exported, looked, forms := map[string]map[int]string{}, map[string]map[int]string{}, map[string]bool{}
	for _, s := range c.States {
		name := s.Transform.Name
		if exported[name] == nil {
			exported[name], looked[name] = map[int]string{}, map[int]string{}
		}
		check(t, s.Export(storeRecord(exported[name])))
		for key := range groups {
			check(t, s.Get(fmt.Append(nil, key), storeRecord(looked[name])))
		}
		check(t, s.Scan(0, backend.DefaultKeyGroups, nil, false, func(e *backend.StoredEntry) error {
			forms[name] = forms[name] || len(e.Values) > 1 || len(e.Journal) > 1
			return nil
		}))
	}
	compare("export", exported)
	compare("lookup", looked)
	for name := range want {
		if !forms[name] {
			t.Errorf("%s has no entry in several parts or segments, so the test does not cover them", name)
		}
	}
}

func storeRecord(into map[int]string) func(*inspect.Record) error {
	return func(r *inspect.Record) error {
		var key, sum int
		var list []int
		if err := json.Unmarshal(r.Key, &key); err != nil || into[key] != "" {
			return fmt.Errorf("invalid or duplicate key %s", r.Key)
		}
		switch {
		case len(r.Cells) > 0:
			into[key] = toJSON(r.Cells)
		case r.PartialValues != nil:
			if err := json.Unmarshal([]byte(toJSON(r.PartialValues)), &list); err != nil {
				return err
			}
			for _, n := range list {
				sum += n
			}
			into[key] = toJSON(sum)
		case json.Unmarshal(r.Value, &list) == nil:
			into[key] = toJSON(slices.Sorted(slices.Values(list)))
		default:
			into[key] = string(r.Value)
		}
		return nil
	}
}

func TestStateOfAnOlderSchemaIsMigrated(t *testing.T) {
	type before struct{ N int32 }
	type after struct {
		Total int64 `millrace:"was=N"`
	}
	first := runAndSave(t, direct.Checkpoints{}, 2, func(in model.PCollection[int]) {
		kept, dropped := state.NewValue[before]("kept"), state.NewValue[int]("dropped")
		transforms.DoKeyed(transforms.KeyBy(in, keyOf), []state.Cell{dropped, kept}, func(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
			kept.Set(e, before{10})
			dropped.Set(e, 1)
			return nil
		}, model.Name("cells"))
	})
	kept := state.NewValue[after]("kept")
	second := runAndSave(t, direct.Checkpoints{Restore: first.Path(), AllowDropped: true}, 3, func(in model.PCollection[int]) {
		transforms.DoKeyed(transforms.KeyBy(in, keyOf), []state.Cell{kept}, func(_ context.Context, e *transforms.Keyed[int, int], _ transforms.Output[int]) error {
			kept.Set(e, after{20})
			return nil
		}, model.Name("cells"))
	})
	got := map[int]int{}
	check(t, run(t, func(p *model.Pipeline) {
		collect(savepoint.ReadKeyed(p, second, "cells", []state.Cell{kept}, func(k *savepoint.Keyed[int], out transforms.Output[pair]) error {
			out.Emit(model.KVOf(k.Key, int(kept.Get(k).Total)))
			return nil
		}), got)
	}))
	if want := map[int]int{0: 10, 1: 10, 2: 20}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	c, err := inspect.Open(second.Path())
	check(t, err)
	defer c.Close()
	printed := map[int]string{}
	check(t, c.States[0].Export(storeRecord(printed)))
	if want := map[int]string{0: `{"kept":{"N":10}}`, 1: `{"kept":{"N":10}}`, 2: `{"kept":{"Total":20}}`}; !maps.Equal(printed, want) {
		t.Errorf("got %v, want %v", printed, want)
	}
}
