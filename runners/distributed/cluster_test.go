package distributed_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// A cluster is a multi-process Flink cluster started by testing/services/flink.
type cluster struct {
	program   string // the path of the testing/services/flink binary
	dir, rest string
	port      string // the job service's port
}

// requireFlinkCluster returns the Flink test cluster, or skips the test if none is configured.
func requireFlinkCluster(t *testing.T) cluster {
	t.Helper()
	c := cluster{program: t.TempDir() + "/flink", dir: os.Getenv("MILLRACE_TEST_FLINK_DIR"), rest: os.Getenv("MILLRACE_TEST_FLINK")}
	if c.dir == "" || c.rest == "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/flink up -cluster; .ci/soak flink does it")
	}
	_, c.port, _ = strings.Cut(endpoint(t), ":")
	if out, err := exec.Command("go", "build", "-o", c.program, "../../testing/services/flink").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return c
}

// kill kills a process of the cluster.
func (c cluster) kill(t *testing.T, name string) {
	t.Helper()
	c.do(t, "kill", "-dir", c.dir, name)
}

// do runs a command of testing/services/flink.
func (c cluster) do(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(c.program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// up restarts the killed processes. It returns a function that waits until they are running.
func (c cluster) up(t *testing.T) (wait func()) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command(c.program, "up", "-cluster", "-dir", c.dir, "-port", c.port, "-version", os.Getenv("MILLRACE_TEST_FLINK_VERSION"))
	if os.Getenv("MILLRACE_TEST_FLINK_HAS_BEAM") == "true" {
		cmd.Args = append(cmd.Args, "-install-beam")
	}
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := cmd.Wait(); err != nil {
			t.Fatalf("%v: %s", err, out.String())
		}
	}
}

// ask sends a request to Flink's REST API and decodes the response.
func (c cluster) ask(t *testing.T, method, path string, body, answer any) {
	t.Helper()
	var data bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&data).Encode(body); err != nil {
			t.Fatal(err)
		}
	}
	req, err := http.NewRequest(method, "http://"+c.rest+path, &data)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s", resp.Status)
	}
	if err == nil && answer != nil {
		err = json.Unmarshal(text, answer)
	}
	if err != nil {
		t.Fatalf("%s %s: %v: %s", method, path, err, text)
	}
}

// jobs returns the IDs of the unfinished jobs whose names have the given prefix.
func (c cluster) jobs(t *testing.T, name string) (ids []string) {
	t.Helper()
	var all struct {
		Jobs []struct{ Jid, Name, State string }
	}
	c.ask(t, "GET", "/jobs/overview", nil, &all)
	for _, j := range all.Jobs {
		if strings.HasPrefix(j.Name, name) && j.State != "CANCELED" && j.State != "FINISHED" && j.State != "FAILED" {
			ids = append(ids, j.Jid)
		}
	}
	return ids
}

// cancels registers a test cleanup that cancels the jobs with the given name, because Beam's job service leaves them
// running.
func (c cluster) cancels(t *testing.T, name string) {
	t.Cleanup(func() {
		for _, id := range c.jobs(t, name) {
			c.ask(t, "PATCH", "/jobs/"+id+"?mode=cancel", nil, nil)
		}
		waitFor(t, nil, "the end of the job", func() bool { return len(c.jobs(t, name)) == 0 })
	})
}

// Workers and task managers are killed. At parallelism 2, the job resumes immediately on the surviving processes. At
// parallelism 8, it waits for the killed task manager to return.
func TestKillsOnAClusterChangeNothing(t *testing.T) {
	needsKills(t)
	c := requireFlinkCluster(t)
	for _, tt := range []struct {
		story string
		tasks int
	}{{"sums", 2}, {"totals", 8}, {"hottest", 2}} {
		t.Run(tt.story, func(t *testing.T) {
			folder, began := t.TempDir(), time.Now().UTC().Truncate(time.Second)
			address := freeAddress(t)
			worker := startWorker(t, address, tt.story, folder, began)
			r := distributed.Runner{Name: t.Name(), Workers: address}.WithOption("parallelism", tt.tasks)
			c.cancels(t, r.Name)
			checkKills(t, r, tt.story, folder, began, func(luck *rand.Rand) (then func()) {
				if n := luck.IntN(3); n > 0 {
					c.kill(t, fmt.Sprint("taskmanager", n))
					return c.up(t)
				}
				worker.kill()
				worker = startWorker(t, address, tt.story, folder, began)
				return func() {}
			})
		})
	}
}

// The job service crashes, and then a worker. The job continues, and the submitter is notified.
func TestClusterContinuesWithoutTheJobService(t *testing.T) {
	c := requireFlinkCluster(t)
	folder, began, address := t.TempDir(), time.Now().UTC().Truncate(time.Second), freeAddress(t)
	worker := startWorker(t, address, "totals", folder, began)
	r := distributed.Runner{Name: t.Name(), Endpoint: endpoint(t), Workers: address, CheckpointEvery: 500 * time.Millisecond}
	c.cancels(t, r.Name)
	job, err := r.Start(t.Context(), pipeline("totals", folder, began))
	if err != nil {
		t.Fatal(err)
	}
	got := newResults(folder)
	waitFor(t, job, "output", func() bool { return got.newest(t) >= 0 })
	c.kill(t, "jobservice")
	c.up(t)()
	if _, err := job.Wait(); err == nil || !strings.Contains(err.Error(), "the job is still running on Flink") {
		t.Errorf("the submitter got the error %v", err)
	}
	worker.kill()
	startWorker(t, address, "totals", folder, began)
	until := int(time.Since(began)/time.Second) + 1
	waitFor(t, nil, "all results until now", func() bool { return len(got.upTo(t, until)) >= 10*until })
	got.check(t, "totals", until)
}

// A job is stopped and restored from its savepoint, first with higher and then with lower parallelism. Each submission
// uses a different job service.
func TestClusterRescalesFromASavepoint(t *testing.T) {
	c := requireFlinkCluster(t)
	folder, began, address := t.TempDir(), time.Now().UTC().Truncate(time.Second), freeAddress(t)
	startWorker(t, address, "totals", folder, began)
	r := distributed.Runner{Name: t.Name(), Endpoint: endpoint(t), Flink: c.rest, Workers: address, CheckpointEvery: 500 * time.Millisecond}
	c.cancels(t, r.Name)
	got := newResults(folder)
	for _, tasks := range []int{2, 4, 2} {
		job, err := r.WithOption("parallelism", tasks).Start(t.Context(), pipeline("totals", folder, began))
		if err != nil {
			t.Fatal(err)
		}
		until := int(time.Since(began)/time.Second) + 2
		waitFor(t, job, fmt.Sprintf("all results until now, with %d tasks", tasks), func() bool { return len(got.upTo(t, until)) >= 10*until })
		if _, err := job.StopWithSavepoint(t.Context(), "", true); err == nil || !strings.Contains(err.Error(), "cannot drain") {
			t.Errorf("draining the job returned %v", err)
		}
		if r.Savepoint, err = job.StopWithSavepoint(t.Context(), "", false); err != nil {
			t.Fatal(err)
		}
		if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
			t.Errorf("the job with %d tasks ended with %v", tasks, err)
		}
		got.check(t, "totals", until)
		c.kill(t, "jobservice")
		c.up(t)()
	}
}

// Flink's state does not grow with the amount of data read from an unbounded source.
func TestTheStateOfAClusterDoesNotGrow(t *testing.T) {
	c := requireFlinkCluster(t)
	folder, began := t.TempDir(), time.Now().UTC().Truncate(time.Second)
	// With few key groups, the state logs quickly reach their maximum size.
	r := distributed.Runner{Name: t.Name(), Endpoint: endpoint(t), Flink: c.rest, KeyGroups: 2, CheckpointEvery: 500 * time.Millisecond}
	c.cancels(t, r.Name)
	job, err := r.Start(t.Context(), pipeline("totals", folder, began))
	if err != nil {
		t.Fatal(err)
	}
	got := newResults(folder)
	// size returns the median size of the last ten checkpoints, because the amount of pending sink output fluctuates.
	size := func(after int) int {
		second := got.newest(t) + after
		waitFor(t, job, "output", func() bool { return got.newest(t) >= second })
		var stats struct {
			History []struct {
				Status string
				Size   int `json:"state_size"`
			}
		}
		c.ask(t, "GET", "/jobs/"+c.jobs(t, r.Name)[0]+"/checkpoints", nil, &stats)
		var sizes []int
		for _, h := range stats.History {
			if h.Status == "COMPLETED" {
				sizes = append(sizes, h.Size)
			}
		}
		slices.Sort(sizes)
		return sizes[len(sizes)/2]
	}
	before := size(30)
	after := size(60)
	t.Logf("checkpoint size: %d bytes, and %d bytes a minute later", before, after)
	if after > before+500_000 {
		t.Errorf("the state grows")
	}
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		t.Errorf("the job ended with %v", err)
	}
}

// Stopping a job writes a savepoint, and cancelling it does not. Both also terminate the job on Flink, which Beam's job
// service alone would not do.
func TestEndingAJobEndsItOnTheCluster(t *testing.T) {
	c := requireFlinkCluster(t)
	for how, end := range map[string]func(runners.Job, context.CancelFunc){
		"stopped":   func(job runners.Job, _ context.CancelFunc) { job.Stop() },
		"cancelled": func(_ runners.Job, cancel context.CancelFunc) { cancel() },
	} {
		t.Run(how, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			folder, began := t.TempDir(), time.Now().UTC().Truncate(time.Second)
			log, err := os.Create(filepath.Join(t.TempDir(), "log"))
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			r := distributed.Runner{
				Name: "ended " + how, Endpoint: endpoint(t), Flink: c.rest, CheckpointEvery: 500 * time.Millisecond,
				Logger: slog.New(slog.NewTextHandler(log, nil)),
			}
			job, err := r.Start(ctx, pipeline("totals", folder, began))
			if err != nil {
				t.Fatal(err)
			}
			got := newResults(folder)
			waitFor(t, job, "output", func() bool { return got.newest(t) >= 0 })
			end(job, cancel)
			if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) && !errors.Is(err, context.Canceled) {
				t.Errorf("the job ended with %v", err)
			}
			waitFor(t, nil, "the end on Flink", func() bool { return len(c.jobs(t, r.Name)) == 0 })
			said, err := os.ReadFile(log.Name())
			if left := bytes.Contains(said, []byte("savepoint=file:")); err != nil || left != (how == "stopped") {
				t.Errorf("savepoint logged=%v, error %v; log:\n%s", left, err, said)
			}
		})
	}
}

// The second task manager and a worker run on a separate host. The network between the hosts is partitioned for 20
// seconds. The job continues, and the isolated tasks produce no extra output.
func TestAPartitionOfTheNetworkChangesNothing(t *testing.T) {
	host := os.Getenv("MILLRACE_TEST_FLINK_HOST")
	if host == "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/flink up -cluster -hosts; .ci/soak flink does it")
	}
	c := requireFlinkCluster(t)
	folder, began, address := t.TempDir(), time.Now().UTC().Truncate(time.Second), freeAddress(t)
	startWorker(t, address, "totals", folder, began)
	startWorker(t, address, "totals", folder, began, "ip", "netns", "exec", host)
	r := distributed.Runner{Name: t.Name(), Endpoint: endpoint(t), Workers: address, CheckpointEvery: 500 * time.Millisecond}.WithOption("parallelism", 2)
	c.cancels(t, r.Name)
	job, err := r.Start(t.Context(), pipeline("totals", folder, began))
	if err != nil {
		t.Fatal(err)
	}
	got := newResults(folder)
	waitFor(t, job, "output", func() bool { return got.newest(t) >= 0 })
	c.do(t, "part", "-dir", c.dir)
	cut := int(time.Since(began) / time.Second)
	waitFor(t, job, "the loss of a task manager", func() bool {
		var cluster struct{ TaskManagers int }
		c.ask(t, "GET", "/overview", nil, &cluster)
		return cluster.TaskManagers == 1
	})
	time.Sleep(time.Until(began.Add(time.Duration(cut+20) * time.Second))) // keep the network partitioned for 20 s
	lost := got.newest(t)
	c.do(t, "join", "-dir", c.dir)
	until := int(time.Since(began)/time.Second) + 5
	waitFor(t, job, "all results until now", func() bool { return len(got.upTo(t, until)) >= 10*until })
	job.Stop()
	got.check(t, "totals", until)
	t.Logf("the network was partitioned from second %d to %d; the newest result at that point was for second %d", cut, cut+20, lost)
}
