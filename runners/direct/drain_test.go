package direct_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A job is drained after 5.5 seconds, takes a checkpoint after 6, and fails after 10, while its window results are
// still in flight. The next job emits the remaining results and reads no more input. In the slow case, one of the two
// source tasks has not finished at the checkpoint.
func TestResumedJobFinishesItsDrain(t *testing.T) {
	for _, slow := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			src := &growingSource{every: time.Hour, begun: time.Now(), added: []time.Duration{0, 0}}
			fs, out, log := vfs.NewMem(), &book{}, newCapturingLogger()
			build := func() *model.Pipeline {
				var p model.Pipeline
				read := transforms.Map(transforms.Read(&p, src, model.Name("Growing")), func(v int) int {
					if slow && v == 5 {
						time.Sleep(3 * time.Second)
					}
					return v
				})
				hours := transforms.Window(read, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
				sums := transforms.CombinePerKey(transforms.KeyBy(hours, func(v int) int { return v }), transforms.Sum[int])
				transforms.Write(transforms.LimitRate(transforms.Values(sums), 1, time.Second), out, model.Name("Book"))
				return &p
			}
			r := checkpointingRunner(fs)
			r.Logger, r.Checkpoints.Every, r.SkipBacklog = log.Logger, 6*time.Second, true

			ctx, cancel := context.WithTimeoutCause(t.Context(), 10*time.Second, errBroken)
			defer cancel()
			job := r.Start(ctx, build())
			time.Sleep(5500 * time.Millisecond) // instant under synctest's fake clock
			if _, err := job.StopWithSavepoint(ctx, "", true); !errors.Is(err, errBroken) {
				t.Errorf("the drain that was interrupted returned %v", err)
			}
			if _, err := job.Wait(); !errors.Is(err, errBroken) {
				t.Fatal(err)
			}

			r.Stop = after(10 * time.Minute)
			job = r.Start(t.Context(), build())
			time.Sleep(time.Second)
			if _, err := job.Checkpoint(t.Context(), "v2"); err == nil || !strings.Contains(err.Error(), "a drain is already in progress") {
				t.Errorf("slow %t: a savepoint in the middle of a drain: %v", slow, err)
			}
			if slow { // a repeated drain request returns when the drain is complete
				if path, err := job.StopWithSavepoint(t.Context(), "end", true); err != nil || !strings.HasSuffix(path, "-end") {
					t.Errorf("the repeated drain returned %q, %v", path, err)
				}
			}
			if _, err := job.Wait(); err != nil {
				t.Errorf("slow %t: the job that resumed the drain returned %v", slow, err)
			}
			got := slices.Sorted(slices.Values(out.numbers()))
			want := []int{0, 1, 2, 3, 4, 5, 10, 11, 12, 13, 14, 15}
			if slow { // the slow task's current read includes the elements that arrived in the meantime
				want = slices.Insert(want, 6, 6, 7, 8)
			}
			if !slices.Equal(got, want) {
				t.Errorf("slow %t: committed %v, want %v", slow, got, want)
			}
			if log.count("no more input is read") != 1 {
				t.Errorf("unexpected log:\n%s", log.lines.String())
			}
			if _, err := r.Run(t.Context(), build()); err != nil {
				t.Errorf("after the end, a job returned %v", err)
			}
		})
	}
}
