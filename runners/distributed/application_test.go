package distributed_test

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// stop stops the only job as flink stop does. It returns the savepoint, or "" if the stop fails.
func (c cluster) stop(t *testing.T, drain bool) string {
	job := "/jobs/" + c.jobs(t, "")[0]
	var trigger map[string]string
	c.ask(t, "POST", job+"/stop", map[string]bool{"drain": drain}, &trigger)
	var result struct {
		Status    struct{ ID string }
		Operation struct{ Location string }
	}
	waitFor(t, nil, "the result of the stop", func() bool {
		c.ask(t, "GET", job+"/savepoints/"+trigger["request-id"], nil, &result)
		return result.Status.ID == "COMPLETED"
	})
	return result.Operation.Location
}

func TestAJarInApplicationMode(t *testing.T) {
	c := cluster{program: os.Getenv("MILLRACE_TEST_FLINK_COMMAND"), dir: os.Getenv("MILLRACE_TEST_FLINK_DIR"), port: "28499", rest: "localhost:28500"}
	if c.program == "" || c.dir == "" {
		t.Skip("enable with: .ci/soak application")
	}
	folder := t.TempDir() // created first, so that it is removed after the job has stopped writing
	t.Cleanup(func() { c.do(t, "down", "-dir", c.dir) })
	version := cmp.Or(os.Getenv("FLINK"), "2.1.3")
	began := time.Now().UTC().Truncate(time.Second)
	got := newResults(folder)

	up := func(story, savepoint string) {
		c.do(t, "up", "-dir", c.dir, "-port", c.port, "-version", version, "-taskmanagers", "1", "-jar", folder+"/"+story+".jar", "-savepoint", savepoint)
	}
	deploy := func(story, savepoint string, tasks int) (observer runners.Job) {
		r := distributed.Runner{Workers: "process:" + os.Args[0], Arguments: testWorkerArgs(story, folder, began), CheckpointEvery: time.Second}
		p := pipeline(story, folder, began)
		if err := r.WithOption("parallelism", tasks).WriteJar(t.Context(), p, folder+"/"+story+".jar", distributed.JarOptions{FlinkVersion: version}); err != nil {
			t.Fatal(err)
		}
		c.do(t, "down", "-dir", c.dir)
		up(story, savepoint)
		waitFor(t, nil, "the job", func() bool { return len(c.jobs(t, "")) == 1 })
		observer, err := distributed.Runner{Flink: c.rest}.Start(t.Context(), p)
		if err != nil {
			t.Fatal(err)
		}
		return observer
	}
	checkResults := func(job runners.Job, after string) {
		until := int(time.Since(began)/time.Second) + 1
		waitFor(t, job, "the results after "+after, func() bool { return len(got.upTo(t, until)) >= 10*until })
		got.check(t, "totals", until)
		t.Logf("%d exact results after %s", 10*until, after)
	}
	awaitFailure := func(job runners.Job, text string) {
		waitFor(t, job, "the failure "+text, func() bool {
			return slices.ContainsFunc(job.Report().Failures, func(f runners.Failure) bool { return strings.Contains(f.Error, text) })
		})
	}

	job := deploy("totals", "", 1)
	checkResults(job, "the start")

	if path := c.stop(t, true); path != "" {
		t.Fatalf("the job was drained to %s", path)
	}
	awaitFailure(job, "cannot drain")
	checkResults(job, "a refused drain")

	c.kill(t, "jobmanager")
	up("totals", "")
	checkResults(job, "a killed job manager")

	savepoint := c.stop(t, false)
	if _, err := job.Wait(); savepoint == "" || !errors.Is(err, runners.ErrStopped) {
		t.Fatalf("the job ended with %v and the savepoint %q", err, savepoint)
	}

	job = deploy("sums", savepoint, 1)
	awaitFailure(job, "cannot continue the saved state")
	job.Stop()

	job = deploy("totals+sink", savepoint, 2)
	checkResults(job, "an upgrade")
	waitFor(t, job, "the output of the new sink", func() bool { return len(linesOf(t, folder+"/copy-*")) > 0 })

	// The test has read each file once, so it would miss a file that the upgrade has replaced.
	got = newResults(folder)
	checkResults(job, "reading all files again")
}
