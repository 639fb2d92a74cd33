package blocks_test

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// runnerValueLog is a state log with two values, of which the second is current. Every later version must read it, so never
// change it.
const runnerValueLog = "\x0a\x00\x00\x00\x04\x05first" + "\x0b\x00\x00\x00\x04\x06second"

func TestTheValueOfTheRunnerIsSavedWithTheState(t *testing.T) {
	j := job(t, "sum", new(model.Pipeline))
	b := read(t, j)[0]
	var value string
	open := func(log []byte, want string) *blocks.Task {
		t.Helper()
		task, err := j.Open(t.Context(), b.Stage, b.Group, log)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { task.Close() })
		value = string(task.SaveRunnerValue(func() []byte { return []byte(value) }))
		if value != want {
			t.Errorf("the restored value is %q, want %q", value, want)
		}
		return task
	}
	finish := func(task *blocks.Task) []byte {
		t.Helper()
		r, err := task.FinishBundle()
		if err != nil {
			t.Fatal(err)
		}
		return r.Log
	}

	task := open([]byte(runnerValueLog), "second")
	task.RequestFullSnapshot()
	snapshot := finish(task)

	task = open(snapshot, "second")
	value = ""
	open(slices.Concat(snapshot, finish(task)), "")
}
