package distributed_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

var (
	kills    = flag.Int("kills", 0, "the number of processes to kill; requires a portable runner that restarts jobs")
	killSeed = flag.Uint64("kill-seed", 0, "the seed that determines which processes are killed, and when; 0 picks a new seed")
)

// These environment variables make the test binary run as a worker. workStory contains the worker's arguments, one per
// line.
const (
	workAt    = "MILLRACE_TEST_WORK_AT"
	workStory = "MILLRACE_TEST_WORK_STORY"
)

func TestMain(m *testing.M) {
	launch, err := distributed.Launched(context.Background(), os.Args[1:], distributed.Security{})
	at := os.Getenv(workAt)
	switch {
	case err != nil:
	case launch != nil:
		err = workLaunched(launch)
	case at != "":
		go func() { // exit when the parent test process ends, even if it is killed
			_, _ = io.Copy(io.Discard, os.Stdin)
			os.Exit(1)
		}()
		err = runTestWorker(distributed.Runner{Listen: at}, strings.Split(os.Getenv(workStory), "\n"))
	default:
		os.Exit(m.Run())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// testWorkerArgs returns the arguments from which a worker builds the named test pipeline.
func testWorkerArgs(name, folder string, began time.Time) []string {
	return []string{folder, name, began.Format(time.RFC3339)}
}

// runTestWorker runs a worker for the test pipeline that the arguments describe.
func runTestWorker(r distributed.Runner, arguments []string) error {
	if variant, ok := strings.CutPrefix(arguments[1], "large state"); ok {
		r.StateMemory = largeStateBudget
		r.LocalDir = arguments[0]
		return r.Work(context.Background(), largeStatePipeline(arguments[0], variant != ""))
	}
	if arguments[1] == copyStory {
		return r.Work(context.Background(), topicCopy(arguments[2:]...))
	}
	began, err := time.Parse(time.RFC3339, arguments[2])
	if err != nil {
		return err
	}
	if arguments[1] == outagesStory {
		return r.Work(context.Background(), outagesPipeline(arguments[0], began))
	}
	return r.Work(context.Background(), pipeline(arguments[1], arguments[0], began))
}

// needsKills skips a test that kills processes, unless kills were requested.
func needsKills(t *testing.T) {
	t.Helper()
	if *kills == 0 {
		t.Skip("enable with: go test ./runners/distributed -kills=N, and MILLRACE_TEST_ENGINE=localhost:PORT of a Flink; .ci/soak flink does it")
	}
}

// Workers are killed while an unbounded job runs.
func TestKilledWorkersChangeNothing(t *testing.T) {
	needsKills(t)
	endpoint(t)
	folder, began := t.TempDir(), time.Now().UTC().Truncate(time.Second)
	address := freeAddress(t)
	worker := startWorker(t, address, "sums", folder, began)
	checkKills(t, distributed.Runner{Workers: address}, "sums", folder, began, func(*rand.Rand) func() {
		worker.kill()
		worker = startWorker(t, address, "sums", folder, began)
		return func() {}
	})
}

// checkKills runs the named test pipeline with r, calls kill repeatedly, and checks that the results are exact. The
// kill function kills one process and returns a function that is called before the next kill.
func checkKills(t *testing.T, r distributed.Runner, name, folder string, began time.Time, kill func(*rand.Rand) func()) {
	t.Helper()
	seed := cmp.Or(*killSeed, rand.Uint64())
	t.Logf("-kill-seed=%d", seed)
	luck := rand.New(rand.NewPCG(seed, 0))
	r.Endpoint, r.CheckpointEvery = endpoint(t), 500*time.Millisecond
	job, err := r.Start(t.Context(), pipeline(name, folder, began))
	if err != nil {
		t.Fatal(err)
	}
	got := newResults(folder)
	waitFor(t, job, "output", func() bool { return got.newest(t) >= 0 })
	var recovered []time.Duration
	for killed := range *kills {
		time.Sleep(time.Duration(luck.Int64N(int64(time.Second))))
		at := time.Now()
		then := kill(luck)
		// Only surviving workers can write the window that was open.
		open := int(at.Sub(began) / time.Second)
		waitFor(t, job, fmt.Sprintf("output after %d kills", killed+1), func() bool { return got.newest(t) >= open })
		recovered = append(recovered, time.Since(at))
		then()
	}
	until := int(time.Since(began)/time.Second) + 1
	waitFor(t, job, "all results until now", func() bool { return len(got.upTo(t, until)) >= 10*until })
	job.Stop()
	if _, err := job.Wait(); err != runners.ErrStopped {
		t.Errorf("the job ended with %v", err)
	}
	got.check(t, name, until)
	slices.Sort(recovered)
	t.Logf("%d kills and %d results in %v; from a kill to the next output: median %v, maximum %v", *kills, 10*until, time.Since(began).Round(time.Second),
		recovered[len(recovered)/2].Round(100*time.Millisecond), recovered[len(recovered)-1].Round(100*time.Millisecond))
}

// waitFor waits until ok returns true. If job is not nil, the test fails if the job ends first.
func waitFor(t *testing.T, job runners.Job, what string, ok func() bool) {
	t.Helper()
	waitUpTo(t, 2*time.Minute, job, what, ok)
}

func waitUpTo(t *testing.T, limit time.Duration, job runners.Job, what string, ok func() bool) {
	t.Helper()
	var done <-chan struct{}
	if job != nil {
		done = job.Done()
	}
	for deadline := time.Now().Add(limit); !ok(); {
		select {
		case <-done:
			_, err := job.Wait()
			t.Fatalf("waiting for %s: the job ended with %v", what, err)
		case <-time.After(50 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			t.Fatalf("waiting for %s took too long", what)
		}
	}
}

func freeAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "localhost:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// A process is a worker that a test has started.
type process struct{ *exec.Cmd }

// kill kills the process and waits for it to exit.
func (p process) kill() {
	_ = p.Process.Kill() // fails if the process was already killed
	_ = p.Wait()
}

// startWorker starts a worker process for the named test pipeline. The optional by argument is a wrapper command that
// launches the worker.
func startWorker(t *testing.T, address, name, folder string, began time.Time, by ...string) process {
	t.Helper()
	args := append(by, os.Args[0])
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), workAt+"="+address, workStory+"="+strings.Join(testWorkerArgs(name, folder, began), "\n"))
	var out strings.Builder
	cmd.Stderr = &out
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		process{cmd}.kill()
		if t.Failed() {
			t.Logf("worker output:\n%s", out.String())
		}
	})
	return process{cmd}
}
