package metrics_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/metrics"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// This file runs a real pipeline in fake time, injects faults, and records its metrics.

const (
	scrapeEvery = 15 * time.Second
	// healthyPeriod is how long each scenario runs before its fault begins.
	healthyPeriod = 2 * time.Minute
	// forever is longer than any scenario.
	forever = 24 * time.Hour
)

// injectedFault describes the fault that is injected after the initial healthy period. The zero value injects no fault.
type injectedFault struct {
	silent      []string      // these partitions get no more orders
	late        bool          // every tenth order is an hour old
	poison      bool          // parse always fails on one particular order
	losesOrder  bool          // parse reports the loss of one order
	hiccup      bool          // parse fails once
	parseTakes  time.Duration //
	callTakes   time.Duration //
	commitTakes time.Duration //
	commitsFail bool          //
	sinkIsDown  bool          // the sink refuses connections
	killed      bool          // metrics scrapes get no response
	customers   int64         // the number of customers, who order in rotation and each have keyed state

	// These settings apply from the start of the job.
	idleAfter time.Duration
	runner    func(*testing.T, *direct.Runner)
}

// faultyJob is a job with an injected fault. Its source and sink share this state.
type faultyJob struct {
	injectedFault
	start time.Time
}

func (n *faultyJob) troubled() bool { return time.Since(n.start) > healthyPeriod }

// take sleeps for d if the fault has begun.
func (n *faultyJob) take(ctx context.Context, d time.Duration) error {
	if d == 0 || !n.troubled() {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// An order is identified by its partition and sequence number. Each partition receives one order per second.
type order struct {
	Partition string
	Number    int64
}

func (n *faultyJob) pipeline() *model.Pipeline {
	var p model.Pipeline
	orders := transforms.Read(&p, source.Source[order](topic{n}), model.Name("orders"))
	parsed := transforms.TryMap(orders, func(ctx context.Context, o order) (int64, error) {
		if o == (order{"orders/0", int64(healthyPeriod/time.Second) + 3}) && (n.poison || n.hiccup) {
			n.hiccup = false
			return 0, errors.New("not an order")
		}
		if o == (order{"orders/0", int64(healthyPeriod/time.Second) + 3}) && n.losesOrder {
			warncode.RowSkipped.Report(ctx).Warn("an order is skipped")
		}
		time.Sleep(20 * time.Millisecond) // keep the stage slightly busy, so that its scheduling steps stay small
		return o.Number, n.take(ctx, n.parseTakes)
	}, model.Name("parse"))
	if n.customers > 0 {
		parsed = n.remembered(parsed)
	}
	shops := transforms.Async(parsed, transforms.Calls{AtOnce: 8}, func(ctx context.Context, number int64) (int64, error) {
		return number % 5, n.take(ctx, n.callTakes)
	}, model.Name("shop"))
	counts := transforms.Count(transforms.Window(shops, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}}), model.Name("count"))
	transforms.Write(counts, ledger{n}, model.Name("totals"))
	queries.Publish(counts, "latest")
	return &p
}

// remembered keeps one kilobyte of state per customer. Until the fault begins, there is only one customer.
func (n *faultyJob) remembered(numbers model.PCollection[int64]) model.PCollection[int64] {
	var orders atomic.Int64
	keyed := transforms.Map(numbers, func(number int64) model.KV[int64, int64] {
		if !n.troubled() {
			return model.KVOf(int64(0), number)
		}
		return model.KVOf(orders.Add(1)%n.customers, number)
	})
	notes := state.NewValue[string]("notes")
	return transforms.DoKeyed(keyed, []state.Cell{notes}, func(_ context.Context, e *transforms.Keyed[int64, int64], out transforms.Output[int64]) error {
		if notes.Get(e) == "" {
			notes.Set(e, strings.Repeat("x", 1000))
		}
		out.Emit(e.Value)
		return nil
	}, model.Name("customers"))
}

type topic struct{ *faultyJob }

func (topic) Bounded() bool              { return false }
func (t topic) IdleAfter() time.Duration { return t.idleAfter }

func (topic) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "orders/0", Position: []byte("0")}, {ID: "orders/1", Position: []byte("0")}}, nil
}

func (t topic) Open(_ context.Context, s source.Split) (source.Reader[order], error) {
	next, err := strconv.ParseInt(string(s.Position), 10, 64)
	return &partition{faultyJob: t.faultyJob, id: s.ID, next: next, end: next}, err
}

type partition struct {
	*faultyJob
	id        string
	next, end int64
}

func (p *partition) Read(_ context.Context, _ int, emit func(*order, model.Timestamp)) (source.Status, error) {
	written := time.Since(p.start)
	if slices.Contains(p.silent, p.id) {
		written = min(written, healthyPeriod+3*time.Second) // the partition goes silent while a window is open
	}
	p.end = int64(written / time.Second)
	if p.next == p.end {
		// Avoid whole seconds, when checkpoints and scrapes are due, because simultaneous timers fire in an undefined
		// order.
		return source.Status{ResumeAfter: time.Second - (time.Since(p.start)+700*time.Millisecond)%time.Second}, nil
	}
	at := p.Watermark()
	if p.late && p.troubled() && p.next%10 == 0 {
		at = at.Add(-time.Hour)
	}
	emit(&order{p.id, p.next}, at)
	p.next++
	return source.Status{}, nil
}

func (p *partition) Watermark() model.Timestamp {
	return model.TimestampOf(p.start.Add(time.Duration(p.next) * time.Second))
}

func (p *partition) Position() source.Split {
	return source.Split{ID: p.id, Position: fmt.Append(nil, p.next)}
}
func (p *partition) Progress() source.Progress { return source.Progress{Done: p.next, Total: p.end} }
func (*partition) Close() error                { return nil }

// ledger is a sink that has output to commit at every checkpoint.
type ledger struct{ *faultyJob }

func (l ledger) Open(context.Context, sink.Shard) (sink.Writer[model.KV[int64, int64]], error) {
	return l, nil
}

func (l ledger) Commit(ctx context.Context, _ []sink.Committable) error {
	if l.sinkIsDown && l.troubled() {
		return &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	}
	if l.commitsFail && l.troubled() {
		return errors.New("the ledger refuses")
	}
	return l.take(ctx, l.commitTakes)
}

func (ledger) Abort(context.Context, []sink.Committable) error                   { return nil }
func (ledger) Write(context.Context, *model.KV[int64, int64], *model.Meta) error { return nil }
func (ledger) Prepare(context.Context) ([]byte, error)                           { return []byte("page"), nil }
func (ledger) Close() error                                                      { return nil }

// A recording contains the series of each scrape. The first scrape is taken at the start, and a failed scrape is nil.
type recording struct {
	start   time.Time
	scrapes []map[string]float64
}

// record runs a scenario whose fault lasts for the given time. Calls must not be concurrent.
func record(t *testing.T, what injectedFault, lasts time.Duration) (rec recording) {
	// Use an in-memory state directory. With a real one, the job would listen on a socket, which prevents fake time from
	// advancing.
	defer func(disk vfs.FS) { vfs.Default = disk }(vfs.Default)
	vfs.Default = vfs.NewMem()
	r := direct.Runner{
		Parallelism: 2, Logger: slog.New(slog.DiscardHandler),
		Checkpoints: direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state")}, Restart: restart.FixedDelay{Delay: 7 * time.Second},
	}
	if what.runner != nil {
		what.runner(t, &r)
	}
	synctest.Test(t, func(t *testing.T) {
		n := &faultyJob{what, time.Now()}
		ctx, kill := context.WithCancel(t.Context())
		job := r.Start(ctx, n.pipeline())
		defer func() {
			kill()
			if _, err := job.Wait(); !errors.Is(err, context.Canceled) && !what.poison {
				t.Errorf("the job ended with %v", err)
			}
		}()
		h := metrics.Handler(job.Report)
		for rec.start = n.start; time.Since(n.start) <= healthyPeriod+lasts; time.Sleep(scrapeEvery) {
			synctest.Wait()
			if what.killed && n.troubled() {
				kill()
				rec.scrapes = append(rec.scrapes, nil)
			} else {
				rec.scrapes = append(rec.scrapes, values(t, h))
			}
		}
	})
	return rec
}
