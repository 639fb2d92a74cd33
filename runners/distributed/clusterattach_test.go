package distributed_test

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// The submitting process is the only worker. It is killed before Flink has the job, and its successor after some output.
func TestClusterAttachesAfterTheSubmitterIsKilled(t *testing.T) {
	r := distributed.Runner{Name: t.Name(), Endpoint: endpoint(t), Flink: os.Getenv("MILLRACE_TEST_FLINK"), KeyGroups: 3, CheckpointEvery: time.Second}
	ctx := program.WithArguments(t.Context(), nil)
	start := func(args []string) runners.Job {
		began, err := time.Parse(time.RFC3339, args[2])
		if err != nil {
			t.Fatal(err)
		}
		job, err := r.Start(ctx, pipeline(args[1], args[0], began))
		if err != nil {
			t.Fatal(err)
		}
		return job
	}
	if args := os.Getenv(workStory); args != "" {
		job := start(strings.Split(args, "\n"))
		fmt.Println("started")
		<-job.Done()
		return
	}

	c := requireFlinkCluster(t)
	c.cancels(t, r.Name)
	folder := t.TempDir()
	began := time.Now().UTC().Truncate(time.Second)
	args := testWorkerArgs("totals", folder, began)
	got := newResults(folder)
	for _, second := range []int{-1, 0} {
		cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), workStory+"="+strings.Join(args, "\n"))
		out, err := cmd.StdoutPipe()
		if err := errors.Join(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(out).ReadString('\n'); line != "started\n" {
			t.Fatalf("the submitter has printed %q, %v", line, err)
		}
		waitFor(t, nil, "output", func() bool { return got.newest(t) >= second })
		process{cmd}.kill()
	}

	if _, err := r.Start(ctx, pipeline("totals+sink", folder, began)); err == nil || !strings.Contains(err.Error(), "flink stop") {
		t.Errorf("another version got the error %v", err)
	}
	job := start(args)
	until := int(time.Since(began)/time.Second) + 2
	waitFor(t, job, "all results until now", func() bool { return len(got.upTo(t, until)) >= 10*until })
	if ids := c.jobs(t, r.Name); len(ids) != 1 {
		t.Errorf("Flink runs the jobs %q", ids)
	}
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		t.Errorf("the job ended with %v", err)
	}
	got.check(t, "totals", until)
}
