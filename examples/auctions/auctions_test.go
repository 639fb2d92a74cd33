package auctions_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/examples/auctions"
	"github.com/millrace/millrace/internal/nexmark/pipeline"
	_ "github.com/millrace/millrace/internal/testutil/ballast" // fewer collections
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
)

var eventCount = flag.Int64("events", 30_000, "how many events the questions are about")

// testEventCount returns the number of events to generate. Quick test runs, such as those under the race detector, use a third as
// many.
func testEventCount() int64 {
	if thorough.Quick() {
		return *eventCount / 3
	}
	return *eventCount
}

// A queryTestCase pairs a pipeline with a naive reference implementation. Both produce lines of text in any order. The
// pipeline may retract lines.
type queryTestCase struct {
	program func(auctions.Events) model.PCollection[string]
	answer  func(events []nexmark.Event) []string
}

func lines[T any](c model.PCollection[T]) model.PCollection[string] {
	return transforms.Map(c, func(v T) string { return fmt.Sprintf("%+v", v) })
}

var queryTestCases = map[string]queryTestCase{
	"q3": {func(e auctions.Events) model.PCollection[string] { return lines(auctions.Suggestions(e)) }, suggestions},
	"q4": {func(e auctions.Events) model.PCollection[string] {
		return lines(auctions.AveragePrices(auctions.Sales(e)))
	}, averages},
	"q4 of leaders": {func(e auctions.Events) model.PCollection[string] {
		return lines(auctions.AveragePrices(auctions.Leaders(e)))
	}, averages},
	"q6":            {func(e auctions.Events) model.PCollection[string] { return lines(auctions.SellerPrices(e)) }, sellerPrices},
	"q7":            {func(e auctions.Events) model.PCollection[string] { return lines(auctions.HighestBids(e)) }, highestBids},
	"q9":            {func(e auctions.Events) model.PCollection[string] { return lines(auctions.Sales(e)) }, sold},
	"q9 of leaders": {func(e auctions.Events) model.PCollection[string] { return lines(auctions.Leaders(e)) }, sold},
	"q13": {func(e auctions.Events) model.PCollection[string] {
		return lines(auctions.Named(e, names(e.Pipeline())))
	}, named},
	"q20": {func(e auctions.Events) model.PCollection[string] { return lines(auctions.Offers(e)) }, offers},

	"q3 of corrected events": {func(e auctions.Events) model.PCollection[string] {
		return lines(auctions.SuggestionTable(withCorrectedEvents(e)))
	}, suggestions},
	"q6 of leaders": {func(e auctions.Events) model.PCollection[string] {
		return lines(auctions.SellerTable(auctions.Leaders(e)))
	}, lastSellerPrices},
	"q7 of corrected events": {func(e auctions.Events) model.PCollection[string] {
		return lines(auctions.HighestBids(transforms.WithTimestamps(withCorrectedEvents(e), func(e nexmark.Event) model.Timestamp { return model.Timestamp(e.Time * 1000) })))
	}, highestBids},
	"q13 of corrected events": {func(e auctions.Events) model.PCollection[string] {
		return lines(auctions.Named(withCorrectedEvents(e), names(e.Pipeline())))
	}, named},
	"q20 of corrected events": {func(e auctions.Events) model.PCollection[string] {
		return lines(auctions.OfferTable(withCorrectedEvents(e)))
	}, offers},
}

// withCorrectedEvents builds a table of events. One event in seven first arrives with wrong numbers and names, and is then
// corrected.
func withCorrectedEvents(events auctions.Events) auctions.Events {
	rows := transforms.FlatMap(events, func(e nexmark.Event) iter.Seq[model.KV[nexmark.Event, nexmark.Event]] {
		return func(yield func(model.KV[nexmark.Event, nexmark.Event]) bool) {
			wrong := e
			wrong.Ref, wrong.Price, wrong.S1, wrong.S2 = e.Ref+1, 2*e.Price, "wrong", "OR"
			if (e.Time+e.ID)%7 != 0 || yield(model.KVOf(e, wrong)) {
				yield(model.KVOf(e, e))
			}
		}
	})
	return transforms.Values(transforms.Table(rows))
}

// changelogLines returns the changelog of c. Inserted lines are prefixed with "+" and retracted lines with "-".
func changelogLines(c model.PCollection[string]) model.PCollection[string] {
	return transforms.FlatMap(transforms.Changes(c), func(c transforms.Change[string]) iter.Seq[string] {
		switch c.Kind {
		case transforms.Insert:
			return slices.Values([]string{"+" + c.New})
		case transforms.Delete:
			return slices.Values([]string{"-" + c.Old})
		}
		return slices.Values([]string{"-" + c.Old, "+" + c.New})
	})
}

// applyChangelog applies the changelog in steps and returns the remaining lines, in unspecified order.
func applyChangelog(t *testing.T, steps []string) (lines []string) {
	t.Helper()
	n := map[string]int{}
	for _, s := range steps {
		if s[0] == '+' {
			n[s[1:]]++
		} else {
			n[s[1:]]--
		}
	}
	for line, times := range n {
		if times < 0 {
			t.Errorf("%q was retracted more often than it was inserted", line)
		}
		for range times {
			lines = append(lines, line)
		}
	}
	return lines
}

func generateEvents(n int64) []nexmark.Event {
	events := make([]nexmark.Event, n)
	for i := range events {
		nexmark.At(int64(i), &events[i])
	}
	return events
}

func read(p *model.Pipeline, n int64) auctions.Events { return transforms.Read(p, pipeline.Events(n)) }

func TestResultsMatchNaivePrograms(t *testing.T) {
	events := generateEvents(testEventCount())
	for name, q := range queryTestCases {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			got, err := direct.Collect(t.Context(), changelogLines(q.program(read(&p, testEventCount()))))
			if err != nil {
				t.Fatal(err)
			}
			wantSame(t, applyChangelog(t, got), q.answer(events))
		})
	}
}

// The job is stopped after reading half of the events, and then resumes from its last checkpoint.
func TestAnswersAreTheSameAfterARestart(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it runs each query three times")
	events := generateEvents(testEventCount())
	for name, q := range queryTestCases {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			run := func(n int64) error {
				src := &pausingSource{Source: pipeline.Events(testEventCount()), paused: make(chan struct{})}
				src.left.Store(n)
				var p model.Pipeline
				textio.Write(changelogLines(q.program(transforms.Read(&p, src))), filepath.Join(dir, "answers"), textio.WriteOptions{})
				_, err := direct.Runner{Stop: src.paused, Checkpoints: direct.Checkpoints{Dir: filepath.Join(dir, "state"), Every: 50 * time.Millisecond}}.Run(t.Context(), &p)
				return err
			}
			if err := run(testEventCount() / 2); !errors.Is(err, runners.ErrStopped) {
				t.Fatalf("the job was not stopped: %v", err)
			}
			if err := run(testEventCount()); err != nil {
				t.Fatal(err)
			}
			var p model.Pipeline
			got, err := direct.Collect(t.Context(), textio.Read(&p, filepath.Join(dir, "answers*"), textio.Options{}))
			if err != nil {
				t.Fatal(err)
			}
			wantSame(t, applyChangelog(t, got), q.answer(events))
		})
	}
}

// A pausingSource source pauses after some events, so that the job cannot finish before it is stopped.
type pausingSource struct {
	source.Source[nexmark.Event]
	left   atomic.Int64 // events before the pause
	paused chan struct{}
	once   sync.Once
}

func (*pausingSource) Concurrent() {}

func (s *pausingSource) Open(ctx context.Context, split source.Split) (source.Reader[nexmark.Event], error) {
	r, err := s.Source.Open(ctx, split)
	return pausingReader{r, s}, err
}

type pausingReader struct {
	source.Reader[nexmark.Event]
	of *pausingSource
}

func (r pausingReader) Read(ctx context.Context, limit int, emit func(*nexmark.Event, model.Timestamp)) (source.Status, error) {
	if r.of.left.Load() <= 0 {
		r.of.once.Do(func() { close(r.of.paused) })
		return source.Status{ResumeAfter: time.Millisecond}, nil
	}
	return r.Reader.Read(ctx, limit, func(e *nexmark.Event, at model.Timestamp) {
		r.of.left.Add(-1)
		emit(e, at)
	})
}

// The averages form a table. Applying its changes in order must yield the correct prices.
func TestAveragePrices(t *testing.T) {
	var p model.Pipeline
	var mu sync.Mutex
	table := map[int64]float64{}
	transforms.ForEachElement(transforms.Changes(auctions.AveragePrices(auctions.Sales(read(&p, testEventCount())))), func(_ context.Context, e model.Element[transforms.Change[model.KV[int64, float64]]]) error {
		mu.Lock()
		defer mu.Unlock()
		c := e.Value
		if had, ok := table[c.New.Key]; ok != (c.Kind == transforms.Update) || had != c.Old.Value {
			return fmt.Errorf("the change %+v does not follow on %v", c, had)
		}
		table[c.New.Key] = c.New.Value
		return nil
	})
	report, err := direct.Runner{}.Run(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	if len(report.DataWarnings) > 0 {
		t.Errorf("the job has the data warnings %+v", report.DataWarnings)
	}
	if want := averagePrices(generateEvents(testEventCount())); !maps.Equal(table, want) {
		t.Errorf("got %v, want %v", table, want)
	}
}

func wantSame(t *testing.T, got, want []string) {
	t.Helper()
	slices.Sort(got)
	slices.Sort(want)
	if len(want) == 0 {
		t.Fatal("the reference implementation returned no results")
	}
	if !slices.Equal(got, want) {
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				t.Fatalf("got %d lines, want %d; the first that differs is %q, want %q", len(got), len(want), got[i], want[i])
			}
		}
		t.Fatalf("got %d lines, want %d", len(got), len(want))
	}
}

// The naive reference implementations follow. They receive all events in order and have no memory limit.

func suggestions(events []nexmark.Event) (out []string) {
	persons := map[int64]nexmark.Event{}
	for _, e := range events {
		switch {
		case e.Kind == nexmark.Person:
			persons[e.ID] = e
		case e.Kind == nexmark.Auction && e.ID%5 == 0:
			if s := persons[e.Ref]; s.S2 == "OR" || s.S2 == "ID" || s.S2 == "CA" {
				out = append(out, fmt.Sprintf("%+v", auctions.Suggestion{Auction: e.ID, Seller: s.S1, State: s.S2}))
			}
		}
	}
	return out
}

// sales returns the sales in the order in which auctions were opened.
func sales(events []nexmark.Event) (out []auctions.Sale) {
	best := map[int64]*auctions.Sale{}
	var order []*auctions.Sale
	for _, e := range events {
		switch e.Kind {
		case nexmark.Auction:
			s := &auctions.Sale{Auction: e.ID, Seller: e.Ref, Opened: model.Timestamp(e.Time * 1000)}
			best[e.ID] = s
			order = append(order, s)
		case nexmark.Bid:
			s := best[e.ID]
			if s == nil || e.Time*1000 > int64(s.Opened)+auctions.Open.Microseconds() {
				continue
			}
			if e.Price > s.Price || e.Price == s.Price && e.Ref < s.Buyer {
				s.Price, s.Buyer = e.Price, e.Ref
			}
		}
	}
	for _, s := range order {
		if s.Price > 0 {
			out = append(out, *s)
		}
	}
	return out
}

func sold(events []nexmark.Event) (out []string) {
	for _, s := range sales(events) {
		out = append(out, fmt.Sprintf("%+v", s))
	}
	return out
}

func averagePrices(events []nexmark.Event) map[int64]float64 {
	sums, counts := map[int64]int64{}, map[int64]int64{}
	for _, s := range sales(events) {
		sums[auctions.Category(s.Auction)] += s.Price
		counts[auctions.Category(s.Auction)]++
	}
	averages := map[int64]float64{}
	for c, sum := range sums {
		averages[c] = float64(sum) / float64(counts[c])
	}
	return averages
}

func averages(events []nexmark.Event) (out []string) {
	for category, price := range averagePrices(events) {
		out = append(out, fmt.Sprint(model.KVOf(category, price)))
	}
	return out
}

// pricesBySeller returns, for each seller, the average price of the last ten sales as of each sale.
func pricesBySeller(events []nexmark.Event) map[int64][]int64 {
	bySeller := map[int64][]auctions.Sale{}
	for _, s := range sales(events) {
		bySeller[s.Seller] = append(bySeller[s.Seller], s)
	}
	prices := map[int64][]int64{}
	for seller, all := range bySeller {
		slices.SortFunc(all, func(a, b auctions.Sale) int {
			return cmp.Or(cmp.Compare(a.Opened, b.Opened), cmp.Compare(a.Auction, b.Auction))
		})
		for i := range all {
			last, sum := all[max(0, i-9):i+1], int64(0)
			for _, s := range last {
				sum += s.Price
			}
			prices[seller] = append(prices[seller], sum/int64(len(last)))
		}
	}
	return prices
}

func sellerPrices(events []nexmark.Event) (out []string) {
	for seller, prices := range pricesBySeller(events) {
		for _, price := range prices {
			out = append(out, fmt.Sprint(model.KVOf(seller, price)))
		}
	}
	return out
}

func lastSellerPrices(events []nexmark.Event) (out []string) {
	for seller, prices := range pricesBySeller(events) {
		out = append(out, fmt.Sprint(model.KVOf(seller, prices[len(prices)-1])))
	}
	return out
}

func highestBids(events []nexmark.Event) (out []string) {
	best := map[int64]nexmark.Event{}
	for _, e := range events {
		had, ok := best[e.Time/10_000]
		if e.Kind == nexmark.Bid && (!ok || e.Price > had.Price || e.Price == had.Price && (e.ID < had.ID || e.ID == had.ID && e.Ref < had.Ref)) {
			best[e.Time/10_000] = e
		}
	}
	for _, e := range best {
		out = append(out, fmt.Sprintf("%+v", []nexmark.Event{e}))
	}
	return out
}

func names(p *model.Pipeline) model.PCollection[model.KV[int64, string]] {
	var all []model.KV[int64, string]
	for i := range int64(1000) {
		all = append(all, model.KVOf(1000+7*i, fmt.Sprint("thing ", i)))
	}
	return transforms.CreateList(p, all)
}

func named(events []nexmark.Event) (out []string) {
	for _, e := range events {
		if i := (e.ID - 1000) / 7; e.Kind == nexmark.Bid && (e.ID-1000)%7 == 0 && i < 1000 {
			out = append(out, fmt.Sprint(model.KVOf(fmt.Sprint("thing ", i), e.Price)))
		}
	}
	return out
}

func offers(events []nexmark.Event) (out []string) {
	items := map[int64]string{}
	for _, e := range events {
		switch {
		case e.Kind == nexmark.Auction:
			items[e.ID] = e.S1
		case e.Kind == nexmark.Bid && e.ID%5 == 0:
			out = append(out, fmt.Sprintf("%+v", auctions.Offer{Auction: e.ID, Buyer: e.Ref, Price: e.Price, Item: items[e.ID]}))
		}
	}
	return out
}
