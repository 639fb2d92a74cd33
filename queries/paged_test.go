package queries_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/runner/query"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// A gatedChangeSource is a source of table changes. It emits change n with timestamp n, for each n below the limit in its open field.
type gatedChangeSource struct {
	keys  int
	every time.Duration // the checkpoint interval, if nonzero
	open  atomic.Int64
	// acknowledged, if set, is called after each checkpoint.
	acknowledged func()
}

// change returns change n. A third of the changes are deletions.
func (t *gatedChangeSource) change(n int64) optionalIntKV {
	mixed := uint64(n+1) * 0x9E3779B97F4A7C15
	mixed = (mixed ^ mixed>>29) * 0xBF58476D1CE4E5B9 >> 32
	c := optionalIntKV{Key: int(mixed/3)%t.keys - t.keys/2}
	if mixed%3 > 0 {
		c.Value = new(int(n))
	}
	return c
}

// rows returns the expected table contents after the changes released so far.
func (t *gatedChangeSource) rows() map[int]int {
	rows := map[int]int{}
	for n := range t.open.Load() {
		c := t.change(n)
		if delete(rows, c.Key); c.Value != nil {
			rows[c.Key] = *c.Value
		}
	}
	return rows
}

func (*gatedChangeSource) Bounded() bool { return false }

func (t *gatedChangeSource) Acknowledges() bool { return t.acknowledged != nil }

func (t *gatedChangeSource) Acknowledge(context.Context, []source.Split) error {
	t.acknowledged()
	return nil
}

func (*gatedChangeSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all", Position: []byte("0")}}, nil
}

func (t *gatedChangeSource) Open(_ context.Context, s source.Split) (source.Reader[optionalIntKV], error) {
	at, err := strconv.ParseInt(string(s.Position), 10, 64)
	return &gatedChangeReader{t, at}, err
}

type gatedChangeReader struct {
	tap *gatedChangeSource
	at  int64
}

func (r *gatedChangeReader) Read(_ context.Context, most int, emit func(*optionalIntKV, model.Timestamp)) (source.Status, error) {
	for ; r.at < r.tap.open.Load(); r.at++ {
		if most--; most < 0 {
			return source.Status{}, nil
		}
		emit(new(r.tap.change(r.at)), r.Watermark())
	}
	return source.Status{ResumeAfter: time.Millisecond}, nil
}

func (r *gatedChangeReader) Position() source.Split {
	return source.Split{ID: "all", Position: strconv.AppendInt(nil, r.at, 10)}
}
func (r *gatedChangeReader) Watermark() model.Timestamp { return model.Timestamp(r.at) }
func (*gatedChangeReader) Progress() source.Progress    { return source.Progress{} }
func (*gatedChangeReader) Close() error                 { return nil }

// publish starts a job that publishes the table, with the given memory budget.
func (t *gatedChangeSource) publish(ctx context.Context, dir string, parallelism int, memory int64) (runners.Job, queries.Table[int, int]) {
	var p model.Pipeline
	table := queries.Publish(transforms.UpsertTable(transforms.Read(&p, t, model.Name("changes")), time.Hour, model.Name("table")), "rows")
	r := direct.Runner{Parallelism: parallelism, Logger: silent, Restart: restart.None{}, Checkpoints: direct.Checkpoints{Dir: dir, Every: cmp.Or(t.every, 20*time.Millisecond), Memory: memory}}
	return r.Start(ctx, &p), table
}

// flow releases more changes, and polls until the table has applied them.
func (t *gatedChangeSource) flow(f failer, job runners.Job, table queries.Table[int, int], more int) {
	for end := model.Timestamp(t.open.Add(int64(more))); ; time.Sleep(time.Millisecond) {
		page, err := table.First(context.Background(), job, 1)
		if err != nil {
			f.Fatal(err)
		}
		if page.Watermark >= end {
			return
		}
	}
}

func stop(t failer, job runners.Job) runners.Report {
	job.Stop()
	r, err := job.Wait()
	if err != runners.ErrStopped {
		t.Fatal(err)
	}
	return r
}

// expectedPageText returns the expected text of a page of up to n rows with keys in [from, to).
func expectedPageText(all map[int]int, from, to, n int) string {
	var rows []string
	for _, k := range slices.Sorted(maps.Keys(all)) {
		switch {
		case k < from || k >= to:
		case len(rows) < n:
			rows = append(rows, fmt.Sprint(k, "=", all[k]))
		case len(rows) == n:
			rows = append(rows, fmt.Sprint("next:", k))
		}
	}
	return strings.Join(rows, " ")
}

// Each restart uses a different parallelism and memory budget. The table is compared with a reference map.
func TestATableLargerThanMemoryHasTheRowsOfAMap(t *testing.T) {
	for i, lives := range [][]struct {
		tasks  int
		memory int64
	}{
		{{2, 20 << 10}, {3, 20 << 10}, {1, 1 << 30}},
		{{2, 1 << 30}, {3, 30 << 10}, {2, 1 << 30}, {2, 20 << 10}},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			src, dir := &gatedChangeSource{keys: 500}, t.TempDir()
			for _, life := range lives {
				ctx, crash := context.WithCancel(t.Context())
				job, table := src.publish(ctx, dir, life.tasks, life.memory)
				src.flow(t, job, table, 300)
				if _, err := job.Checkpoint(ctx, ""); err != nil {
					t.Error(err)
				}
				src.flow(t, job, table, 300)
				crash()
				<-job.Done()

				job, table = src.publish(t.Context(), dir, life.tasks, life.memory)
				for _, more := range []int{1, 700, 30} {
					src.flow(t, job, table, more)
					hasRows(t, job, table, src.rows())
				}
				if r := stop(t, job); r.Tables[0].Rows != int64(len(src.rows())) {
					t.Errorf("the report has %d rows of %d", r.Tables[0].Rows, len(src.rows()))
				}
				hasRows(t, job, table, src.rows())
			}
		})
	}
}

func hasRows(t *testing.T, job runners.Job, table queries.Table[int, int], rows map[int]int) {
	t.Helper()
	for _, r := range [][3]int{{-1000, 1000, 1000}, {-100, 50, 7}, {-3, 20, 100}, {200, 1000, 1}, {1000, 2000, 5}} {
		want(t, fmt.Sprint("the range ", r), formatPage(table.Range(t.Context(), job, r[0], r[1], r[2])), expectedPageText(rows, r[0], r[1], r[2]))
	}
	for key := -10; key < 10; key++ {
		row, found, err := table.Get(t.Context(), job, key)
		if value, has := rows[key]; err != nil || found != has || row.Value != value {
			t.Errorf("key %d has %+v, %v, %v; want %d, %v", key, row, found, err, value, has)
		}
	}
}

func TestRowsOnTheDiskSurviveTheirJobUntilTheirCheckpointIsRemoved(t *testing.T) {
	src, dir := &gatedChangeSource{keys: 500}, t.TempDir()
	first, table := src.publish(t.Context(), dir, 2, 20<<10)
	src.flow(t, first, table, 1000)
	stop(t, first)
	hasRows(t, first, table, src.rows())
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if got := formatPage(table.First(t.Context(), first, 0)); !strings.Contains(got, "the checkpoint has since been removed; query the job that resumed from it") {
		t.Errorf("without its checkpoint: %s", got)
	}
}

// Tasks continue processing while the final checkpoint is committed.
func TestAfterAStopRowsOnTheDiskAreAsNewAsThoseInMemory(t *testing.T) {
	src := &gatedChangeSource{keys: 3000}
	var stopping atomic.Bool
	src.acknowledged = func() {
		if stopping.Load() {
			src.open.Add(3000)
			time.Sleep(50 * time.Millisecond) // let the tasks process some changes; the result must be correct for any number
		}
	}
	job, table := src.publish(t.Context(), t.TempDir(), 1, 200<<10)
	src.flow(t, job, table, 6000)
	stopping.Store(true)
	r := stop(t, job)
	page, err := table.First(t.Context(), job, runners.MaxRows)
	if err != nil || int64(len(page.Rows)) != r.Tables[0].Rows {
		t.Fatalf("it has %d rows, and the report %d: %v", len(page.Rows), r.Tables[0].Rows, err)
	}
	last := map[int]int{}
	for n := range int64(page.Watermark) {
		last[src.change(n).Key] = int(n)
	}
	for _, row := range page.Rows {
		if row.Value < last[row.Key] {
			t.Fatalf("key %d has change %d, though it had change %d before the watermark", row.Key, row.Value, last[row.Key])
		}
	}
}

func TestAPrefixFindsRowsOnTheDisk(t *testing.T) {
	var all []model.KV[stall, float64]
	for _, city := range []string{"", "b", "bo", "bo\x00", "bonn", "bp"} {
		for floor := range int8(100) {
			all = append(all, model.KVOf(stall{city, floor - 50}, 1.0))
		}
	}
	var p model.Pipeline
	stalls := queries.Publish(transforms.Create(&p, all...), "stalls")
	job := direct.Runner{Parallelism: 2, Logger: silent, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Memory: 20 << 10}}.Start(t.Context(), &p)
	if r, err := job.Wait(); err != nil || r.Checkpoints.Paging.Evicted < 400 || r.Checkpoints.Paging.Most > 40<<10 {
		t.Fatalf("%+v, %v", r.Checkpoints.Paging, err)
	}
	page, err := stalls.Prefix(t.Context(), job, "bo", 1000)
	if err != nil || !slices.EqualFunc(page.Rows, all[200:500], func(r queries.Row[stall, float64], kv model.KV[stall, float64]) bool { return r.Key == kv.Key }) {
		t.Errorf("the prefix has %s", formatPage(page, err))
	}
	a, err := job.(runners.Querier).Query(t.Context(), runners.Query{Table: "stalls", Prefix: "bo", From: stall{"bonn", 48}})
	if err != nil || len(a.Rows) != 2 {
		t.Errorf("from a key within the prefix: %+v, %v", a.Rows, err)
	}
}

type mixedKey struct {
	Flag bool
	Name string
	Pair [2]int16
	Host netip.Addr
	Size uint64
	Last int64
}

func TestRanksSortAsTheirKeys(t *testing.T) {
	order, rank := query.CompareFunc(reflect.TypeFor[mixedKey]()), query.SortKeyEncoder(reflect.TypeFor[mixedKey]())
	rapid.Check(t, func(t *rapid.T) {
		var keys [2]mixedKey
		differs := rapid.IntRange(0, 5).Draw(t, "the first field that may differ")
		for i := range keys {
			keys[i] = mixedKey{
				rapid.Bool().Draw(t, "flag"), string(rapid.SliceOfN(rapid.SampledFrom([]byte{0, 1, 'a', 0xFF}), 0, 3).Draw(t, "name")),
				[2]int16{rapid.Int16().Draw(t, "first"), rapid.Int16().Draw(t, "second")}, netip.AddrFrom4([4]byte{10, 0, 0, rapid.Byte().Draw(t, "host")}),
				rapid.Uint64().Draw(t, "size"), rapid.Int64().Draw(t, "last"),
			}
		}
		for f := range differs {
			reflect.ValueOf(&keys[1]).Elem().Field(f).Set(reflect.ValueOf(keys[0]).Field(f))
		}
		if got, want := bytes.Compare(rank(nil, &keys[0]), rank(nil, &keys[1])), cmp.Compare(order(&keys[0], &keys[1]), 0); got != want {
			t.Fatalf("the sort keys of %+v compare as %d, and the keys as %d", keys, got, want)
		}
	})
	// Sort keys are stored in checkpoints, so their encoding must not change.
	want(t, "a rank", fmt.Sprintf("%x", rank(nil, &mixedKey{true, "a\x00", [2]int16{-300, 0}, netip.MustParseAddr("10.0.0.1"), 256, -1})), "81016100ff00007dfed480040a00ff00ff0100008201007f")
}
