package lifecycle_test

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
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

func (g gatedFiles) Newer(than time.Time) []string {
	return g.Source.(interface{ Newer(time.Time) []string }).Newer(than)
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
	later := time.Now().Add(time.Hour)
	if err := os.Chtimes(added, later, later); err != nil {
		t.Fatal(err)
	}
	log, err := run(-1)
	if err != nil || !strings.Contains(log, "are not read") || !strings.Contains(log, added) {
		t.Errorf("%v:\n%s", err, log)
	}
}
