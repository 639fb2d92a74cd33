package archives

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/archivejob"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

var quiet = slog.New(slog.DiscardHandler)

type runFunc = func(context.Context, *model.Pipeline) (runners.Report, error)

// checkResumesWithinAFile fails a job in its only file once output is committed, and then finishes it.
func checkResumesWithinAFile(t *testing.T, shards int, first, second runFunc) {
	const count = 60_000
	in := archivejob.NewInput(t, count)
	out := t.TempDir()
	errPlanned := errors.New("planned failure")
	var read atomic.Int64
	build := func(fails bool) *model.Pipeline {
		var p model.Pipeline
		read.Store(0)
		lines := transforms.TryMap(archivejob.Read(transforms.Create(&p, in.Names...)), func(_ context.Context, line string) (string, error) {
			read.Add(1)
			if !fails {
				return line, nil
			}
			if committed, _ := filepath.Glob(out + "/*/*/lines*"); committed != nil {
				return "", errPlanned
			}
			time.Sleep(time.Millisecond)
			return line, nil
		})
		archivejob.Write(transforms.Reshuffle(lines), out, textio.WriteOptions{Shards: shards})
		return &p
	}

	if _, err := first(t.Context(), build(true)); !errors.Is(err, errPlanned) {
		t.Fatalf("got %v, want a commit while the file is read", err)
	}
	if in.CheckMarked(t, out) > 0 {
		t.Error("a partition was marked early")
	}
	if _, err := second(t.Context(), build(false)); err != nil {
		t.Fatal(err)
	}
	if read.Load() >= count {
		t.Errorf("the second job read %d lines, want fewer than the whole file", read.Load())
	}
	in.CheckComplete(t, out)
}

func TestDirectRunnerResumesWithinAFile(t *testing.T) {
	first := direct.Runner{Parallelism: 2, Logger: quiet, Restart: restart.None{}, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: 10 * time.Millisecond}}
	second := first
	second.Parallelism = 3
	checkResumesWithinAFile(t, 0, first.Run, second.Run)
}

func TestKafkaRunnerResumesWithinAFile(t *testing.T) {
	broker := kfake.MustCluster(kfake.NumBrokers(1))
	defer broker.Close()
	for _, shards := range []int{0, 2} {
		r := kafka.Runner{
			Brokers: broker.ListenAddrs(), App: fmt.Sprint("shards", shards), KeyGroups: 3, CommitEvery: 100 * time.Millisecond,
			SessionTimeout: time.Minute, Restart: restart.None{}, Logger: quiet,
		}
		checkResumesWithinAFile(t, shards, r.Run, r.Run)
	}
}
