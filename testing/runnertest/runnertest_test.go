package runnertest_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/needs"
	"github.com/millrace/millrace/testing/runnertest"
)

func TestDirectRunner(t *testing.T) {
	runnertest.Check(t, runnertest.Config{Quick: thorough.Quick(), Open: directRunner})
}

func directRunner(t *testing.T, s runnertest.Setup) runners.Runner {
	r := direct.Runner{Parallelism: 3, Logger: s.Logger, Restart: s.Restart, QuarantineAfter: s.QuarantineAfter}
	if !s.Scripted {
		r.Checkpoints = direct.Checkpoints{Dir: t.TempDir(), Every: 20 * time.Millisecond, Restore: s.Restore}
	}
	return r
}

func TestTheLastWatermarkSurvivesARestart(t *testing.T) {
	runnertest.CheckEarlyEnd(t, runnertest.Config{Open: directRunner}, false)
	runnertest.CheckEarlyEnd(t, runnertest.Config{Open: kafkaRunners(t)}, false)
}

func TestADrainIgnoresTheLastWatermark(t *testing.T) {
	runnertest.CheckEarlyEnd(t, runnertest.Config{Open: directRunner}, true)
}

// kafkaRunners uses the brokers in MILLRACE_KAFKA, or else an in-process broker.
func kafkaRunners(t *testing.T) func(*testing.T, runnertest.Setup) runners.Runner {
	brokers := strings.Split(os.Getenv("MILLRACE_KAFKA"), ",")
	if brokers[0] == "" {
		cluster := kfake.MustCluster(kfake.NumBrokers(1))
		t.Cleanup(cluster.Close)
		brokers = cluster.ListenAddrs()
	}
	return func(_ *testing.T, s runnertest.Setup) runners.Runner {
		return kafka.Runner{
			Brokers: brokers, App: fmt.Sprintf("suite-%016x", rand.Uint64()), KeyGroups: 3, SessionTimeout: time.Minute,
			TransactionEvery: 20 * time.Millisecond, CommitEvery: 20 * time.Millisecond,
			Logger: s.Logger, Restart: s.Restart, QuarantineAfter: s.QuarantineAfter,
		}
	}
}

func TestKafkaRunner(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts an application for each scenario")
	runnertest.Check(t, runnertest.Config{Quick: thorough.Quick(), Open: kafkaRunners(t)})
}

func TestFlink(t *testing.T) {
	endpoint, rest := os.Getenv("MILLRACE_TEST_ENGINE"), os.Getenv("MILLRACE_TEST_FLINK")
	if endpoint == "" || rest == "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/flink up -cluster; .ci/soak flink does it")
	}
	runnertest.Check(t, runnertest.Config{Open: func(t *testing.T, s runnertest.Setup) runners.Runner {
		r := distributed.Runner{Endpoint: endpoint, Flink: rest, KeyGroups: 3, CheckpointEvery: time.Second, Logger: s.Logger, Savepoint: s.Restore}
		if s.QuarantineAfter > 0 {
			r.QuarantineDir = t.TempDir()
		}
		return r
	}})
}

func TestSpark(t *testing.T) {
	endpoint := os.Getenv("MILLRACE_TEST_SPARK")
	if endpoint == "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/spark up; .ci/soak spark does it")
	}
	runnertest.Check(t, runnertest.Config{Open: func(t *testing.T, s runnertest.Setup) runners.Runner {
		r := distributed.Runner{Endpoint: endpoint, Declared: distributed.SparkCapabilities(), KeyGroups: 3, Logger: s.Logger}
		if s.QuarantineAfter > 0 {
			r.QuarantineDir = t.TempDir()
		}
		return r
	}})
}

// A misdeclared runner is the Kafka runner with a declaration that it does not follow.
type misdeclared struct{ runners.Runner }

func (misdeclared) Capabilities() runners.Capabilities {
	return runners.Capabilities{Runner: "this runner", Supported: []runners.Capability{
		runners.UnboundedInput, runners.WholeTransactions, runners.MirrorCleanup, runners.SinkQuarantine, runners.Draining,
	}}
}

// The suite reports failures to a testing.T, so it must fail in a child process.
func TestAFalseDeclarationFails(t *testing.T) {
	const variable = "MILLRACE_TEST_MISDECLARED"
	if os.Getenv(variable) != "" {
		open := kafkaRunners(t)
		runnertest.Check(t, runnertest.Config{Open: func(t *testing.T, s runnertest.Setup) runners.Runner {
			s.QuarantineAfter = 0
			return misdeclared{open(t, s)}
		}})
		return
	}
	for subtest, want := range map[string]string{
		"whole-transactions": "shows part of a transaction",
		"mirror-cleanup":     "may have rows that the result lacks",
		"sink-quarantine":    "injected failure",
		"draining":           "takes no checkpoints",
		"lacks/inboxes":      "Submit returned the error <nil>",
		"lacks/queries":      "the log has 0 warnings",
	} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+t.Name()+"/"+subtest)
		child.Env = append(os.Environ(), variable+"=1")
		if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got the error %v, want a failure with %q:\n%s", subtest, err, want, out)
		}
	}
}

var rewriteMatrix = flag.Bool("rewrite", false, "write the capability matrix to the manual")

func TestTheManualHasTheCapabilityMatrix(t *testing.T) {
	const path = "../../docs/runners/capabilities.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	matrix := needs.Matrix(
		direct.Runner{Checkpoints: direct.Checkpoints{Dir: "state"}}.Capabilities(), kafka.Runner{}.Capabilities(),
		distributed.FlinkCapabilities(), distributed.PrismCapabilities(), distributed.SparkCapabilities(),
	)
	table := regexp.MustCompile(`(?m)^\| capability .*\n(\|.*\n)*`)
	if *rewriteMatrix {
		if err := os.WriteFile(path, table.ReplaceAllLiteral(page, []byte(matrix)), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(table.Find(page)) != matrix {
		t.Error("the matrix is outdated; run: go test ./testing/runnertest -run Matrix -rewrite")
	}
}
