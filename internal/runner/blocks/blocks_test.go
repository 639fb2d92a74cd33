package blocks_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// An order is a customer and an amount.
type order = model.KV[string, int]

// pipelines contains one pipeline for each kind of exchange (shuffle).
var pipelines = map[string]func(orders model.PCollection[order]){
	"group": func(c model.PCollection[order]) { transforms.GroupByKey(c) },
	"sum":   func(c model.PCollection[order]) { transforms.CombinePerKey(c, transforms.Sum) },
	"join": func(c model.PCollection[order]) {
		transforms.Join(c, names(c), func(string, int, string) int { return 0 })
	},
	"reshuffle": func(c model.PCollection[order]) { transforms.Reshuffle(c) },
	"keyed":     func(c model.PCollection[order]) { transforms.ParDoKeyed(c, counter{}) },
	"side": func(c model.PCollection[order]) {
		transforms.MapWith(c, transforms.AsMap(names(c)), func(order, transforms.MapView[string, string]) int { return 0 })
	},
}

func names(c model.PCollection[order]) model.PCollection[model.KV[string, string]] {
	return transforms.Map(c, func(o order) model.KV[string, string] { return model.KVOf(o.Key, "Dr. "+o.Key) })
}

type counter struct{}

func (counter) Cells() []state.Cell { return nil }
func (counter) Process(context.Context, *transforms.Keyed[string, int], transforms.Output[int]) error {
	return nil
}

// job plans a pipeline that reads two orders into one-minute windows.
func job(t testing.TB, name string, p *model.Pipeline) *blocks.Job {
	t.Helper()
	build := pipelines[name]
	if build == nil {
		t.Fatalf("there is no pipeline %s", name)
	}
	orders := transforms.WithTimestamps(transforms.Create(p, model.KVOf("ann", 1), model.KVOf("bob", 300)), func(o order) model.Timestamp {
		return model.TimestampOf(time.Unix(int64(o.Value), 0))
	})
	build(transforms.Window(orders, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}))
	j, err := blocks.NewJob(p, 2)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// The golden file records the block encoding. Workers of different versions read each other's blocks, and portable
// runners store blocks in their checkpoints, so any change to the file must be deliberate.
func TestBlockFormatIsStable(t *testing.T) {
	datadriven.RunTest(t, "testdata/blocks", func(t *testing.T, d *datadriven.TestData) string {
		var p model.Pipeline
		j := job(t, d.CmdArgs[0].Key, &p)
		var lines []string
		for _, b := range read(t, j) {
			lines = append(lines, fmt.Sprintf("%s, key group %d: %x\n", j.Plan.Stages[b.Stage].Head.Name, b.Group, b.Data))
		}
		slices.Sort(lines)
		return strings.Join(lines, "")
	})
}

// read returns the blocks that the input of j produces.
func read(t testing.TB, j *blocks.Job) []blocks.Block {
	t.Helper()
	r, err := j.Read(t.Context(), 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	splits, err := j.Plan.Stages[0].Head.Spec.(engine.SourceSpec).Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range splits {
		if err := r.Add(s); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := r.Poll(100); err != nil {
		t.Fatal(err)
	}
	result, err := r.FinishBundle()
	if err != nil {
		t.Fatal(err)
	}
	return result.Blocks
}

// For any input bytes, a task either accepts them or returns an error.
func FuzzBlock(f *testing.F) {
	jobs := map[string]*blocks.Job{}
	names := []string{}
	for name := range pipelines {
		var p model.Pipeline
		jobs[name] = job(f, name, &p)
		names = append(names, name)
	}
	slices.Sort(names)
	for i, name := range names {
		for _, b := range read(f, jobs[name]) {
			f.Add(byte(i), b.Data)
		}
	}
	f.Fuzz(func(t *testing.T, which byte, data []byte) {
		j := jobs[names[int(which)%len(names)]]
		task, err := j.Open(t.Context(), 1, 0, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer task.Close()
		if task.ProcessBlock(data) == nil {
			_, _ = task.FinishBundle()
		}
	})
}

// Elements that cannot be sent to another process are rejected before the job starts.
func TestElementsWithoutAnEncodingAreRejected(t *testing.T) {
	var p model.Pipeline
	transforms.Reshuffle(transforms.Create(&p, make(chan int)))
	_, err := blocks.NewJob(&p, 2)
	if err == nil || !strings.Contains(err.Error(), "Reshuffle: its elements cannot be sent to another process") || !strings.Contains(err.Error(), "blocks_test.go:") {
		t.Errorf("got %v", err)
	}
}
