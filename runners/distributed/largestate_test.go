package distributed_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
)

const (
	largeStateKeys   = 200_000
	largeStateBudget = 256 << 20
	maxWorkerMiB     = 640
)

// A visitCounter stores 4 kB of incompressible data for each key. It emits the key with the number of its earlier visits.
type visitCounter struct{ value state.Value[[]byte] }

func (c visitCounter) Cells() []state.Cell { return []state.Cell{c.value} }

func (c visitCounter) Process(_ context.Context, e *transforms.Keyed[string, int], out transforms.Output[string]) error {
	value := make([]byte, 4096)
	rand.NewChaCha8(sha256.Sum256([]byte(e.Key))).Read(value[1:])
	if stored := c.value.Get(e); len(stored) > 0 && bytes.Equal(stored[1:], value[1:]) {
		value[0] = stored[0] + 1
	}
	c.value.Set(e, value)
	out.Emit(fmt.Sprint(e.Key, " ", value[0]))
	return nil
}

func largeStatePipeline(folder string, follows bool) *model.Pipeline {
	var p model.Pipeline
	var options textio.Options
	if follows {
		options.Follow = &files.Follow{}
	}
	keys := transforms.Map(textio.Read(&p, folder+"/keys-*", options), func(key string) model.KV[string, int] { return model.KVOf(key, 0) })
	visits := transforms.ParDoKeyed(keys, visitCounter{state.NewValue[[]byte]("value")}, model.Name("Visits"))
	textio.Write(visits, folder+"/results", textio.WriteOptions{})
	return &p
}

// A largeStateJob visits every key in its first round, and every fourth key in its second.
type largeStateJob struct {
	*testing.T
	folder string
	want   []string
}

func (j *largeStateJob) addRound(round int) {
	var keys []byte
	for key := range largeStateKeys {
		if round > 0 && key%4 != 0 {
			continue
		}
		keys = fmt.Appendln(keys, key)
		j.want = append(j.want, fmt.Sprint(key, " ", round))
	}
	slices.Sort(j.want)
	if err := os.WriteFile(fmt.Sprint(j.folder, "/keys-", round), keys, 0o600); err != nil {
		j.Fatal(err)
	}
}

// checkAndKill checks the results and the worker's peak resident memory.
func (j *largeStateJob) checkAndKill(worker process) {
	defer worker.kill()
	if got := linesOf(j.T, j.folder+"/results*"); !slices.Equal(slices.Sorted(slices.Values(got)), j.want) {
		j.Errorf("the %d results differ from the %d expected ones", len(got), len(j.want))
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", worker.Process.Pid))
	if err != nil {
		j.Fatal(err)
	}
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes int
	if _, err := fmt.Sscan(peak, &kibibytes); err != nil || kibibytes>>10 > maxWorkerMiB {
		j.Errorf("the worker must stay within %d MiB (%v)", maxWorkerMiB, err)
	}
	j.Logf("%d results, and a peak of %d MiB", len(j.want), kibibytes>>10)
}

func TestStateLargerThanTheWorker(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the test reads the worker's memory from /proc")
	}
	c := requireFlinkCluster(t)
	r := distributed.Runner{Name: t.Name(), Endpoint: endpoint(t), Workers: freeAddress(t), CheckpointEvery: 15 * time.Second}
	c.cancels(t, r.Name)

	t.Run("bounded", func(t *testing.T) {
		j := largeStateJob{T: t, folder: t.TempDir()}
		j.addRound(0)
		j.addRound(1)
		worker := startWorker(t, r.Workers, "large state", j.folder, time.Time{})
		if _, err := r.Run(t.Context(), largeStatePipeline(j.folder, false)); err != nil {
			t.Fatal(err)
		}
		j.checkAndKill(worker)
	})

	t.Run("restored", func(t *testing.T) {
		// The state would not fit in the heaps of the task managers either.
		r := r.WithOption("state_backend", "rocksdb").WithOption("state_backend_storage_path", "file://"+t.TempDir())
		r = r.WithOption("min_pause_between_checkpoints", 10_000) // each checkpoint copies all state
		r.Flink = c.rest
		j := largeStateJob{T: t, folder: t.TempDir()}
		got := newResults(j.folder)
		for round := range 2 {
			j.addRound(round)
			worker := startWorker(t, r.Workers, "large state, followed", j.folder, time.Time{})
			job, err := r.WithOption("parallelism", round+1).Start(t.Context(), largeStatePipeline(j.folder, true))
			if err != nil {
				t.Fatal(err)
			}
			waitUpTo(t, 8*time.Minute, job, "all results", func() bool {
				time.Sleep(time.Second) // each look sorts all lines
				got.look(t)
				return len(got.lines) >= len(j.want)
			})
			r.Savepoint, err = job.StopWithSavepoint(t.Context(), "", false)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			j.checkAndKill(worker)
		}
	})
}
