package distributed_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
)

// A jobLog collects the log of a job.
type jobLog struct{ list[string] }

func (l *jobLog) Write(b []byte) (int, error) {
	l.add(string(b))
	return len(b), nil
}

func (l *jobLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.all, "")
}

// loggedRunner returns a runner for a small job, and its log.
func loggedRunner(t *testing.T) (distributed.Runner, *jobLog) {
	r := distributed.Runner{Name: t.Name(), Endpoint: endpoint(t), KeyGroups: 3, CheckpointEvery: time.Second}
	log := new(jobLog)
	r.Logger = slog.New(slog.NewTextHandler(log, nil))
	t.Cleanup(func() { t.Log(log) })
	return r.WithOption("parallelism", 2), log
}

// startJob starts a job, and returns a function that cancels it and waits for its end.
func startJob(t *testing.T, r distributed.Runner, p *model.Pipeline) (job runners.Job, abort func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	job, err := r.Start(ctx, p)
	if err != nil {
		t.Fatal(err)
	}
	abort = func() {
		cancel()
		<-job.Done()
	}
	t.Cleanup(abort)
	return job, abort
}

// A job panics, is cancelled, and resumes from its last checkpoint with a fix, a new aggregation and a new sink.
func TestClusterResumesAfterAPanic(t *testing.T) {
	c := requireFlinkCluster(t)
	r, log := loggedRunner(t)
	r.Flink = c.rest
	began := time.Now().UTC().Truncate(time.Second)
	got, added := newResults(t.TempDir()), newResults(t.TempDir())
	var isBroken atomic.Bool
	var p model.Pipeline
	numbers := transforms.Read(&p, source.Sequence{Unbounded: true, Count: perSecond, Per: time.Second, Start: began})
	byDigit := transforms.Map(numbers, func(n int64) model.KV[int64, int64] {
		if isBroken.Load() {
			panic("unexpected number")
		}
		return model.KVOf(n%10, n)
	})
	textio.Write(totals(byDigit, model.TimestampOf(began)), got.folder+"/results", textio.WriteOptions{})

	job, abort := startJob(t, r, &p)
	waitFor(t, job, "output", func() bool { return got.newest(t) >= 0 })
	isBroken.Store(true)
	waitFor(t, job, "the panic in the log", func() bool { return strings.Contains(log.String(), "unexpected number") })
	if rep := job.Report(); rep.State != runners.Restarting || !strings.Contains(rep.Restart.LastFailure, "unexpected number") || rep.Checkpoints.Taken == 0 {
		t.Errorf("the report has %s, %+v and %+v", rep.State, rep.Restart, rep.Checkpoints)
	}
	abort()
	path := regexp.MustCompile(`checkpoint=(\S+)`).FindStringSubmatch(log.String())
	if path == nil {
		t.Fatal("the log names no checkpoint")
	}

	isBroken.Store(false)
	textio.Write(sums(byDigit, model.TimestampOf(began)), added.folder+"/results", textio.WriteOptions{})
	r.Savepoint = path[1]
	until := int(time.Since(began)/time.Second) + 2
	job, _ = startJob(t, r, &p)
	waitFor(t, job, "all results until now", func() bool { return len(got.upTo(t, until)) >= 10*until })
	got.check(t, "totals", until)
	want := line(int64(until), 7, sumOf(int64(until), 7))
	waitFor(t, job, "the new sink", func() bool { return slices.Contains(added.upTo(t, until+1), want) })
}

// slowNumbers is a source of the numbers below its count, which it reads in ten steps.
type slowNumbers struct {
	count        int64
	pause        time.Duration
	isBounded    bool
	acknowledged atomic.Int64
}

func (s *slowNumbers) Bounded() bool      { return s.isBounded }
func (s *slowNumbers) Acknowledges() bool { return !s.isBounded }

func (s *slowNumbers) Acknowledge(_ context.Context, splits []source.Split) error {
	n, err := strconv.ParseInt(string(splits[0].Position), 10, 64)
	s.acknowledged.Store(n)
	return err
}

func (s *slowNumbers) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{(&slowReader{}).Position()}, nil
}

func (s *slowNumbers) Open(_ context.Context, split source.Split) (source.Reader[int64], error) {
	next, err := strconv.ParseInt(string(split.Position), 10, 64)
	return &slowReader{s, next}, err
}

type slowReader struct {
	of   *slowNumbers
	next int64
}

func (r *slowReader) Read(_ context.Context, most int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	for range min(int64(most), r.of.count/10, r.of.count-r.next) {
		n := r.next
		r.next++
		emit(&n, 0)
	}
	return source.Status{Done: r.of.isBounded && r.next == r.of.count, ResumeAfter: r.of.pause}, nil
}

func (r *slowReader) Position() source.Split {
	return source.Split{ID: "all", Position: fmt.Append(nil, r.next)}
}
func (r *slowReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (r *slowReader) Progress() source.Progress {
	return source.Progress{Done: r.next, Total: r.of.count}
}
func (r *slowReader) CaughtUp() (time.Duration, bool) { return 0, r.next == r.of.count }
func (r *slowReader) Close() error                    { return nil }

func TestClusterLoadsATableAndAcknowledgesIt(t *testing.T) {
	c := requireFlinkCluster(t)
	r, _ := loggedRunner(t)
	r.Flink = c.rest
	var p model.Pipeline
	changes := &slowNumbers{count: 1000, pause: 500 * time.Millisecond}
	rows := transforms.Flatten(transforms.Read[int64](&p, changes), transforms.Create(&p, int64(1000)))
	table := transforms.Table(transforms.Map(rows, func(n int64) model.KV[int64, int64] { return model.KVOf(n, n) }))
	keys := transforms.Read[int64](&p, &slowNumbers{count: 1001, isBounded: true})
	found := transforms.MapWith(keys, transforms.AsMap(table), func(n int64, table transforms.MapView[int64, int64]) string {
		_, ok := table.Get(n)
		return fmt.Sprint(ok)
	})
	got := newResults(t.TempDir())
	textio.Write(found, got.folder+"/results", textio.WriteOptions{})

	job, _ := startJob(t, r, &p)
	waitFor(t, job, "the lookups", func() bool {
		got.look(t)
		return len(got.lines) >= 1001
	})
	if misses := slices.Index(got.lines, "true"); misses != 0 || len(got.lines) != 1001 {
		t.Errorf("%d of %d lookups missed", misses, len(got.lines))
	}
	waitFor(t, job, "the acknowledgement", func() bool { return changes.acknowledged.Load() == 1000 })
}

func TestClusterCommitsABoundedJobWithCheckpointsOnce(t *testing.T) {
	c := requireFlinkCluster(t)
	for _, fails := range []bool{false, true} {
		r, _ := loggedRunner(t)
		r.Flink = c.rest
		r = r.WithOption("checkpointing_interval", 200).WithOption("checkpoint_timeout_millis", 2000)
		out := t.TempDir() + "/counts"
		var p model.Pipeline
		counts := transforms.Count(transforms.Map(transforms.Read[int64](&p, &slowNumbers{count: 450, isBounded: true}), func(n int64) int64 {
			time.Sleep(10 * time.Millisecond) // the job must outlast some checkpoints
			return n % 45
		}))
		textio.Write(transforms.Map(counts, model.KV[int64, int64].String), out, textio.WriteOptions{})
		if fails {
			transforms.ForEach(transforms.Reshuffle(counts), func(model.KV[int64, int64]) {
				for len(linesOf(t, out+"-*")) < 45 && t.Context().Err() == nil {
					time.Sleep(50 * time.Millisecond)
				}
				panic("after the commit")
			})
		}

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		_, err := r.Run(ctx, &p)
		cancel()
		if (err != nil) != fails || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("fails=%v: the job ended with %v", fails, err)
		}
		if got := linesOf(t, out+"-*"); len(got) != 45 || strings.Count(fmt.Sprint(got), ": 10") != 45 {
			t.Errorf("fails=%v: got %q", fails, got)
		}
	}
}

func TestClusterReportsAWorkerWithOtherPaths(t *testing.T) {
	c := requireFlinkCluster(t)
	r, log := loggedRunner(t)
	r.Flink = c.rest
	r.KeyGroups = 0
	r.Workers = freeAddress(t)
	monday, tuesday := newResults(t.TempDir()), newResults(t.TempDir())
	began := time.Now().UTC().Truncate(time.Second)
	worker := startWorker(t, r.Workers, "sums", monday.folder, began)
	job, _ := startJob(t, r, pipeline("sums", tuesday.folder, began))
	waitFor(t, job, "the error", func() bool { return strings.Contains(log.String(), "restart the worker (-work)") })

	worker.kill()
	startWorker(t, r.Workers, "sums", tuesday.folder, began)
	waitFor(t, job, "output", func() bool { return tuesday.newest(t) >= 0 })
	if monday.newest(t) >= 0 {
		t.Errorf("the job wrote to the first worker's path")
	}
}

func requireEmbeddedFlink(t *testing.T) {
	if os.Getenv("MILLRACE_TEST_FLINK_DIR") == "" || os.Getenv("MILLRACE_TEST_FLINK") != "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/flink up; .ci/soak flink does it")
	}
}

func TestEmbeddedFlinkDoesNotIgnoreASavepoint(t *testing.T) {
	requireEmbeddedFlink(t)
	r, _ := loggedRunner(t)
	r.Savepoint = t.TempDir()
	folder := t.TempDir()
	_, err := r.Run(t.Context(), wordCountPipeline(folder))
	if got := linesOf(t, folder+"/counts-*"); err == nil || !strings.Contains(err.Error(), "has not restored the savepoint") || len(got) > 0 {
		t.Errorf("the job wrote %q, and ended with %v", got, err)
	}
}

func TestEmbeddedFlinkShowsAPanic(t *testing.T) {
	requireEmbeddedFlink(t)
	r, log := loggedRunner(t)
	var p model.Pipeline
	transforms.ForEach(transforms.Read[int64](&p, &slowNumbers{count: 10}), func(int64) { panic("unexpected number") })
	job, _ := startJob(t, r.WithOption("number_of_execution_retries", 3), &p)
	waitFor(t, job, "the panic in the log", func() bool { return strings.Contains(log.String(), "unexpected number") })
	if state := job.Report().State; state != runners.Restarting {
		t.Errorf("the job is %s", state)
	}
}
