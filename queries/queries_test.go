package queries_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var (
	at     = streamtest.At
	silent = slog.New(slog.DiscardHandler)
)

type failer interface{ Fatal(...any) }

// runToCompletion runs p to completion and returns the job, which can still be queried.
func runToCompletion(t failer, p *model.Pipeline, parallelism int) runners.Job {
	job := direct.Runner{Parallelism: parallelism, Logger: silent}.Start(context.Background(), p)
	if _, err := job.Wait(); err != nil {
		t.Fatal(err)
	}
	return job
}

// formatPage formats the rows of a page as key=value.
func formatPage[K comparable, V any](page queries.Page[K, V], err error) string {
	if err != nil {
		return err.Error()
	}
	var rows []string
	for _, r := range page.Rows {
		rows = append(rows, fmt.Sprint(r.Key, "=", r.Value))
	}
	if page.More {
		rows = append(rows, fmt.Sprint("next:", page.Next))
	}
	return strings.Join(rows, " ")
}

func want(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\n got %s\nwant %s", what, got, want)
	}
}

func TestAKeyHasTheLastPaneOfItsLatestWindow(t *testing.T) {
	for _, panes := range []model.WindowingStrategy{{Panes: model.Accumulating}, {Panes: model.Retracting}} {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p).
			Add(at(10*time.Second), "a", "b").
			Add(at(70*time.Second), "a", "a").
			Watermark(at(2*time.Minute)).
			Add(at(20*time.Second), "a", "a", "a", "b"). // late elements; key "a" already has a later window
			End()
		panes.Windows, panes.Lateness = windowing.Fixed{Size: time.Minute}, time.Hour
		counts := queries.Publish(transforms.Count(transforms.Window(words, panes)), "counts")
		job := runToCompletion(t, &p, 2)
		want(t, "all rows", formatPage(counts.First(t.Context(), job, 0)), "a=2 b=2")
		row, found, err := counts.Get(t.Context(), job, "a")
		if !found || err != nil || row.Window != streamtest.Between(time.Minute, 2*time.Minute) || row.Watermark != model.MaxTimestamp {
			t.Errorf("%+v, %v, %v", row, found, err)
		}
		if r := job.Report(); len(r.Tables) != 1 || r.Tables[0] != (runners.TableReport{Name: "counts", Key: "string", Value: "int64", Rows: 2, Watermark: model.MaxTimestamp}) || len(r.Groupings) != 1 || len(r.Guarantees) != 0 {
			t.Errorf("the report is %+v", r)
		}
	}
}

func TestAMergedSessionReplacesItsParts(t *testing.T) {
	for _, s := range []model.WindowingStrategy{{Panes: model.Accumulating}, {Panes: model.Retracting}} {
		var p model.Pipeline
		clicks := streamtest.NewStream[string](&p).Add(at(time.Minute), "a").Watermark(at(3*time.Minute)).Add(at(30*time.Second), "a").End()
		s.Windows, s.Lateness = windowing.Sessions{Gap: time.Minute}, time.Hour
		visits := queries.Publish(transforms.Count(transforms.Window(clicks, s)), "visits")
		want(t, "the rows", formatPage(visits.First(t.Context(), runToCompletion(t, &p, 2), 0)), "a=2")
	}
}

func TestLatestTimestampWinsForPlainElements(t *testing.T) {
	var p model.Pipeline
	quotes := streamtest.NewStream[model.KV[string, int]](&p).Add(at(2), model.KVOf("x", 1)).Add(at(time.Hour), model.KVOf("x", 2)).Add(at(time.Minute), model.KVOf("x", 3)).End()
	prices := queries.Publish(quotes, "prices")
	want(t, "the rows", formatPage(prices.First(t.Context(), runToCompletion(t, &p, 2), 0)), "x=2")
}

type optionalIntKV = model.KV[int, *int]

// Owners acquire and release lockers, and a locker may have several owners. The tables are compared with a reference
// map.
func TestRowsOfATableMatchAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var p model.Pipeline
		keys := rapid.IntRange(-8, 8)
		stream, lockers := streamtest.NewStream[optionalIntKV](&p), map[int]int{}
		for i := range rapid.IntRange(0, 60).Draw(t, "changes") {
			owner, locker := keys.Draw(t, "owner"), rapid.Ptr(keys, true).Draw(t, "locker")
			stream.Add(model.Timestamp(i), model.KVOf(owner, locker))
			if delete(lockers, owner); locker != nil {
				lockers[owner] = *locker
			}
		}
		table := transforms.UpsertTable(stream.End(), time.Hour)
		byOwner, byLocker := queries.Publish(table, "lockers"), queries.Publish(transforms.Swap(table), "owners")
		job := runToCompletion(t, &p, rapid.IntRange(1, 4).Draw(t, "parallelism"))

		from, to, n := keys.Draw(t, "from"), keys.Draw(t, "to"), rapid.IntRange(1, 8).Draw(t, "limit")
		if got, rows := formatPage(byOwner.Range(t.Context(), job, from, to, n)), expectedPageText(lockers, from, to, n); got != rows {
			t.Fatalf("the range is %s, want %s", got, rows)
		}
		for locker := -8; locker <= 8; locker++ {
			row, found, err := byLocker.Get(t.Context(), job, locker)
			has, owns := lockers[row.Value]
			if taken := slices.Contains(slices.Collect(maps.Values(lockers)), locker); err != nil || found != taken || found && (!owns || has != locker) {
				t.Fatalf("locker %d has %+v, %v, %v; the owners have %v", locker, row, found, err, lockers)
			}
		}
	})
}

func TestPagesOfALargeTableFollowEachOther(t *testing.T) {
	const n = 5000
	var p model.Pipeline
	changes := transforms.MapElement(transforms.WithTimestamps(transforms.GenerateSequence(&p, source.Sequence{To: 2 * n}), func(i int64) model.Timestamp { return model.Timestamp(i) }),
		func(e model.Element[int64]) optionalIntKV {
			key := int(e.Value * 7919 % n)
			if e.Value >= n && (key%3 == 0 || key > 1000 && key < 3000) {
				return optionalIntKV{Key: key}
			}
			return model.KVOf(key, &key)
		})
	table := queries.Publish(transforms.UpsertTable(changes, time.Hour), "numbers")
	job := runToCompletion(t, &p, 2)
	var got, left []int
	for page := (queries.Page[int, int]{More: true}); page.More; {
		var err error
		if page, err = table.From(t.Context(), job, page.Next, 300); err != nil {
			t.Fatal(err)
		}
		for _, r := range page.Rows {
			got = append(got, r.Value)
		}
	}
	for key := range n {
		if key%3 != 0 && (key <= 1000 || key >= 3000) {
			left = append(left, key)
		}
	}
	if !slices.Equal(got, left) {
		t.Errorf("the pages have %d rows, want %d in order", len(got), len(left))
	}
}

type stall struct {
	City  string
	Floor int8
}

func TestKeysHaveAnOrderAndAText(t *testing.T) {
	var p model.Pipeline
	stalls := queries.Publish(transforms.Create(&p, model.KVOf(stall{"bonn", 2}, 1.5), model.KVOf(stall{"berlin", 0}, math.NaN()), model.KVOf(stall{"bonn", -1}, 3.0), model.KVOf(stall{"ulm", 0}, 4.0)), "stalls")
	hosts := queries.Publish(transforms.Create(&p, model.KVOf(netip.MustParseAddr("10.0.0.10"), 1), model.KVOf(netip.MustParseAddr("10.0.0.9"), 2)), "hosts")
	queries.Publish(transforms.Create(&p, model.KVOf(int8(-3), true)), "small")
	job := runToCompletion(t, &p, 3)
	want(t, "a prefix", formatPage(stalls.Prefix(t.Context(), job, "bo", 0)), "{bonn -1}=3 {bonn 2}=1.5")
	want(t, "addresses", formatPage(hosts.First(t.Context(), job, 0)), "10.0.0.9=2 10.0.0.10=1")
	for _, c := range []struct {
		q    runners.Query
		err  error
		want string
	}{
		{runners.Query{Table: "stalls", Limit: 1}, nil, `"rows":[{"key":{"City":"berlin","Floor":0},"value":"NaN","timestamp":"-inf"}],"next":"{\"City\":\"bonn\",\"Floor\":-1}"`},
		{runners.Query{Table: "stalls", Key: runners.KeyText(`{"city": "bonn", "floor": 2}`)}, nil, `"value":1.5`},
		{runners.Query{Table: "hosts", From: runners.KeyText("10.0.0.10")}, nil, `"rows":[{"key":"10.0.0.10"`},
		{runners.Query{Table: "small", Key: runners.KeyText("-3")}, nil, `"value":true`},
		{runners.Query{Table: "stalls", Key: runners.KeyText(`{"Town":"ulm"}`)}, runners.ErrBadQuery, `a key looks like {"City":"","Floor":0}`},
		{runners.Query{Table: "small", Key: runners.KeyText("-3x")}, runners.ErrBadQuery, "is not a key of type int8"},
		{runners.Query{Table: "small", Key: runners.KeyText("253")}, runners.ErrBadQuery, "is not a key of type int8"},
		{runners.Query{Table: "small", Key: runners.KeyText("null")}, runners.ErrBadQuery, "is not a key of type int8"},
		{runners.Query{Table: "small", Key: -3}, runners.ErrBadQuery, "the query's key is of type int"},
		{runners.Query{Table: "small", Prefix: "-"}, runners.ErrBadQuery, "do not begin with a string"},
		{runners.Query{Table: "small", Limit: runners.MaxRows + 1}, runners.ErrBadQuery, "from 1 to 10000"},
		{runners.Query{Table: "large"}, runners.ErrNoTable, "the pipeline has stalls, hosts, small"},
	} {
		a, err := job.(runners.Querier).Query(t.Context(), c.q)
		got, _ := json.Marshal(a)
		if !errors.Is(err, c.err) || !strings.Contains(fmt.Sprint(string(got), err), c.want) {
			t.Errorf("%+v gives %s, %v; want %s", c.q, got, err, c.want)
		}
	}
	if _, err := queries.Named[stall, int]("stalls").First(t.Context(), job, 1); !errors.Is(err, runners.ErrBadQuery) {
		t.Errorf("with another type: %v", err)
	}
}

func TestQueryResultIsACopy(t *testing.T) {
	var p model.Pipeline
	lists := queries.Publish(transforms.Create(&p, model.KVOf("a", []int{1, 2})), "lists")
	job := runToCompletion(t, &p, 1)
	row, _, _ := lists.Get(t.Context(), job, "a")
	row.Value[0] = 99
	want(t, "the rows", formatPage(lists.First(t.Context(), job, 0)), "a=[1 2]")
}

// latestNumberPipeline returns a pipeline that publishes the latest number of an unbounded sequence for each of ten keys. Each
// number passes through the step function.
func latestNumberPipeline(step func(context.Context, int64) (int64, error)) (*model.Pipeline, queries.Table[int64, int64]) {
	p := new(model.Pipeline)
	numbers := transforms.TryMap(transforms.GenerateSequence(p, source.Sequence{Unbounded: true, Count: 20_000, Per: time.Second}, model.Name("Numbers")), step)
	return p, queries.Publish(transforms.Table(transforms.KeyBy(numbers, func(n int64) int64 { return n % 10 }), model.Name("Latest")), "latest")
}

func passThrough(_ context.Context, n int64) (int64, error) { return n, nil }

// A row is never missing while it is being replaced, and never reverts to an older value.
func TestReadersSeeWholeUpdatesWhileTheJobWrites(t *testing.T) {
	p, latest := latestNumberPipeline(passThrough)
	job := direct.Runner{Parallelism: 3, Logger: silent, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: 10 * time.Millisecond}}.Start(t.Context(), p)
	var readers sync.WaitGroup
	for key := range int64(3) {
		readers.Go(func() {
			for last := int64(-1); last < 2000; time.Sleep(100 * time.Microsecond) {
				row, found, err := latest.Get(t.Context(), job, key)
				if err != nil || last >= 0 && (!found || row.Value < last) {
					t.Errorf("after %d, key %d has %+v, %v, %v", last, key, row, found, err)
					return
				}
				if found {
					last = row.Value
				}
			}
		})
	}
	readers.Wait()
	job.Stop()
	<-job.Done()
}

func TestTheFirstAnswerAfterARestartHasTheRestoredRows(t *testing.T) {
	dir := t.TempDir()
	p, latest := latestNumberPipeline(passThrough)
	job := direct.Runner{Parallelism: 2, Logger: silent, Checkpoints: direct.Checkpoints{Dir: dir}}.Start(t.Context(), p)
	var seen queries.Page[int64, int64]
	for len(seen.Rows) < 10 {
		seen, _ = latest.First(t.Context(), job, 0)
	}
	job.Stop()
	<-job.Done()

	// The next job has a different parallelism. Its first attempt fails, and its second attempt hangs before changing any
	// row.
	var attempts atomic.Int64
	hangs := make(chan struct{})
	p, _ = latestNumberPipeline(func(ctx context.Context, n int64) (int64, error) {
		if attempts.Add(1) == 2 {
			close(hangs)
			<-ctx.Done()
		}
		return 0, errors.New("no luck")
	})
	ctx, cancel := context.WithCancel(t.Context())
	job = direct.Runner{Parallelism: 3, Logger: silent, Restart: restart.FixedDelay{Delay: 10 * time.Millisecond}, Checkpoints: direct.Checkpoints{Dir: dir}}.Start(ctx, p)
	for done := false; !done && !t.Failed(); {
		select {
		case <-hangs:
			done = true
		default:
		}
		page, err := latest.First(t.Context(), job, 0)
		older := func(a, b queries.Row[int64, int64]) bool { return a.Key == b.Key && a.Value <= b.Value }
		if !slices.EqualFunc(seen.Rows, page.Rows, older) || page.Watermark < seen.Watermark {
			t.Errorf("the rows are %s at %v, and were %s at %v", formatPage(page, err), page.Watermark, formatPage(seen, nil), seen.Watermark)
		}
	}
	cancel()
	<-job.Done()
	if _, err := latest.First(t.Context(), job, 0); err == nil || !strings.Contains(err.Error(), "without queryable rows") {
		t.Errorf("after a failure: %v", err)
	}
}

func TestMistakes(t *testing.T) {
	counts := func(p *model.Pipeline, s model.WindowingStrategy) model.PCollection[model.KV[string, int64]] {
		s.Windows, s.Lateness = windowing.Fixed{Size: time.Minute}, time.Hour
		return transforms.Count(transforms.Window(streamtest.NewStream[string](p).End(), s))
	}
	accumulating := model.WindowingStrategy{Panes: model.Accumulating}
	for message, build := range map[string]func(*model.Pipeline){
		"only the last partial result": func(p *model.Pipeline) {
			queries.Publish(counts(p, model.WindowingStrategy{Panes: model.Discarding}), "a")
		},
		"may reorder panes": func(p *model.Pipeline) { queries.Publish(transforms.Reshuffle(counts(p, accumulating)), "a") },
		"used in URLs":      func(p *model.Pipeline) { queries.Publish(counts(p, accumulating), "a/b") },
		`table name ""`:     func(p *model.Pipeline) { queries.Publish(counts(p, accumulating), "") },
		`is also named "a"`: func(p *model.Pipeline) {
			queries.Publish(counts(p, accumulating), "a")
			queries.Publish(counts(p, accumulating), "a", model.Name("Other"))
		},
		"JSON omits the field id": func(p *model.Pipeline) {
			queries.Publish(transforms.Create(p, model.KVOf(struct{ id int }{1}, 1)), "a")
		},
		"the value cannot be encoded": func(p *model.Pipeline) { queries.Publish(transforms.Create(p, model.KVOf(1, func() {})), "a") },
	} {
		var p model.Pipeline
		build(&p)
		if got := fmt.Sprint(cmp.Or(p.Err(), errors.New("none"))); !strings.Contains(got, message) || !strings.HasPrefix(got, "queries_test.go:") {
			t.Errorf("the construction error is %s; want %q", got, message)
		}
	}
}
