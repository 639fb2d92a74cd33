package lifecycle_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// gatedFiles is a gated file source that forwards the Newer method of the source it wraps.
type gatedFiles struct{ barrierGatedSource }

func (g gatedFiles) Newer(ctx context.Context, listed, checkpointed time.Time) []string {
	return g.Source.(interface {
		Newer(context.Context, time.Time, time.Time) []string
	}).Newer(ctx, listed, checkpointed)
}

// A job that resumes from a checkpoint reads only the files that existed at its first start. It logs a warning if files
// were added since.
func TestFilesThatCameAfterTheFirstStartAreMentioned(t *testing.T) {
	folder := fixture(t, 5000)
	run := func(until int64) (string, error) {
		var p model.Pipeline
		var read atomic.Int64
		var log bytes.Buffer
		stop := make(chan struct{})
		text := transforms.Read(&p, gatedFiles{barrierGatedSource{textio.Source(filepath.Join(folder, "in*"), textio.Options{}), stop}})
		put(folder, transforms.Map(text, func(line string) string {
			if read.Add(1) == until {
				close(stop)
			}
			return line
		}))
		o := checkpointingOptions(folder)
		o.Stop, o.CheckpointEvery, o.Logger = stop, time.Hour, slog.New(slog.NewTextHandler(&log, nil))
		_, err := millrace.Run(t.Context(), &p, o)
		return log.String(), err
	}
	for _, until := range []int64{1000, 1000} { // no file is added before the second job
		if log, err := run(until); !errors.Is(err, runners.ErrStopped) || strings.Contains(log, "not read") {
			t.Fatalf("%v:\n%s", err, log)
		}
	}
	added := filepath.Join(folder, "in-2")
	if err := os.WriteFile(added, []byte("1 more\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	later := time.Now().Add(time.Second) // file times are coarser than the clock
	if err := os.Chtimes(added, later, later); err != nil {
		t.Fatal(err)
	}
	log, err := run(-1)
	if err != nil || !strings.Contains(log, "are not read") || !strings.Contains(log, added) {
		t.Errorf("%v:\n%s", err, log)
	}
}

func TestAFinishedJobFailsIfFilesWereAdded(t *testing.T) {
	yesterday := time.Now().Add(-24 * time.Hour)
	for name, modified := range map[string]time.Time{"written": time.Now().Add(30 * time.Second), "moved in": yesterday} {
		if name == "moved in" && runtime.GOOS != "linux" {
			continue // other systems report no change time
		}
		folder := fixture(t, 100)
		run := func(stateDir string) error {
			var p model.Pipeline
			transforms.ForEach(textio.Read(&p, filepath.Join(folder, "in*"), textio.Options{}), func(string) {})
			o := checkpointingOptions(folder)
			o.StateDir = filepath.Join(folder, stateDir)
			_, err := millrace.Run(t.Context(), &p, o)
			return err
		}
		for range 2 {
			if err := run("first"); err != nil {
				t.Fatal(err)
			}
		}

		time.Sleep(20 * time.Millisecond) // the kernel's clock for files advances in ticks
		added := filepath.Join(folder, "in-2")
		if err := errors.Join(os.WriteFile(added, []byte("1 more\n"), 0o666), os.Chtimes(added, modified, modified)); err != nil {
			t.Fatal(err)
		}
		if err := run("first"); err == nil || !strings.Contains(err.Error(), added) || !strings.Contains(err.Error(), "new state directory") {
			t.Errorf("%s: got %v", name, err)
		}
		if err := run("second"); err != nil {
			t.Errorf("%s, in a new state directory: %v", name, err)
		}
	}
}
