package runnertest

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// A week is the operation of one job through failures and deployments. Its script is the same on every runner.
type week struct {
	*trial
	operator       operator
	prices, orders *feed
	revenue, audit *store
	release        release
	abort          context.CancelFunc // ends the job without a final checkpoint
}

// A release is a version of the program with its settings.
type release struct {
	isFixed, hasAudit, quarantines bool
	parallelism                    int
}

// An operator performs the steps that depend on the runner.
type operator interface {
	// start starts w.release from the job's latest state.
	start(ctx context.Context, w *week) (runners.Job, error)
	killWorker(w *week)
}

func (w *week) pipeline() *model.Pipeline {
	p := new(model.Pipeline)
	isFixed := w.release.isFixed
	prices := transforms.Map(transforms.Read[row](p, w.prices, model.Name("Prices")), func(r row) row {
		time.Sleep(time.Millisecond) // the first orders arrive while the table loads
		return r
	})
	items := metric.NewCounter(p, "items.sold")
	orders := failIf(transforms.Read[row](p, w.orders, model.Name("Orders")), func(r row) bool {
		items.Add(int64(r.Value))
		return r.Key == "new" && !isFixed
	})
	amounts := multiplyBy(orders, transforms.Table(prices))
	writeTo(sumPerMinute(amounts), databaseTable{w.revenue}, model.Name("Revenue"))
	if w.release.hasAudit {
		writeTo(amounts, w.audit, model.Name("Audit"))
	}
	return p
}

func (w *week) deploy() {
	w.Helper()
	ctx, abort := context.WithCancel(program.WithArguments(w.ctx, []string{fmt.Sprint(w.release)}))
	w.abort = abort
	job, err := w.operator.start(ctx, w)
	if err != nil {
		w.Fatalf("the release %+v did not start: %v", w.release, err)
	}
	w.job = job
	w.Cleanup(func() { <-job.Done() })
}

func (w *week) kill() {
	w.abort()
	<-w.job.Done()
}

// awaitFailure waits until the operator can see a failure, and ends the job.
func (w *week) awaitFailure(text string) {
	w.Helper()
	w.await("a failure with "+text, func() bool {
		return slices.ContainsFunc(w.job.Report().Failures, func(f runners.Failure) bool { return strings.Contains(f.Error, text) })
	})
	w.kill()
}

func runWeek(t *testing.T, o operator, timeout time.Duration) {
	w := &week{trial: newTrial(t, Config{Timeout: timeout}), operator: o, prices: new(feed), orders: twoMinutes(), revenue: newStore(), audit: newStore()}
	w.revenue.rejectedKey = "long"
	const endOfWeek = 1000 // the watermark of the prices must not delay the windows
	for i := range 100 {
		w.prices.add(0, fmt.Sprintf("unused%d=1", i))
	}
	w.prices.add(0, "a=10 b=100 new=7 long=1").add(endOfWeek, "")

	t.Log("Monday: start with a loading table")
	w.release.parallelism = 1
	w.deploy()
	w.awaitRows(w.revenue, "a=30")

	t.Log("Tuesday: watch the counts and a late drop")
	w.orders.add(2, "a=100")
	w.await("4 orders with 107 items, a watermark and a dropped order", func() bool {
		r := w.job.Report()
		return r.Dropped() == 1 && r.Sources[1].Elements == 4 && r.Sources[1].Watermark == second(70) && r.Metrics[0].Value == 107
	})

	t.Log("Wednesday: kill a worker")
	w.orders.add(80, "b=1").add(130, "a=5")
	w.awaitRows(w.revenue, "a=30 a=40 b=100")
	w.orders.add(140, "a=1")
	o.killWorker(w)
	w.orders.add(190, "b=2")
	w.awaitRows(w.revenue, "a=30 a=40 a=60 b=100")

	t.Log("Thursday: meet a panic, and deploy its fix")
	w.orders.add(200, "new=1").add(250, "")
	w.awaitFailure(errInjected.Error())
	w.release.isFixed = true
	w.deploy()
	w.awaitRows(w.revenue, "a=30 a=40 a=60 b=100 b=200 new=7")

	t.Log("Friday: add an output")
	w.stop()
	w.release.hasAudit = true
	w.deploy()
	w.orders.add(260, "b=3")
	w.awaitRows(w.audit, "b=300")

	t.Log("Saturday: meet a rejected row")
	w.orders.add(270, "long=1").add(310, "a=7")
	w.awaitFailure("rejects the row with the ID long=1")
	w.release.quarantines = true
	w.deploy()
	w.awaitRows(w.revenue, "a=30 a=40 a=60 b=100 b=200 b=300 new=7")
	w.await("a quarantined row", func() bool { return w.job.Report().SetAside == 1 })

	t.Log("Sunday: rescale")
	w.stop()
	w.release.parallelism = 2
	w.deploy()
	w.orders.add(320, "a=1 b=4").add(370, "")
	const revenue, audit = "a=30 a=40 a=60 a=80 b=100 b=200 b=300 b=400 new=7", "a=10 a=70 b=300 b=400 long=1"
	w.awaitRows(w.revenue, revenue)
	w.awaitRows(w.audit, audit)
	w.stop()
	w.wantRows(w.revenue, revenue)
	w.wantRows(w.audit, audit)
	if unverified := w.job.Report().Unverified; len(unverified) > 0 {
		t.Errorf("no edit concerned the table, but the report lists %v", unverified)
	}
}

func (r release) quarantineAfter() int {
	if r.quarantines {
		return 1
	}
	return 0
}

var restartSoon = restart.FixedDelay{Delay: 100 * time.Millisecond}

// jobIsWorker is the part of an operator for a runner whose jobs are their own workers.
type jobIsWorker struct{}

func (jobIsWorker) killWorker(w *week) {
	w.kill()
	w.deploy()
}

type directOperator struct {
	jobIsWorker
	dir string
}

func (o directOperator) start(ctx context.Context, w *week) (runners.Job, error) {
	return direct.Runner{
		Parallelism: w.release.parallelism, Logger: w.setup.Logger, Restart: restartSoon, QuarantineAfter: w.release.quarantineAfter(),
		Checkpoints: direct.Checkpoints{Dir: o.dir, Every: 20 * time.Millisecond},
	}.Submit(ctx, w.pipeline())
}

func TestAWeekOnTheDirectRunner(t *testing.T) {
	runWeek(t, directOperator{dir: t.TempDir()}, 2*time.Minute)
}

type kafkaOperator struct {
	jobIsWorker
	brokers []string
}

func (o kafkaOperator) start(ctx context.Context, w *week) (job runners.Job, err error) {
	r := kafka.Runner{
		Brokers: o.brokers, App: "week", KeyGroups: 3, TransactionEvery: 20 * time.Millisecond, CommitEvery: 20 * time.Millisecond,
		Logger: w.setup.Logger, Restart: restartSoon, QuarantineAfter: w.release.quarantineAfter(),
	}
	for range w.release.parallelism {
		worker, err := r.Submit(ctx, w.pipeline())
		if err != nil {
			return nil, err
		}
		w.Cleanup(func() { <-worker.Done() })
		w.job = worker
		w.await("the worker's key groups", func() bool {
			m := worker.Report().Member
			return m != nil && len(m.KeyGroups) > 0
		})
	}
	return w.job, nil
}

func TestAWeekOnKafka(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	t.Cleanup(cluster.Close)
	runWeek(t, kafkaOperator{brokers: cluster.ListenAddrs()}, 2*time.Minute)
}

// A flinkOperator runs a separate worker, so the job learns everything from Flink.
type flinkOperator struct {
	runner        distributed.Runner
	quarantineDir string
	stopWorker    func()
}

var loggedRestorePath = regexp.MustCompile(`with -restore" (?:savepoint|checkpoint)=(\S+)`)

func (o *flinkOperator) start(ctx context.Context, w *week) (runners.Job, error) {
	o.runner.Logger = w.setup.Logger
	o.killWorker(w)
	r := o.runner.WithOption("parallelism", w.release.parallelism)
	for _, match := range loggedRestorePath.FindAllStringSubmatch(w.log.String(), -1) {
		r.Savepoint = match[1]
	}
	if w.release.quarantines {
		r.QuarantineDir = o.quarantineDir
	}
	return r.Submit(ctx, w.pipeline())
}

// killWorker replaces the worker with one of the current release.
func (o *flinkOperator) killWorker(w *week) {
	o.stopWorker()
	ctx, cancel := context.WithCancel(program.WithArguments(w.ctx, []string{fmt.Sprint(w.release)}))
	r := o.runner
	p := w.pipeline()
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Work(ctx, p); err != nil {
			w.Error(err)
		}
	})
	o.stopWorker = func() {
		cancel()
		running.Wait()
	}
	w.Cleanup(o.stopWorker)
}

func TestAWeekOnFlink(t *testing.T) {
	r := distributed.Runner{Endpoint: os.Getenv("MILLRACE_TEST_ENGINE"), Flink: os.Getenv("MILLRACE_TEST_FLINK"), KeyGroups: 3, CheckpointEvery: time.Second}
	if r.Endpoint == "" || r.Flink == "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/flink up -cluster; .ci/soak flink does it")
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free.Close()
	r.Listen = free.Addr().String()
	r.Workers = r.Listen
	runWeek(t, &flinkOperator{runner: r, quarantineDir: t.TempDir(), stopWorker: func() {}}, 15*time.Minute)
}
