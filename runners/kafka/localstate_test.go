package kafka_test

import (
	"context"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka"
)

// largeStatePipeline is a pipeline with several MB of state in each window.
var largeStatePipeline = rows(func(n int64) rowV2 { return rowV2{strings.Repeat("x", 3000), n} }, func(r rowV2) int64 { return r.N }, noOpRowHook)

func newLargeStateEnv(t *testing.T) *kafkaTestEnv {
	w := newKafkaTestEnv(t)
	w.feed.each = 1300
	w.runs(largeStatePipeline)
	return w
}

// takes releases each split's input up to position n, and waits until the workers have aggregated all of it.
func (w *kafkaTestEnv) takes(n int64, members ...*member) {
	w.t.Helper()
	w.feed.release(n)
	w.until("all is grouped", func() bool {
		for _, m := range members {
			r := m.Report()
			if len(r.Sources) == 0 || slices.ContainsFunc(r.Sources[0].Splits, func(s runners.SplitReport) bool { return s.Done < n }) ||
				r.Grouping("sums").Watermark.Time().UnixMilli() < n*100 {
				return false
			}
		}
		return true
	})
}

// restored returns the number of bytes that the worker's key groups restored from remote storage and from local disk.
func (m *member) restored() (remote, local int64) {
	for _, g := range m.about().KeyGroups {
		remote, local = remote+g.Restored, local+g.Local
	}
	return remote, local
}

func filesIn(dir, pattern string) (list []string) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if ok, _ := filepath.Match(pattern, filepath.Base(path)); ok && err == nil && !d.IsDir() {
			list = append(list, path)
		}
		return nil
	})
	return list
}

func TestARestartReadsOnlyTheTail(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large state")
	w, dir := newLargeStateEnv(t), t.TempDir()
	local := func(r *kafka.Runner) { r.LocalDir = dir }
	first := w.start(local)
	w.takes(500, first)
	first.stop()
	second := w.start(local)
	second.has(groups)
	if remote, local := second.restored(); remote > 0 || local < 1<<20 {
		t.Errorf("%d bytes were restored from the cluster, and %d from disk", remote, local)
	}
	second.stop()

	elsewhere := w.start(nil) // this worker advances the changelog, so the local copies become stale
	w.takes(900, elsewhere)
	elsewhere.stop()
	w.finishAs(largeStatePipeline, w.start(local))
}

func TestCopyThatIsCorruptCostsOnlyTime(t *testing.T) {
	for name, damage := range map[string]func(content []byte) []byte{
		"truncated":          func(b []byte) []byte { return b[:len(b)-3] },
		"a bit is flipped":   func(b []byte) []byte { b[len(b)/2] ^= 1; return b },
		"empty":              func([]byte) []byte { return nil },
		"duplicated content": func(b []byte) []byte { return append(b, b...) },
	} {
		t.Run(name, func(t *testing.T) {
			w, dir := newKafkaTestEnv(t), t.TempDir()
			local := func(r *kafka.Runner) { r.LocalDir = dir }
			first := w.start(local)
			w.reads(500)
			first.stop()
			files := slices.Concat(filesIn(dir, "*.sst"), filesIn(dir, "MANIFEST-*"))
			for _, path := range files {
				content, err := os.ReadFile(path)
				w.must(err)
				w.must(os.WriteFile(path, damage(content), 0o600))
			}
			if w.finish(w.start(local)); len(files) < 2 {
				t.Errorf("the database had the files %v", files)
			}
		})
	}
}

func TestAStandbyTakesOverFromItsDisk(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for session timeouts")
	w, dir, store := newLargeStateEnv(t), t.TempDir(), t.TempDir()
	standby := func(r *kafka.Runner) {
		withShortSessionTimeout(r)
		r.LocalDir, r.Standbys, r.CheckpointStorage = dir, 1, "file://"+store
	}
	first := w.start(standby)
	w.takes(500, first)
	w.until("a log begins with a stored snapshot", w.hasTruncatedChangelog)
	second := w.start(standby)
	second.has(groups / 2)
	first.has(groups / 2)
	// Key groups move only after they have been copied. The old owner may commit a transaction or finish a snapshot in
	// between, so the number of remotely restored bytes has no upper bound.
	for _, g := range second.about().KeyGroups {
		if g.Local == 0 {
			t.Errorf("key group %d moved before it was copied", g.Group)
		}
	}
	w.takes(1100, first, second)
	w.until("the standbys are current", func() bool {
		list := second.about().Standbys
		return len(list) == groups/2 && !slices.ContainsFunc(list, func(s runners.StandbyReport) bool { return !s.Current || s.Behind > 0 })
	})
	first.kill()
	second.has(groups)
	for _, g := range second.about().KeyGroups {
		if g.Local == 0 {
			t.Errorf("key group %d had no local copy", g.Group)
		}
	}
	w.finishAs(largeStatePipeline, second)
}

// ships creates an application that uploads its snapshots to an object store, and returns the snapshot files.
func (w *kafkaTestEnv) ships(store string) []string {
	m := w.start(func(r *kafka.Runner) { r.CheckpointStorage = "file://" + store })
	for n := int64(100); n <= 500; n += 100 {
		w.takes(n, m)
	}
	w.until("a log begins with a stored snapshot", func() bool {
		return len(filesIn(store, "[0-9]*-*")) > 0 && w.hasTruncatedChangelog()
	})
	m.stop()
	return filesIn(store, "[0-9]*-*")
}

func TestSnapshotsInAnObjectStore(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for session timeouts")
	w, store, other := newLargeStateEnv(t), t.TempDir(), t.TempDir()
	objects := w.ships(store)
	ship := func(dir string) func(*kafka.Runner) {
		return func(r *kafka.Runner) { r.CheckpointStorage = "file://" + dir }
	}
	w.start(nil).fails("has snapshots in an object store", "-checkpoint-storage")
	w.start(ship(other)).fails("has no snapshot app-", "the same store")
	w.start(ship(objects[0])).fails("the object store for snapshots")
	flip := func() {
		for _, path := range objects {
			content, err := os.ReadFile(path)
			w.must(err)
			content[len(content)/2] ^= 1
			w.must(os.WriteFile(path, content, 0o600))
		}
	}
	flip()
	w.start(ship(store)).fails("in the object store is corrupt")
	flip()

	m := w.start(func(r *kafka.Runner) { withShortSessionTimeout(r); ship(store)(r) })
	for n := int64(600); n <= 1190; n += 59 {
		w.takes(n, m)
	}
	w.until("old snapshots are deleted", func() bool {
		now := filesIn(store, "[0-9]*-*")
		return len(now) <= groups && slices.ContainsFunc(objects, func(path string) bool { return !slices.Contains(now, path) })
	})
	w.finishAs(largeStatePipeline, m)
}

// A slowStore never finishes the upload of a snapshot.
type slowStore struct {
	objectstore.Bucket
	uploads atomic.Bool
}

type slowDriver struct{ store *slowStore }

func (slowDriver) Schemes() []string { return []string{"slow"} }

func (d slowDriver) Open(context.Context, *url.URL) (objectstore.Bucket, error) { return d.store, nil }

func (s *slowStore) Put(ctx context.Context, name string, r io.Reader) error {
	if !strings.Contains(name, "snapshots/") {
		return s.Bucket.Put(ctx, name, r)
	}
	s.uploads.Store(true)
	<-ctx.Done()
	return ctx.Err()
}

func TestALogStaysUntilItsSnapshotIsInTheStore(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large state")
	w := newKafkaTestEnv(t, kfake.NumBrokers(1)) // with one broker, a single request purges all partitions
	w.feed.each = 1300
	w.runs(largeStatePipeline)
	files, err := objectstore.Open(t.Context(), "file://"+t.TempDir())
	w.must(err)
	store := &slowStore{Bucket: files}
	objectstore.Register(slowDriver{store})
	m := w.start(func(r *kafka.Runner) { withShortSessionTimeout(r); r.CheckpointStorage = "slow://" })
	for n := int64(100); n <= 500; n += 100 {
		w.takes(n, m)
	}
	w.until("an upload has begun", store.uploads.Load)
	end := w.cluster.PartitionInfo("app-blocks", 0).HighWatermark
	w.takes(550, m)
	w.until("the member has purged since then", func() bool { return w.cluster.PartitionInfo("app-blocks", 0).LogStartOffset > end })
	m.stop()
	w.finishAs(largeStatePipeline, w.start(nil))
}
