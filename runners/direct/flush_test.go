package direct_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A bufferingFn is a DoFn that buffers elements in memory and emits them fifty at a time. It emits the rest when it is
// flushed.
type bufferingFn struct {
	kept []int
	out  transforms.Output[int]
}

func (*bufferingFn) Instance() transforms.DoFn[int, int] { return &bufferingFn{} }

func (h *bufferingFn) Process(ctx context.Context, e model.Element[int], out transforms.Output[int]) error {
	h.kept, h.out = append(h.kept, e.Value), out
	if len(h.kept) < 50 {
		return nil
	}
	return h.Flush(ctx)
}

func (h *bufferingFn) Flush(context.Context) error {
	for _, v := range h.kept {
		h.out.Emit(v)
	}
	h.kept = nil
	return nil
}

// A keyedBufferingFn is the keyed version of bufferingFn.
type keyedBufferingFn struct{ bufferingFn }

func (*keyedBufferingFn) Cells() []state.Cell { return nil }

func (*keyedBufferingFn) Instance() transforms.KeyedDoFn[int, int, int] { return &keyedBufferingFn{} }

func (h *keyedBufferingFn) Process(ctx context.Context, e *transforms.Keyed[int, int], out transforms.Output[int]) error {
	return h.bufferingFn.Process(ctx, model.Element[int]{Meta: e.Meta, Value: e.Value}, out)
}

// bufferingPipelines holds builders of pipelines from c to b that contain a buffering transform.
var bufferingPipelines = map[string]func(p *model.Pipeline, c *counter, b *book){
	"at the source": func(p *model.Pipeline, c *counter, b *book) {
		transforms.Write(transforms.ParDo(transforms.Read(p, c), &bufferingFn{}), b)
	},
	"behind an exchange": func(p *model.Pipeline, c *counter, b *book) {
		transforms.Write(transforms.ParDo(transforms.Reshuffle(transforms.Read(p, c)), &bufferingFn{}), b)
	},
	"twice": func(p *model.Pipeline, c *counter, b *book) {
		once := transforms.ParDo(transforms.Reshuffle(transforms.Read(p, c)), &bufferingFn{})
		transforms.Write(transforms.ParDo(once, &bufferingFn{}), b)
	},
	"by key": func(p *model.Pipeline, c *counter, b *book) {
		keyed := transforms.KeyBy(transforms.Read(p, c), byUnits)
		transforms.Write(transforms.ParDoKeyed(keyed, &keyedBufferingFn{}), b)
	},
}

// Every checkpoint includes a transform's buffered output, so neither a graceful stop nor a crash loses it.
func TestBufferedOutputIsFlushedBeforeEachCheckpoint(t *testing.T) {
	for name, build := range bufferingPipelines {
		for _, end := range []string{"stopped", "killed"} {
			t.Run(name+", "+end, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { runBufferingWithRestarts(t, build, end == "stopped") })
			})
		}
	}
}

// runBufferingWithRestarts processes 2,000 elements, ending the job and resuming it at every 617th element. It takes a checkpoint about
// every hundred elements.
func runBufferingWithRestarts(t *testing.T, build func(*model.Pipeline, *counter, *book), gracefully bool) {
	const n, each = 2000, 617
	fs, b := vfs.NewMem(), &book{}
	for ends := 1; ; ends++ {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := checkpointingRunner(fs)
		r.Checkpoints.Every = 100 * time.Millisecond
		stop := make(chan struct{})
		r.Stop = stop
		ended := false
		c := &counter{n: n, pause: time.Millisecond, onRead: func(_ context.Context, next int) error {
			if next == ends*each && !ended {
				ended = true
				if gracefully {
					close(stop)
				} else {
					cancel()
				}
			}
			return nil
		}}
		var p model.Pipeline
		build(&p, c, b)
		_, err := r.Run(ctx, &p)
		if err == nil {
			break
		}
		if !errors.Is(err, runners.ErrStopped) && !errors.Is(err, context.Canceled) || ends > n/each+1 {
			t.Fatal(err)
		}
	}
	b.want(t, n)
}

// A buffered element no longer carries its window. If a transform emitted it during a flush, it could only be assigned
// another element's window.
func TestEmittingDuringFlushNeedsTheGlobalWindow(t *testing.T) {
	var p model.Pipeline
	windowed := transforms.Window(transforms.Read(&p, source.Source[int](&counter{n: 10})), windowsOfTen)
	transforms.Write(transforms.ParDo(windowed, &bufferingFn{}, model.Name("Hoarder")), &book{})
	_, err := direct.Runner{Parallelism: 1, Logger: silentLogger}.Run(t.Context(), &p)
	if err == nil || !strings.Contains(err.Error(), "Hoarder") || !strings.Contains(err.Error(), "flushing: Flush emitted an element") {
		t.Errorf("got %v", err)
	}
}
