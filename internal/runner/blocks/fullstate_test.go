package blocks_test

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// A snapshot may never be committed, so the log must be valid both with and without it.
func TestLaterBundlesFollowTheWholeStateAsWellAsTheLog(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"group", "sum"} {
		j := job(t, name, new(model.Pipeline))
		b := read(t, j)[0]
		open := func(log []byte) *blocks.Task {
			task, err := j.Open(t.Context(), b.Stage, b.Group, log)
			must(err)
			t.Cleanup(func() { task.Close() })
			return task
		}
		bundle := func(task *blocks.Task) []byte {
			must(task.ProcessBlock(b.Data))
			r, err := task.FinishBundle()
			must(err)
			return r.Log
		}
		whole := func(task *blocks.Task) []byte {
			log, err := task.FullSnapshot()
			must(err)
			return log
		}
		task := open(nil)
		first, snapshot, second := bundle(task), whole(task), bundle(task)
		want := whole(task)
		if slices.Equal(want, snapshot) {
			t.Fatalf("%s: the second bundle has changed nothing", name)
		}
		for _, log := range [][]byte{slices.Concat(first, second), slices.Concat(snapshot, second)} {
			if got := whole(open(log)); !slices.Equal(got, want) {
				t.Errorf("%s: the state is\n%q, want\n%q", name, got, want)
			}
		}
	}
}
