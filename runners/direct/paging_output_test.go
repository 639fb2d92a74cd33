package direct_test

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A fixedBufferSink is its own writer, and always claims to hold this many bytes.
type fixedBufferSink int

func (s fixedBufferSink) Open(context.Context, sink.Shard) (sink.Writer[model.KV[int64, int64]], error) {
	return s, nil
}

func (s fixedBufferSink) BufferedBytes() int                                              { return int(s) }
func (fixedBufferSink) Write(context.Context, *model.KV[int64, int64], *model.Meta) error { return nil }
func (fixedBufferSink) Prepare(context.Context) ([]byte, error)                           { return nil, nil }
func (fixedBufferSink) Close() error                                                      { return nil }
func (fixedBufferSink) Commit(context.Context, []sink.Committable) error                  { return nil }
func (fixedBufferSink) Abort(context.Context, []sink.Committable) error                   { return nil }

func TestStateMakesRoomForBufferedOutput(t *testing.T) {
	const budget = 4 << 20
	d := randomKeySource{n: 12_000, keys: 4000}
	for _, buffered := range []fixedBufferSink{0, budget} {
		var p model.Pipeline
		keys := readRandomKeys(&p, d)
		transforms.Write(keys, buffered)
		got := sums(transforms.ParDoKeyed(keys, newCountPerKeyFn()))

		checkpoints := direct.Checkpoints{Dir: "state", Every: time.Hour, Memory: budget}.On(vfs.NewMem())
		report, err := direct.Runner{Parallelism: 1, Logger: quietLogger, Checkpoints: checkpoints}.Run(t.Context(), &p)
		if err != nil || !maps.Equal(got, d.want()) {
			t.Fatalf("%d keys were emitted, with error %v; want %d", len(got), err, len(d.want()))
		}
		paging := report.Checkpoints.Paging
		if madeRoom := paging.Compressed+paging.Evicted > 0; madeRoom != (buffered > 0) {
			t.Errorf("with %d bytes of output: %+v", buffered, paging)
		}
	}
}
