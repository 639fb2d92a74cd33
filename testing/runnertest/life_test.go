package runnertest

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
)

var (
	lives       = flag.Int("lives", 0, "run the lives of all recipes, and of this `number` of generated pipelines (default a quick subset)")
	lifeSeed    = flag.Uint64("life-seed", 0, "the `seed` of the first generated pipeline, and of the recipes' input")
	lifeTimeout = flag.Duration("life-timeout", 0, "how long a life waits for the results of one step (default 2m)")
)

func checkLives(t *testing.T, open func(*testing.T) StartFunc) {
	thorough.SkipUnlessEnabled(t, "starts each job five times")
	CheckLives(t, LifeConfig{Open: open, Quick: *lives == 0, Generated: max(*lives, 1), Seed: *lifeSeed, Timeout: *lifeTimeout})
}

// This also shows that the results of a life do not depend on scheduling.
func TestLivesOnTheDirectRunner(t *testing.T) {
	checkLives(t, func(t *testing.T) StartFunc {
		checkpoints := direct.Checkpoints{Dir: t.TempDir(), Every: 50 * time.Millisecond}
		return func(ctx context.Context, d Deployment) ([]runners.Job, error) {
			return submitOne(ctx, direct.Runner{Parallelism: 2 + d.Parallelism, Logger: d.Logger, Checkpoints: checkpoints}, d)
		}
	})
}

// This uses the brokers in MILLRACE_KAFKA, or else an in-process broker.
func TestLivesOnKafka(t *testing.T) {
	checkLives(t, func(t *testing.T) StartFunc {
		r := kafka.Runner{
			Brokers: strings.Split(os.Getenv("MILLRACE_KAFKA"), ","), App: fmt.Sprintf("life-%016x", rand.Uint64()), KeyGroups: 3,
			TransactionEvery: 20 * time.Millisecond, CommitEvery: 20 * time.Millisecond, Restart: restartSoon,
		}
		if r.Brokers[0] == "" {
			cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.GroupMinSessionTimeout(time.Second))
			t.Cleanup(cluster.Close)
			r.Brokers = cluster.ListenAddrs()
			r.SessionTimeout = 3 * time.Second
		}
		return func(ctx context.Context, d Deployment) (workers []runners.Job, err error) {
			r.Logger = d.Logger
			r.Dial = dialUntil(ctx)
			for range d.Parallelism {
				workers = append(workers, r.Start(ctx, d.Build()))
			}
			for slices.ContainsFunc(workers, isJoining) {
				time.Sleep(pollInterval)
			}
			return workers, nil
		}
	})
}

// dialUntil cuts all connections when alive is done, so that a killed worker neither ends its transaction nor leaves its group.
func dialUntil(alive context.Context) func(context.Context, string, string) (net.Conn, error) {
	return func(_ context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(alive, network, address)
		if err == nil {
			context.AfterFunc(alive, func() { conn.Close() })
		}
		return conn, err
	}
}

func isJoining(worker runners.Job) bool {
	select {
	case <-worker.Done():
		return false
	default:
		m := worker.Report().Member
		return m == nil || len(m.KeyGroups) == 0
	}
}

func TestLivesOnFlink(t *testing.T) {
	endpoint, rest := os.Getenv("MILLRACE_TEST_ENGINE"), os.Getenv("MILLRACE_TEST_FLINK")
	if endpoint == "" || rest == "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/flink up -cluster; .ci/soak lives does it")
	}
	checkLives(t, func(*testing.T) StartFunc {
		r := distributed.Runner{Endpoint: endpoint, Flink: rest, Name: fmt.Sprintf("life-%016x", rand.Uint64()), KeyGroups: 3, CheckpointEvery: time.Second}
		var log logBuffer
		return func(ctx context.Context, d Deployment) ([]runners.Job, error) {
			// Like an operator, restore the savepoint or checkpoint that the last job has logged.
			for _, match := range loggedRestorePath.FindAllStringSubmatch(log.String(), -1) {
				r.Savepoint = match[1]
			}
			r.Logger = slog.New(slog.NewMultiHandler(d.Logger.Handler(), slog.NewTextHandler(&log, nil)))
			return submitOne(ctx, r.WithOption("parallelism", d.Parallelism), d)
		}
	})
}

func TestEveryRecipeHasALife(t *testing.T) {
	files, err := filepath.Glob("../../examples/recipes/*.go")
	if len(files) == 0 {
		t.Fatalf("found no recipes: %v", err)
	}
	exported := regexp.MustCompile(`(?m)^func ([A-Z]\w*)`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range exported.FindAllStringSubmatch(string(text), -1) {
			if !slices.ContainsFunc(allRecipes, func(r recipe) bool { return r.name == match[1] }) {
				t.Errorf("%s: add %s to allRecipes", file, match[1])
			}
		}
	}
}
