package tables

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// A ticker is an unbounded source and its reader. It emits each number at that timestamp, and stops the job at until.
type ticker struct {
	next, until int64
	stop        func()
}

func (ticker) Bounded() bool                { return false }
func (ticker) Close() error                 { return nil }
func (ticker) Progress() source.Progress    { return source.Progress{} }
func (s ticker) Watermark() model.Timestamp { return model.Timestamp(s.next) }
func (s ticker) Position() source.Split {
	return source.Split{ID: "ticks", Position: binary.AppendVarint(nil, s.next)}
}

func (s ticker) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{s.Position()}, nil
}

func (s ticker) Open(_ context.Context, split source.Split) (source.Reader[int64], error) {
	s.next, _ = binary.Varint(split.Position)
	return &s, nil
}

func (s *ticker) Read(_ context.Context, n int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	if s.next == s.until {
		s.stop()
	}
	for end := min(s.next+int64(n), s.until); s.next < end; s.next++ {
		emit(new(s.next), model.Timestamp(s.next))
	}
	return source.Status{ResumeAfter: time.Microsecond}, nil
}

// keysAfter runs a table up to the given tick, and returns the number of keys in its checkpoint. Key k < 10,000 is inserted
// at k. Key k < 9,000 is deleted at 10,000 + k.
func keysAfter(t *testing.T, c direct.Checkpoints, lateness, until int64) int {
	var p, inspect model.Pipeline
	stopped, stop := context.WithCancel(t.Context())
	defer stop()
	transforms.UpsertTable(transforms.Map(transforms.Read(&p, ticker{until: until, stop: stop}), func(i int64) upsert {
		if 10_000 <= i && i < 19_000 {
			return upsert{Key: i - 10_000}
		}
		return model.KVOf(min(i, 9_999), &i)
	}), time.Duration(lateness)*time.Microsecond)
	runner := direct.Runner{Parallelism: 2, Checkpoints: c, Stop: stopped.Done(), Logger: slog.New(slog.DiscardHandler)}
	if _, err := runner.Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	saved, err := savepoint.Open(c.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer saved.Close()
	keys := savepoint.ReadKeyed(&inspect, saved, "UpsertTable/Rows", nil, func(k *savepoint.Keyed[int64], out transforms.Output[int64]) error {
		out.Emit(k.Key)
		return nil
	})
	return len(streamtest.Collect(t, keys).Elements())
}

func TestDeletedKeysLeaveTheStoredState(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large state")
	type run struct{ lateness, until, keys int64 }
	for name, runs := range map[string][]run{
		"one run":         {{10_000, 24_999, 5_000}},
		"restarts":        {{10_000, 19_999, 10_000}, {10_000, 24_999, 5_000}, {10_000, 29_000, 1_000}},
		"raised lateness": {{10_000, 19_999, 10_000}, {20_000, 29_999, 10_000}, {20_000, 34_999, 5_000}},
	} {
		for where, memory := range map[string]int64{"in memory": 0, "spilled": 64 << 10} {
			t.Run(name+" "+where, func(t *testing.T) {
				c := direct.Checkpoints{Dir: t.TempDir(), Memory: memory}
				for _, r := range runs {
					if got := keysAfter(t, c, r.lateness, r.until); int64(got) != r.keys {
						t.Errorf("%d keys at %d; want %d", got, r.until, r.keys)
					}
				}
			})
		}
	}
}
