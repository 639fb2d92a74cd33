package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Successive versions of a struct that counts words and their letters. It is used as an accumulator, as a buffered
// element and as a value in a state cell.
type (
	sizes1 struct {
		N     int32
		Total int64
	}
	sizes2 struct { // one field is renamed and widened
		Count int64 `millrace:"was=N"`
		Total int64
	}
	sizes3 struct { // the two fields swap names
		Count int64 `millrace:"was=Total"`
		Total int64 `millrace:"was=Count"`
	}
	sizes4 struct{ Count, Total int64 } // the tags are removed
)

type sizes[S any] interface {
	plus(words, letters int64) S
	parts() (words, letters int64)
}

func (s sizes1) plus(w, l int64) sizes1 { return sizes1{s.N + int32(w), s.Total + l} }
func (s sizes2) plus(w, l int64) sizes2 { return sizes2{s.Count + w, s.Total + l} }
func (s sizes3) plus(w, l int64) sizes3 { return sizes3{s.Count + l, s.Total + w} }
func (s sizes4) plus(w, l int64) sizes4 { return sizes4{s.Count + l, s.Total + w} }
func (s sizes1) parts() (int64, int64)  { return int64(s.N), s.Total }
func (s sizes2) parts() (int64, int64)  { return s.Count, s.Total }
func (s sizes3) parts() (int64, int64)  { return s.Total, s.Count }
func (s sizes4) parts() (int64, int64)  { return s.Total, s.Count }

// Successive versions of the key type.
type (
	wordKey1 struct{ Word string }
	wordKey2 struct {
		Text string `millrace:"was=Word"`
	}
	wordKey3 struct{ Text string }
)

func key1(w string) wordKey1 { return wordKey1{w} }
func key2(w string) wordKey2 { return wordKey2{w} }
func key3(w string) wordKey3 { return wordKey3{w} }

type sizing[S sizes[S]] struct{}

func (sizing[S]) New() (zero S)     { return zero }
func (sizing[S]) Add(a, b S) S      { return a.plus(b.parts()) }
func (sizing[S]) Merge(a, b S) S    { return a.plus(b.parts()) }
func (sizing[S]) Result(a S) string { return fmt.Sprint(a.parts()) }

func sizesVersion[S sizes[S], K comparable](key func(string) K) version {
	return version{"", 2, func(folder string, words model.PCollection[string]) {
		var by sizing[S]
		each := transforms.Map(words, func(w string) model.KV[K, S] { return model.KVOf(key(w), by.New().plus(1, int64(len(w)))) })
		hours := transforms.Window(each, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
		combined := transforms.CombinePerKey(hours, func() model.Combiner[S, S, string] { return by }, model.Name("combined"))
		putAs(folder, "out-combined", combined)
		putAs(folder, "out-grouped", transforms.Map(transforms.GroupByKey(hours, model.Name("grouped")), func(kv model.KV[K, iter.Seq[S]]) string {
			sum := by.New()
			for s := range kv.Value {
				sum = by.Add(sum, s)
			}
			return fmt.Sprint(kv.Key, by.Result(sum))
		}))
		cell := state.NewMap[K, S]("so far")
		putAs(folder, "out-kept", transforms.DoKeyed(each, []state.Cell{cell}, func(_ context.Context, e *transforms.Keyed[K, S], out transforms.Output[string]) error {
			cell.Put(e, e.Key, by.Add(cell.Get(e, e.Key), e.Value))
			out.Emit(fmt.Sprint(e.Key, by.Result(cell.Get(e, e.Key))))
			return nil
		}, model.Name("kept")))
	}}
}

func (v version) planDiff(t *testing.T, folder string) *runners.PlanDiff {
	t.Helper()
	var p model.Pipeline
	v.build(folder, transforms.Map(crashInput(&p, folder), func(w string) string { return w }, model.Name("watch")))
	diff, err := millrace.Diff(t.Context(), &p, checkpointingOptions(folder))
	if err != nil {
		t.Fatal(err)
	}
	return diff
}

// diff is like planDiff, but fails if the job would not start.
func (v version) diff(t *testing.T, folder string) *runners.PlanDiff {
	t.Helper()
	diff := v.planDiff(t, folder)
	if err := diff.Err(false); err != nil {
		t.Fatal(err)
	}
	return diff
}

func (v version) runAWhile(t *testing.T, folder string) {
	t.Helper()
	o := checkpointingOptions(folder)
	o.StateMemory = 1 << 16
	// Read only a few words, so that many keys keep the encoding of earlier versions.
	if err := v.run(t, folder, o, 200); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
}

func TestRenamedFieldsKeepTheirValues(t *testing.T) {
	folder, undisturbed := fixture(t, 10_000), fixture(t, 10_000)
	first, swapped, last := sizesVersion[sizes1](key1), sizesVersion[sizes3](key2), sizesVersion[sizes4](key3)
	for i, v := range []version{first, sizesVersion[sizes2](key2), swapped, swapped, last} {
		if err := v.diff(t, folder).Lost(); err != nil {
			t.Errorf("start %d: %v", i, err)
		}
		v.runAWhile(t, folder)
	}
	if err := errors.Join(last.run(t, folder, checkpointingOptions(folder), -1), first.run(t, undisturbed, millrace.Options{}, -1)); err != nil {
		t.Fatal(err)
	}
	if got, want := committed(t, folder), committed(t, undisturbed); !slices.Equal(got, want) || len(want) != 11_000 {
		t.Errorf("%d lines were committed, want %d: %s", len(got), len(want), firstDifference(got, want))
	}
}

func TestARenameWithoutATagMustBeAllowedOnce(t *testing.T) {
	folder := fixture(t, 10_000)
	sizesVersion[sizes1](key1).runAWhile(t, folder)
	untagged := sizesVersion[sizes4](key2)
	diff := untagged.planDiff(t, folder)
	got := fmt.Sprint(diff, diff.Lost())
	for _, want := range []string{
		"\n        the key: the field Text was called Word\n",
		"\n        lost: the saved field N (int32) has no counterpart\n",
		"\nlost: 5 saved fields without a counterpart, 5 new fields that start at zero\n",
		": state combined/pending: the new field Count (int64) starts at zero; if it was called N, give it the tag `millrace:\"was=N\"`\n",
		`: the map "so far": the saved field N (int32) has no counterpart`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in\n%s", want, got)
		}
	}

	o := checkpointingOptions(folder)
	if err := untagged.run(t, folder, o, 200); err == nil || !strings.Contains(err.Error(), "give it the tag `millrace:\"was=N\"`") {
		t.Fatalf("the job has ended with %v", err)
	}
	o.AllowDroppedState = true
	if err := untagged.run(t, folder, o, 200); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if err := untagged.diff(t, folder).Lost(); err != nil {
		t.Errorf("the next deployment still reports lost state: %v", err)
	}
}
