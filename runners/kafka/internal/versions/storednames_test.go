package versions_test

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/sketches"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files of the selected tests")

type pairs = model.PCollection[model.KV[string, int]]

func pair(string, int, int) int              { return 0 }
func optional(string, int, int, bool) int    { return 0 }
func outer(string, int, int, bool, bool) int { return 0 }
func foreign(k string, _ int) string         { return k }
func keyOf(kv model.KV[string, int]) string  { return kv.Key }

func call(_ context.Context, kv model.KV[string, int]) (int, error) { return kv.Value, nil }

// builtins applies each stateful transform to an input with timestamps, and to one with windows.
var builtins = map[string]func(c, windowed pairs){
	"Async": func(c, _ pairs) {
		var letters transforms.DeadLetters[model.KV[string, int]]
		transforms.Async(c, transforms.Calls{AtOnce: 2, Timeout: time.Second}, call, letters.To())
	},
	"Changes": func(c, _ pairs) { transforms.Reshuffle(transforms.Changes(transforms.Table(c))) },
	"CoParDoKeyed": func(c, _ pairs) {
		inOrder := transforms.OrderByTime(c, nil)
		transforms.CoParDoKeyed(inOrder, inOrder, ignoresBothInputs{})
	},
	"CombineGlobally": func(_, w pairs) { transforms.CombineGlobally(transforms.Values(w), transforms.Mean[int]) },
	"CombineOver": func(c, _ pairs) {
		transforms.CombineOver(c, transforms.Preceding{Time: time.Hour}, transforms.Max[int])
	},
	"Count":         func(_, w pairs) { transforms.Count(transforms.Keys(w)) },
	"CountDistinct": func(_, w pairs) { transforms.CombinePerKey(w, sketches.CountDistinct[int]) },
	"Deduplicate":   func(c, _ pairs) { transforms.Deduplicate(c, keyOf, time.Hour) },
	"DetectSilence": func(c, _ pairs) { transforms.DetectSilence(c, time.Hour) },
	"Distinct":      func(_, w pairs) { transforms.Distinct(transforms.Keys(w)) },
	"ExpiringTable": func(c, _ pairs) { transforms.ExpiringTable(c, time.Hour) },
	"FillGaps": func(c, _ pairs) {
		transforms.FillGaps(c, transforms.Grid{Every: time.Minute, MaxGap: time.Hour}, transforms.Linear[int])
	},
	"FullJoin":          func(_, w pairs) { transforms.FullJoin(w, w, outer) },
	"GroupByKey":        func(_, w pairs) { transforms.GroupByKey(w) },
	"GroupIntoBatches":  func(c, _ pairs) { transforms.GroupIntoBatches(c, transforms.Batches{Values: 10}) },
	"GroupIntoSessions": func(c, _ pairs) { transforms.GroupIntoSessions(c, time.Minute, func(int) bool { return false }) },
	"Join":              func(_, w pairs) { transforms.Join(w, w, pair) },
	"JoinAsOf":          func(c, _ pairs) { transforms.JoinAsOf(c, c, optional) },
	"JoinByForeignKey":  func(c, _ pairs) { transforms.JoinByForeignKey(transforms.Table(c), transforms.Table(c), foreign, pair) },
	"JoinWithin":        func(c, _ pairs) { transforms.LeftJoinWithin(c, c, transforms.Within{After: time.Minute}, optional) },
	"LatestPerKey":      func(_, w pairs) { transforms.LatestPerKey(w) },
	"LatestRow":         func(c, _ pairs) { transforms.LatestRow(transforms.Table(c)) },
	"LimitRate":         func(c, _ pairs) { transforms.LimitRate(c, 10, time.Second) },
	"OrderByTime":       func(c, _ pairs) { transforms.OrderByTime(c, cmp.Compare[int]) },
	"Quantiles":         func(_, w pairs) { transforms.CombinePerKey(w, sketches.Quantiles[int](0.01, 0.5)) },
	"Reduce":            func(_, w pairs) { transforms.Reduce(w, transforms.Add[int]) },
	"SamplePerKey":      func(_, w pairs) { transforms.SamplePerKey(w, 3) },
	"SpreadHotKeys": func(_, w pairs) {
		a, b := transforms.SpreadHotKeys(w, w)
		transforms.GroupByKey(transforms.Flatten(a, b))
	},
	"Suppress": func(c, _ pairs) { transforms.Suppress(transforms.Table(c), triggers.AfterCount{N: 2}) },
	"TimeWeightedMean": func(c, _ pairs) {
		transforms.TimeWeightedMean(c, transforms.Grid{Every: time.Minute, MaxGap: time.Hour})
	},
	"Top":  func(_, w pairs) { transforms.CombinePerKey(w, transforms.Top(3, cmp.Compare[int])) },
	"Wait": func(_, w pairs) { transforms.Wait(w, w) },
	"MapWith": func(_, w pairs) {
		transforms.MapWith(w, transforms.AsMap(w), func(model.KV[string, int], transforms.MapView[string, int]) int { return 0 })
	},
}

type ignoresBothInputs struct{}

func (ignoresBothInputs) Cells() []state.Cell { return nil }

func (ignoresBothInputs) ProcessLeft(context.Context, *transforms.Keyed[string, int], transforms.Output[int]) error {
	return nil
}

func (ignoresBothInputs) ProcessRight(context.Context, *transforms.Keyed[string, int], transforms.Output[int]) error {
	return nil
}

// Checkpoints and topics contain Go names: types and fields in schemas, and types and functions in the signatures of
// unnamed transforms. These names also determine the fingerprint that decides whether workers are compatible. This test
// detects renames that change them. A changed line needs a migration, or a reason why stored state is unaffected.
func TestStoredNamesDoNotChange(t *testing.T) {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(builtins)) {
		var p model.Pipeline
		c := transforms.WithTimestamps(transforms.Create(&p, model.KVOf("a", 1)), func(model.KV[string, int]) model.Timestamp { return 0 })
		windowed := transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
		inputs := len(p.Nodes())
		builtins[name](c, windowed)
		job, err := keygroup.NewJob(&p, 4, func(*model.Node) bool { return false })
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		v, err := versions.FromJob(job)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		summarized := *v
		summarized.Description = nil
		for _, last := range []*versions.Version{v, &summarized} { // an unchanged program restarts, also after an earlier release
			_, diff, err := versions.NewSuccessor(job, last, compat.Options{})
			if err != nil || slices.ContainsFunc(diff.Changes, func(c runners.PlanChange) bool { return c.Verdict != runners.Kept || c.Partial != "" }) {
				t.Errorf("%s: an unchanged program has the changes %v: %v", name, diff.Changes, err)
			}
		}
		fmt.Fprintf(&b, "%s: fingerprint %016x\n", name, v.Fingerprint)
		for _, s := range v.Stages[1:] {
			text, err := json.Marshal(s)
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&b, "  stage %s\n", text)
		}
		for _, step := range lineage.TransformNodesOf(&p, engine.Describe)[inputs:] {
			// Ignore machine code hashes, which vary between builds, and the names of this test's own functions.
			marks := slices.DeleteFunc(step.Marks, func(m string) bool { return strings.HasPrefix(m, "code ") || strings.Contains(m, "versions_test") })
			fmt.Fprintf(&b, "  signature %q\n", marks)
		}
	}
	const golden = "testdata/storednames"
	if *rewrite {
		if err := os.WriteFile(golden, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := gocmp.Diff(strings.Split(string(want), "\n"), strings.Split(b.String(), "\n")); diff != "" {
		t.Errorf("stored names differ (-recorded +now):\n%s", diff)
	}
}
