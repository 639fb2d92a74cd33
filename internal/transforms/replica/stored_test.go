package replica_test

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"flag"
	"log/slog"
	"maps"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/transforms/replica"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

var record = flag.Bool("record", false, "replace the stored sample, which must never be necessary")

// An endlessLog calls a function instead of ending.
type endlessLog struct {
	simulate.Stream[model.KV[string, edit]]
	atEnd func()
}

func (l endlessLog) Open(ctx context.Context, s source.Split) (source.Reader[model.KV[string, edit]], error) {
	r, err := l.Stream.Open(ctx, s)
	return endlessReader{r, l.atEnd}, err
}

type endlessReader struct {
	source.Reader[model.KV[string, edit]]
	atEnd func()
}

func (endlessReader) Watermark() model.Timestamp { return 0 }

func (r endlessReader) Read(ctx context.Context, limit int, emit func(*model.KV[string, edit], model.Timestamp)) (source.Status, error) {
	status, err := r.Reader.Read(ctx, limit, emit)
	if status.Done {
		r.atEnd()
	}
	return source.Status{ResumeAfter: time.Millisecond}, err
}

// retractions runs a job until it has read the log, and returns the rows that it has retracted.
func (d *database) retractions(t *testing.T, dir string) map[string]string {
	var p model.Pipeline
	stop := make(chan struct{})
	log := endlessLog{simulate.Stream[model.KV[string, edit]]{Events: d.log, Partitions: 1}, sync.OnceFunc(func() { close(stop) })}
	retracted := map[string]string{}
	transforms.ForEachElement(replica.Table(transforms.Read(&p, log), letters{}), func(_ context.Context, e model.Element[row]) error {
		if e.Pane.Retraction {
			retracted[e.Value.Key] = e.Value.Value
		}
		return nil
	}, model.WithRetractions())
	runner := direct.Runner{Parallelism: 1, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir}, Logger: slog.New(slog.DiscardHandler)}
	if _, err := runner.Run(t.Context(), &p); err != runners.ErrStopped {
		t.Fatal(err)
	}
	return retracted
}

// The sample has manifest format 7, and was stopped during a reread.
func TestAStoredSampleOfShortRowsResumes(t *testing.T) {
	const path = "testdata/reread.zip"
	dir := t.TempDir()
	var d database
	d.record("a", edit{Kind: replica.Insert, Row: "10"})
	d.record("b", edit{Kind: replica.Insert, Row: "20"})
	d.record("b", edit{Kind: replica.Confirm, Row: "20", Generation: 5})
	if *record {
		d.retractions(t, dir)
		var data bytes.Buffer
		w := zip.NewWriter(&data)
		if err := errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), os.WriteFile(path, data.Bytes(), 0o666)); err != nil {
			t.Fatal(err)
		}
		return
	}

	sample, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer sample.Close()
	if err := os.CopyFS(dir, sample); err != nil {
		t.Fatal(err)
	}
	clear(d.log) // the rows must come from the state
	d.record("", edit{Kind: replica.DeleteUnconfirmed, Generation: 5})
	if got, want := d.retractions(t, dir), (map[string]string{"a": "10"}); !maps.Equal(got, want) {
		t.Errorf("retracted %v, want %v", got, want)
	}
}
