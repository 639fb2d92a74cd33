package savepoints_test

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/savepoints"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

const numbers, keys = 6000, 40

var quiet = slog.New(slog.DiscardHandler)

// counter is an unbounded source that is also its own reader. It closes the read channel once it has emitted all
// numbers.
type counter struct {
	read chan struct{}
	next int
}

func (*counter) Bounded() bool              { return false }
func (*counter) Position() source.Split     { return source.Split{ID: "all"} }
func (*counter) Watermark() model.Timestamp { return 0 }
func (*counter) Progress() source.Progress  { return source.Progress{} }
func (*counter) Close() error               { return nil }

func (c *counter) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{c.Position()}, nil
}

func (c *counter) Open(context.Context, source.Split) (source.Reader[int], error) { return c, nil }

func (c *counter) Read(_ context.Context, limit int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if c.next == numbers {
		return source.Status{ResumeAfter: time.Hour}, nil
	}
	for ; limit > 0 && c.next < numbers; limit-- {
		emit(new(c.next), model.Timestamp(c.next))
		c.next++
	}
	if c.next == numbers {
		close(c.read)
	}
	return source.Status{}, nil
}

// groupByKeyPipeline groups the numbers in two windows, and appends each group to got.
func groupByKeyPipeline(c *counter, got map[int][]int) *model.Pipeline {
	var p model.Pipeline
	keyed := transforms.KeyBy(transforms.Read(&p, source.Source[int](c)), func(n int) int { return n % keys })
	halves := model.WindowingStrategy{Windows: windowing.Fixed{Size: numbers / 2 * time.Microsecond}}
	transforms.Map(transforms.GroupByKey(transforms.Window(keyed, halves)), func(g model.KV[int, iter.Seq[int]]) int {
		got[g.Key] = slices.AppendSeq(got[g.Key], g.Value)
		return g.Key
	})
	return &p
}

// countIn returns the number of entries in a state directory for which matches returns true.
func countIn(t *testing.T, dir string, matches func(key, value []byte) bool) (n int) {
	store, err := checkpoint.Open(vfs.Default, dir, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	entries, failed := store.Scan(nil, nil)
	for key, value := range entries {
		if matches(key, value) {
			n++
		}
	}
	if err := errors.Join(failed(), store.Close()); err != nil {
		t.Fatal(err)
	}
	return n
}

// isSegment matches segment blocks, which have the highest bit of their key group set.
func isSegment(key, _ []byte) bool { return len(key) == 30 && key[20] >= 0x80 }

// stateIn returns the state log of the only stateful stage in a snapshot.
func stateIn(s *keygroup.Snapshot) []byte {
	for e := []byte(s.Values); len(e) > 0; {
		name, rest, _ := changelog.DecodeLengthPrefixed(e[1:])
		value, rest, _ := changelog.DecodeLengthPrefixed(rest)
		if e = rest; strings.HasPrefix(string(name), "state ") {
			return value
		}
	}
	return nil
}

// importAndEnd imports a state directory into key groups. In each key group, it advances one input of the last stage,
// which holds the state, to the final watermark.
func importAndEnd(t *testing.T, dir string, p *model.Pipeline, groups, port int) {
	job, err := blocks.NewJob(p, groups)
	if err != nil {
		t.Fatal(err)
	}
	found, err := savepoints.LocateCheckpoint(t.Context(), dir, p, compat.Options{}, quiet)
	if err != nil {
		t.Fatal(err)
	}
	err = found.Import(t.Context(), job, filepath.Join(t.TempDir(), "copy"), func(group int, s *keygroup.Snapshot) error {
		task, err := job.Open(t.Context(), len(job.Plan.Stages)-1, group, stateIn(s))
		if err != nil {
			return err
		}
		return errors.Join(task.AdvanceWatermark(port, model.MaxTimestamp), task.Close())
	})
	if err := errors.Join(err, found.Check(groups), found.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestKeyGroupsGetTheGroupsThatWereSavedInSegments(t *testing.T) {
	dir, c := filepath.Join(t.TempDir(), "state"), &counter{read: make(chan struct{})}
	r := direct.Runner{Parallelism: 3, Logger: quiet, Stop: c.read, Checkpoints: direct.Checkpoints{Dir: dir, Memory: 1 << 15}}
	if _, err := r.Run(t.Context(), groupByKeyPipeline(c, nil)); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if n := countIn(t, dir, isSegment); n < keys {
		t.Fatalf("segments have only %d blocks", n)
	}
	want := map[int][]int{}
	for n := range numbers {
		want[n%keys] = append(want[n%keys], n)
	}
	for _, groups := range []int{1, 8, backend.DefaultKeyGroups} {
		got := map[int][]int{}
		importAndEnd(t, dir, groupByKeyPipeline(c, got), groups, 0)
		if !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("%d key groups have %d keys, and the first one has %v", groups, len(got), got[0])
		}
	}
}
