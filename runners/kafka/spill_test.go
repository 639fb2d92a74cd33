package kafka_test

import (
	"encoding/binary"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// spilling gives a worker so little memory that nearly all state spills to dir.
func spilling(dir string) func(*kafka.Runner) {
	return func(r *kafka.Runner) { withShortSessionTimeout(r); r.LocalDir, r.StateMemory = dir, 64<<10 }
}

// manyKeys builds a pipeline with many keys in session windows, fixed windows and a DoFn with a side input.
func manyKeys(p *model.Pipeline, f *feed) model.PCollection[string] {
	numbers := transforms.Read(p, f, model.Name("numbers"))
	keyed := transforms.KeyBy(numbers, func(n int64) int64 { return n * n % 997 })
	sessions := transforms.CombinePerKey(applyWindowFn(keyed, windowing.Sessions{Gap: 30 * time.Second}), transforms.Sum, model.Name("sessions"))
	minutes := applyWindowFn(keyed, windowing.Fixed{Size: time.Minute})
	sums := transforms.CombinePerKey(minutes, transforms.Sum, model.Name("sums"))
	shares := transforms.MapWith(minutes, transforms.AsMap(sums), func(kv pair, sums transforms.MapView[int64, int64]) pair {
		sum, _ := sums.Get(kv.Key)
		return model.KVOf(kv.Value, sum)
	}, model.Name("shares"))
	global := func(c model.PCollection[pair]) model.PCollection[string] {
		return applyWindowFn(lines(c), windowing.Global{})
	}
	return transforms.Flatten(global(sessions), global(shares))
}

func (m *member) evicts() {
	m.w.t.Helper()
	m.w.until("state is spilled", func() bool { p := m.Report().Checkpoints.Paging; return p.Evicted+p.Compressed > 0 })
}

// hasTruncatedChangelog reports whether a completed snapshot has caused earlier changelog records to be deleted.
func (w *kafkaTestEnv) hasTruncatedChangelog() bool {
	return slices.ContainsFunc(w.cluster.PartitionInfos("app-state"), func(p *kfake.PartitionInfo) bool { return p.LogStartOffset > 0 })
}

func TestStateMovesBetweenWorkersThatSpillAndOthers(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large state")
	for name, build := range map[string]func(*model.Pipeline, *feed) model.PCollection[string]{
		"many keys": manyKeys, "long lists": longLists, "large windows": largeStatePipeline, "everything": allStateKindsPipeline,
	} {
		t.Run(name, func(t *testing.T) {
			w, dir, other := newKafkaTestEnv(t), t.TempDir(), t.TempDir()
			w.feed.each = 2100
			w.runs(build)
			run := func(n int64, change func(*kafka.Runner)) *member {
				m := w.start(change)
				w.feed.release(n)
				m.hasRead(n, splits-1)
				return m
			}
			run(250, nil).stop()
			first := run(550, spilling(dir))
			first.evicts()
			first.kill()
			<-first.Done()
			run(850, spilling(dir)).stop()
			run(1150, func(r *kafka.Runner) { r.LocalDir = dir }).stop()
			run(1400, spilling(other)).stop()
			run(1650, nil).stop()
			w.finishAs(build, w.start(spilling(dir)), w.start(spilling(other)))
		})
	}
}

func TestSpilledStateIsRestoredFromItsSnapshot(t *testing.T) {
	for _, name := range []string{"topic", "object store"} {
		t.Run(name, func(t *testing.T) {
			w, store := newLargeStateEnv(t), ""
			if name == "object store" {
				store = "file://" + t.TempDir()
			}
			start := func(change func(*kafka.Runner)) *member {
				return w.start(func(r *kafka.Runner) { change(r); r.CheckpointStorage = store })
			}
			first := start(spilling(t.TempDir()))
			for n := int64(100); n <= 500; n += 100 {
				w.takes(n, first)
			}
			w.until("a changelog begins with a snapshot", w.hasTruncatedChangelog)
			first.stop()
			second := start(withShortSessionTimeout)
			w.takes(520, second)
			second.stop()
			w.finishAs(largeStatePipeline, start(spilling(t.TempDir())))
		})
	}
}

func TestSpillingStandbyTakesOverWithoutLoadingTheState(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large state")
	w, dir := newLargeStateEnv(t), t.TempDir()
	standby := func(r *kafka.Runner) { spilling(dir)(r); r.Standbys = 1 }
	first, second := w.start(standby), w.start(standby)
	first.has(groups / 2)
	second.has(groups / 2)
	w.takes(500, first, second)
	first.stop()
	second.has(groups)
	if _, local := second.restored(); local < 1<<20 {
		t.Errorf("only %d bytes were in the local copies", local)
	}
	w.finishAs(largeStatePipeline, second)
}

func TestSpilledStateFollowsItsFormerName(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large state")
	w, dir := newLargeStateEnv(t), t.TempDir()
	first := w.start(spilling(dir))
	w.takes(500, first)
	first.stop()
	w.renamed()
	second := w.start(spilling(dir))
	w.reads(900)
	second.stop()
	w.finishAs(largeStatePipeline, w.start(spilling(dir)))
}

func TestSpilledStateIsSavedForTheDirectRunner(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large state")
	w, dir := newKafkaTestEnv(t), t.TempDir()
	w.feed.each = 1300
	w.runs(manyKeys)
	m := w.start(spilling(dir))
	w.reads(800)
	m.evicts()
	m.stop()
	saved := filepath.Join(t.TempDir(), "saved")
	w.start(func(r *kafka.Runner) { spilling(dir)(r); r.SaveTo = saved }).endsWell()
	w.alone(saved, w.feed.each, 2)
	if got, want := w.ledger.lines(), w.expected(manyKeys); !slices.Equal(got, want) {
		t.Errorf("got %d lines, which differ from the %d lines of an uninterrupted job", len(got), len(want))
	}
}

// With a memory budget, the changelog also contains the segments, parts and indexes of spilled state.
func TestStoredTopicsWithSpilledState(t *testing.T) {
	const sample = "testdata/format1-spilled.json.gz"
	both := func(p *model.Pipeline, f *feed) model.PCollection[string] {
		numbers := transforms.Read(p, f, model.Name("numbers"))
		keyed := transforms.KeyBy(numbers, func(n int64) int64 { return n * n % 997 })
		sessions := transforms.CombinePerKey(applyWindowFn(keyed, windowing.Sessions{Gap: time.Minute}), transforms.Sum, model.Name("sessions"))
		rows := transforms.Map(applyWindowFn(numbers, windowing.Fixed{Size: time.Minute}), func(n int64) model.KV[int64, rowV2] {
			return model.KVOf(n%7, rowV2{strings.Repeat("x", 3000), n})
		})
		sums := transforms.CombinePerKey(rows, func() model.Combiner[rowV2, []rowV2, int64] { return summed[rowV2]{func(r rowV2) int64 { return r.N }} }, model.Name("sums"))
		return transforms.Flatten(applyWindowFn(lines(sessions), windowing.Global{}), applyWindowFn(lines(sums), windowing.Global{}))
	}
	for _, name := range []string{"in memory", "spilling"} {
		t.Run(name, func(t *testing.T) {
			w, change := newKafkaTestEnv(t), withShortSessionTimeout
			w.feed.each = 700
			w.runs(both)
			if name == "spilling" {
				change = spilling(t.TempDir())
			}
			switch {
			case !*store:
				w.load(sample, "")
				w.finishAs(both, w.start(change))
			case name == "spilling":
				m := w.start(change)
				for n := int64(100); n <= 400; n += 100 {
					w.takes(n, m)
				}
				w.until("a changelog begins with a snapshot", w.hasTruncatedChangelog)
				w.takes(410, m) // so that the blocks topic has records
				m.stop()
				w.store(sample, t.TempDir())
			}
		})
	}
}

// Each key's list grows with every transaction. Without a memory budget, the whole list would be logged each time.
func TestGrowingListCostsLittleOnTheBroker(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large state")
	const valueBytes, perRound, rounds = 1000, 25, 60
	w := newKafkaTestEnv(t)
	w.keepRecords()
	w.feed.each = perRound*rounds + 1
	w.build = func(p *model.Pipeline) {
		keyed := transforms.Map(transforms.Read(p, w.feed, model.Name("numbers")), func(n int64) model.KV[int64, []byte] {
			value, random := make([]byte, 0, valueBytes), rand.NewPCG(uint64(n), 0) // incompressible
			for len(value) < valueBytes {
				value = binary.BigEndian.AppendUint64(value, random.Uint64())
			}
			return model.KVOf(n%8, value)
		})
		transforms.GroupByKey(applyWindowFn(keyed, windowing.Fixed{Size: time.Hour}), model.Name("sums"))
	}
	m := w.start(func(r *kafka.Runner) { r.LocalDir, r.StateMemory = t.TempDir(), 64<<20 })
	for round := range int64(rounds) {
		w.takes((round+1)*perRound, m)
	}
	input := m.Report().Sources[0].Elements * valueBytes
	m.stop()
	ratio := float64(w.storedBytes()) / float64(input)
	if t.Logf("%.1f bytes per input byte", ratio); ratio >= 4 {
		t.Error("want less than 4")
	}
}
