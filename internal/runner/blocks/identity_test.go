package blocks_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// windowedSumJob returns a job that sums orders per window, in a transform with the given name.
func windowedSumJob[T, A any](t *testing.T, groups int, name string, minutes int, value func(order) model.KV[string, T], by func() model.Combiner[T, A, T]) *blocks.Job {
	t.Helper()
	var p model.Pipeline
	orders := transforms.WithTimestamps(transforms.Create(&p, model.KVOf("ann", 1), model.KVOf("bob", 300)), func(o order) model.Timestamp {
		return model.TimestampOf(time.Unix(int64(o.Value), 0))
	})
	in := transforms.Window(transforms.Map(orders, value), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Duration(minutes) * time.Minute}})
	transforms.CombinePerKey(in, by, model.Name(name))
	j, err := blocks.NewJob(&p, groups)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func same(o order) order { return o }

// twoCounts returns a job with one unnamed Count transform for each key function in ways.
func twoCounts(t *testing.T, ways ...func(order) string) *blocks.Job {
	t.Helper()
	var p model.Pipeline
	orders := transforms.Create(&p, model.KVOf("ann", 1), model.KVOf("bob", 300))
	for _, way := range ways {
		transforms.Count(transforms.Map(orders, way))
	}
	j, err := blocks.NewJob(&p, 1)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func byKey(o order) string   { return o.Key }
func byValue(o order) string { return strconv.Itoa(o.Value) }

// Unnamed transforms that swap positions also swap their generated names.
func TestStateOfAMovedTransformIsRejected(t *testing.T) {
	was := twoCounts(t, byKey, byValue)
	task, err := was.Open(t.Context(), 1, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range read(t, was) {
		if b.Stage == 1 {
			if err := task.ProcessBlock(b.Data); err != nil {
				t.Fatal(err)
			}
		}
	}
	result, err := task.FinishBundle()
	if err := errors.Join(err, task.Close()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what string
		now  *blocks.Job
		want string // part of the error, or "" if the restore succeeds
	}{
		{"the same", twoCounts(t, byKey, byValue), ""},
		{"the other order", twoCounts(t, byValue, byKey), "used to feed Count#2/CombinePerKey"},
		{"without the last", twoCounts(t, byKey), ""},
		{"without the first", twoCounts(t, byValue), "used to feed Count#2/CombinePerKey"},
		{"one more", twoCounts(t, byValue, byKey, byValue), "there are 3 unnamed transforms of this kind, and there were 2"},
	} {
		task, err := c.now.Open(t.Context(), 1, 0, result.Log)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.what, err, c.want)
		}
		if err == nil {
			if err := task.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// A key group's log identifies the transform that it belongs to.
func TestStateOfAnotherPipelineIsRejected(t *testing.T) {
	was := windowedSumJob(t, 1, "sums", 1, same, transforms.Sum[int])
	task, err := was.Open(t.Context(), 1, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range read(t, was) {
		if err := task.ProcessBlock(b.Data); err != nil {
			t.Fatal(err)
		}
	}
	result, err := task.FinishBundle()
	if err != nil {
		t.Fatal(err)
	}
	if err := task.Close(); err != nil {
		t.Fatal(err)
	}
	text := func(o order) model.KV[string, string] { return model.KVOf(o.Key, "x") }
	wide := func(o order) model.KV[string, int64] { return model.KVOf(o.Key, int64(o.Value)) }
	for _, c := range []struct {
		what string
		now  *blocks.Job
		want string // part of the error, or "" if the restore succeeds
	}{
		{"the same", windowedSumJob(t, 1, "sums", 1, same, transforms.Sum[int]), ""},
		{"a wider type", windowedSumJob(t, 1, "sums", 1, wide, transforms.Sum[int64]), ""},
		{"other key groups", windowedSumJob(t, 2, "sums", 1, same, transforms.Sum[int]), "the savepoint was taken with 1 key group, and the program has 2"},
		{"another name", windowedSumJob(t, 1, "totals", 1, same, transforms.Sum[int]), "the savepoint has the state of sums in this place"},
		{"other windows", windowedSumJob(t, 1, "sums", 5, same, transforms.Sum[int]), "they are now"},
		{"another type", windowedSumJob(t, 1, "sums", 1, text, transforms.Max[string]), "cannot be read"},
	} {
		task, err := c.now.Open(t.Context(), 1, 0, result.Log)
		switch {
		case c.want == "" && err != nil:
			t.Errorf("%s: %v", c.what, err)
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "identity_test.go:")):
			t.Errorf("%s: got %v, want %q", c.what, err, c.want)
		}
		if err == nil {
			if err := task.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// Without checkpoints, a key group's state is in memory, and its log records only that fact.
func TestLostInMemoryStateIsNotTreatedAsEmpty(t *testing.T) {
	j := windowedSumJob(t, 1, "sums", 1, same, transforms.Sum[int])
	task, err := j.OpenInMemory(t.Context(), 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer task.Close()
	var logs [][]byte
	for range 3 {
		for _, b := range read(t, j) {
			if err := task.ProcessBlock(b.Data); err != nil {
				t.Fatal(err)
			}
		}
		result, err := task.FinishBundle()
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, result.Log)
	}
	if len(logs[0]) == 0 || len(logs[1])+len(logs[2]) > 0 {
		t.Errorf("the logs are %q, want one at first and none after it", logs)
	}
	if _, err := j.Open(t.Context(), 1, 0, logs[0]); err == nil || !strings.Contains(err.Error(), "started without checkpoints") {
		t.Errorf("got the error %v", err)
	}
}
