package kafka_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type (
	rowV1 struct{ N int64 }
	rowV2 struct {
		Note string
		N    int64
	}
)

// rows returns a pipeline version whose state and shuffle blocks contain rows of type R. The pipeline calls seen for
// each row.
func rows[R any](row func(int64) R, number func(R) int64, seen func(context.Context) error) func(*model.Pipeline, *feed) model.PCollection[string] {
	return func(p *model.Pipeline, f *feed) model.PCollection[string] {
		windowed := transforms.Window(transforms.Read(p, f, model.Name("numbers")), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
		moved := transforms.Reshuffle(transforms.Map(windowed, func(n int64) model.KV[int64, R] { return model.KVOf(n%7, row(n)) }), model.Name("moved"))
		transforms.ForEachElement(moved, func(ctx context.Context, _ model.Element[model.KV[int64, R]]) error { return seen(ctx) })
		return lines(transforms.CombinePerKey(moved, func() model.Combiner[R, []R, int64] { return summed[R]{number} }, model.Name("sums")))
	}
}

type summed[R any] struct{ number func(R) int64 }

func (summed[R]) New() []R           { return nil }
func (summed[R]) Add(a []R, r R) []R { return append(a, r) }
func (summed[R]) Merge(a, b []R) []R { return append(a, b...) }
func (s summed[R]) Result(a []R) (n int64) {
	for _, r := range a {
		n += s.number(r)
	}
	return n
}

func version1(seen func(context.Context) error) func(*model.Pipeline, *feed) model.PCollection[string] {
	return rows(func(n int64) rowV1 { return rowV1{n} }, func(r rowV1) int64 { return r.N }, seen)
}

func noOpRowHook(context.Context) error { return nil }

var version2 = rows(func(n int64) rowV2 { return rowV2{"new", n} }, func(r rowV2) int64 { return r.N }, noOpRowHook)

func (w *kafkaTestEnv) runs(build func(*model.Pipeline, *feed) model.PCollection[string]) {
	w.build = func(p *model.Pipeline) { w.write(build(p, w.feed)) }
}

// leavesWork runs version 1 until it has state and in-flight shuffle blocks, and then cancels it. It calls between just
// before that, while the worker is blocked.
func (w *kafkaTestEnv) leavesWork(between func()) { w.leavesWorkOf(version1, between) }

func (w *kafkaTestEnv) leavesWorkOf(version func(seen func(context.Context) error) func(*model.Pipeline, *feed) model.PCollection[string], between func()) {
	hang, hangs := make(chan struct{}), make(chan struct{}, groups)
	w.runs(version(func(ctx context.Context) error {
		select {
		case <-hang:
			hangs <- struct{}{}
			<-ctx.Done()
			return ctx.Err()
		default:
			return nil
		}
	}))
	old := w.start(nil)
	w.reads(900)
	close(hang)
	w.feed.release(1500)
	<-hangs
	between()
	old.cancel()
	<-old.Done()
}

func TestNewVersionWaitsForTheOldAndReadsItsState(t *testing.T) {
	w := newKafkaTestEnv(t)
	var next *member
	w.leavesWork(func() {
		w.runs(version2)
		diff, err := w.runner().Diff(t.Context(), w.pipeline())
		if err != nil || !strings.Contains(diff.String(), "version 1 of app") || !strings.Contains(diff.String(), "migrate state   sums") {
			t.Errorf("the diff is %v: %v", diff, err)
		}
		next = w.start(nil)
		w.until("the new version says why it waits", func() bool { return strings.Contains(next.about().Waits, "another pipeline") })
	})
	w.finishAs(version2, next)
}

// latestRows returns a pipeline version whose shuffle blocks contain rows of type R as opaque bytes.
func latestRows[R any](row func(int64) R, number func(R) int64, seen func(context.Context) error) func(*model.Pipeline, *feed) model.PCollection[string] {
	return func(p *model.Pipeline, f *feed) model.PCollection[string] {
		table := transforms.Table(transforms.KeyBy(transforms.Read(p, f, model.Name("numbers")), func(n int64) int64 { return n }), model.Name("table"))
		rows := transforms.Map(table, func(kv model.KV[int64, int64]) model.KV[int64, R] { return model.KVOf(-kv.Key, row(kv.Value)) })
		numbers := transforms.Map(transforms.LatestRow(rows, model.Name("latest")), func(kv model.KV[int64, R]) int64 { return number(kv.Value) })
		return transforms.TryMap(transforms.Changes(numbers), func(ctx context.Context, c transforms.Change[int64]) (string, error) {
			return fmt.Sprint(c.New), seen(ctx)
		})
	}
}

// Without migration, all old rows would decode with the number 0.
func TestInFlightRowsAreMigrated(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	w.feed.each = 1600
	w.leavesWorkOf(func(seen func(context.Context) error) func(*model.Pipeline, *feed) model.PCollection[string] {
		return latestRows(func(n int64) rowV2 { return rowV2{"", n} }, func(r rowV2) int64 { return r.N }, seen)
	}, func() {})
	next := latestRows(func(n int64) rowV1 { return rowV1{n} }, func(r rowV1) int64 { return r.N }, noOpRowHook)
	w.runs(next)
	w.finishAs(next, w.start(nil))
}

func TestIncompatibleVersionIsRejectedAndChangesNothing(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	w.leavesWork(func() {})
	w.runs(sums)
	w.start(nil).fails("version 1 of app", "state sums", "-allow-dropped-state", "give it another -app")
	w.runs(rows(func(int64) string { return "" }, func(string) int64 { return 0 }, noOpRowHook))
	w.start(func(r *kafka.Runner) { r.AllowDropped = true }).fails("cannot read all of version 1 of app", "upgrade_test.go", "sums")
	w.runs(version1(noOpRowHook))
	w.finishAs(version2, w.start(nil))
}

// renamed selects version 2 of the pipeline, with its source, its stages and one sink renamed.
func (w *kafkaTestEnv) renamed() {
	w.build = func(p *model.Pipeline) {
		numbers := transforms.Read(p, w.feed, model.Name("figures"), model.FormerName("numbers"))
		keyed := transforms.Map(applyWindowFn(numbers, windowing.Fixed{Size: time.Minute}), func(n int64) model.KV[int64, rowV2] { return model.KVOf(n%7, rowV2{"new", n}) })
		moved := transforms.Reshuffle(keyed, model.Name("shuffled"), model.FormerName("moved"))
		sum := func() model.Combiner[rowV2, []rowV2, int64] { return summed[rowV2]{func(r rowV2) int64 { return r.N }} }
		w.writeAs(lines(transforms.CombinePerKey(moved, sum, model.Name("totals"), model.FormerName("sums"))), model.Name("book"), model.FormerName("ledger"))
	}
}

func TestStateAndBlocksFollowTheirFormerNames(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	w.leavesWork(func() {})
	w.renamed()
	if diff, err := w.runner().Diff(t.Context(), w.pipeline()); err != nil || !strings.Contains(diff.String(), "renamed from sums") {
		t.Errorf("the diff is %v: %v", diff, err)
	}
	m := w.start(nil)
	w.reads(2000)
	m.stop()
	w.finishAs(version2, w.start(nil))
}

// placed is a sink that reports its destination.
type placed struct {
	*ledger
	at string
}

func (l placed) Describe() string { return l.at }

func TestMembersWhoseSinkHasMovedWaitForTheOthers(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	startAt := func(place string, moved bool) *member {
		w.build = func(p *model.Pipeline) {
			transforms.Write(sums(p, w.feed), placed{w.ledger, place}, model.Name("ledger"))
		}
		return w.start(func(r *kafka.Runner) { r.AllowChangedIO = moved })
	}
	old := startAt("here", false)
	w.reads(500)
	next := startAt("there", true)
	w.until("the new member waits", func() bool { return next.about().Waits != "" || len(next.about().KeyGroups) > 0 })
	old.has(groups)
	old.stop()
	next.has(groups)
	later := startAt("there", false)
	later.has(groups / 2)
	w.feed.release(w.feed.each)
	if next.endsWell(); !slices.Equal(w.ledger.lines(), w.expected(sums)) {
		t.Error("the results differ from the direct runner's")
	}
}

// sharded is a sink with exactly one shard.
type sharded struct{ *ledger }

func (sharded) Shards() int { return 1 }

func TestSinksWithShardsMayChangePlaces(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.feed.each = 400
	ledgers := map[string]*ledger{"a": new(ledger), "b": new(ledger)}
	writes := func(names ...string) {
		w.build = func(p *model.Pipeline) {
			numbers := transforms.Read(p, w.feed)
			for _, name := range names {
				transforms.Write(transforms.Map(numbers, func(n int64) string { return fmt.Sprint(name, n) }), sharded{ledgers[name]}, model.Name(name))
			}
		}
	}
	writes("a", "b")
	w.feed.release(200)
	old := w.start(func(r *kafka.Runner) { r.CommitEvery = time.Hour })
	w.until("elements wait for the sinks", func() bool { r := old.Report(); return len(r.Stages) > 0 && r.Stages[2].Watermark >= 200*100_000 })
	old.cancel()
	<-old.Done()
	writes("b", "a")
	w.feed.release(400)
	w.start(nil).endsWell()
	for name, l := range ledgers {
		if lines := l.lines(); len(lines) != 3*400+10 || slices.ContainsFunc(lines, func(line string) bool { return line[:1] != name }) {
			t.Errorf("the sink %s has %d lines, from %s to %s", name, len(lines), lines[0], lines[len(lines)-1])
		}
	}
}

// The sample was written by a version that numbered the stages of sharded sinks. It contains elements buffered in those
// stages.
func TestStoredTopicsOfFormat1WithShards(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.feed.each = 400
	w.build = func(p *model.Pipeline) { transforms.Write(sums(p, w.feed), sharded{w.ledger}, model.Name("ledger")) }
	w.load("testdata/format1-shards.json.gz", "")
	w.feed.release(400)
	if w.start(nil).endsWell(); !slices.Equal(w.ledger.lines(), w.expected(sums)) {
		t.Errorf("the results are %v", w.ledger.lines())
	}
}

var store = flag.Bool("store", false, "regenerate the sample of stored topics; use only for a new format, and with a new file")

// stored contains the topics and outputs of an application at the time it crashed.
type stored struct {
	Records []storedRecord
	Drafts  []storedDraft
	Objects map[string][]byte `json:",omitempty"`
}

type storedRecord struct {
	Topic      string
	Partition  int32
	Offset     int64
	Key, Value []byte
}

type storedDraft struct {
	Page      page
	Lines     []string
	Committed bool
}

func TestStoredTopicsOfFormat1(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.feed.each = 1600
	w.load("testdata/format1.json", "")
	w.runs(version2)
	w.finishAs(version2, w.start(nil))
}

// The format 2 sample contains a pipeline version with renamed transforms, and snapshots in an object store.
func TestStoredTopicsOfFormat2(t *testing.T) {
	const sample = "testdata/format2.json.gz"
	w, objects := newLargeStateEnv(t), t.TempDir()
	ship := func(r *kafka.Runner) { r.CheckpointStorage = "file://" + objects }
	if *store {
		w.ships(objects)
		w.renamed()
		m := w.start(ship)
		w.until("the member commits", func() bool { return m.about().Steps > 0 })
		m.stop()
		w.store(sample, objects)
		return
	}
	w.load(sample, objects)
	w.renamed()
	w.finishAs(largeStatePipeline, w.start(ship))
}

func (w *kafkaTestEnv) store(sample, objects string) {
	s := stored{Objects: map[string][]byte{}}
	for _, path := range filesIn(objects, "[0-9]*-*") {
		content, err := os.ReadFile(path)
		w.must(err)
		s.Objects[filepath.ToSlash(path[len(objects):])] = content
	}
	for _, topic := range []string{"app-blocks", "app-state", "app-plans", "results"} {
		w.each(topic, func(r *kgo.Record) {
			s.Records = append(s.Records, storedRecord{topic, r.Partition, r.Offset, r.Key, r.Value})
		})
	}
	for committed, pages := range map[bool]map[page][]string{false: w.ledger.drafts, true: w.ledger.pages} {
		for p, lines := range pages {
			s.Drafts = append(s.Drafts, storedDraft{p, lines, committed})
		}
	}
	var b bytes.Buffer
	packed := gzip.NewWriter(&b)
	w.must(json.NewEncoder(packed).Encode(s))
	w.must(packed.Close())
	w.must(os.WriteFile(sample, b.Bytes(), 0o644))
}

// load loads a sample into the cluster, with each shuffle block at its original offset. Header-only records fill the
// offsets of transaction markers.
func (w *kafkaTestEnv) load(sample, objects string) {
	var s stored
	b, err := os.ReadFile(sample)
	w.must(err)
	var text io.Reader = bytes.NewReader(b)
	if strings.HasSuffix(sample, ".gz") {
		text, err = gzip.NewReader(text)
		w.must(err)
	}
	w.must(json.NewDecoder(text).Decode(&s))
	for name, content := range s.Objects {
		w.must(os.MkdirAll(filepath.Dir(objects+name), 0o700))
		w.must(os.WriteFile(objects+name, content, 0o600))
	}
	for topic, n := range map[string]int32{"app-blocks": groups, "app-state": groups, "app-plans": 1} {
		if err := w.cluster.CreateTopic(topic, n, map[string]string{"retention.ms": "-1"}); err != nil {
			w.t.Fatal(err)
		}
	}
	var records []*kgo.Record
	next := map[int32]int64{}
	for _, r := range s.Records {
		switch r.Topic {
		case "app-blocks":
			for ; next[r.Partition] < r.Offset; next[r.Partition]++ {
				records = append(records, &kgo.Record{Topic: r.Topic, Partition: r.Partition, Value: r.Value[:11]})
			}
			next[r.Partition]++
		case "app-plans":
			r.Value = topicIDs.ReplaceAll(r.Value, fmt.Appendf(nil, `"topics":"%x%x"`, w.cluster.TopicInfo("app-blocks").TopicID[:4], w.cluster.TopicInfo("app-state").TopicID[:4]))
		}
		records = append(records, &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value})
	}
	if err := w.client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(w.t.Context(), records...).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
	w.ledger.drafts, w.ledger.pages, w.ledger.made = map[page][]string{}, map[page][]string{}, 1000
	for _, d := range s.Drafts {
		map[bool]map[page][]string{false: w.ledger.drafts, true: w.ledger.pages}[d.Committed][d.Page] = d.Lines
	}
}

var topicIDs = regexp.MustCompile(`"topics":"\w+"`)
