package lifecycle_test

import (
	"encoding/json"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// The test inspects a running job, takes a savepoint, and stops the job. The next job resumes from that state and is
// drained, which fires its windows.
func TestJobIsInspectedStoppedAndDrained(t *testing.T) {
	folder := t.TempDir()
	read := make(chan string, 1)
	start := func() runners.Job {
		var p model.Pipeline
		words := transforms.Map(transforms.Read(&p, unboundedWordSource{"milk"}), func(w string) string { read <- w; return w })
		hours := transforms.Window(words, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
		put(folder, transforms.Count(hours))
		o := checkpointingOptions(folder)
		o.CheckpointEvery = time.Hour
		job, err := millrace.Start(t.Context(), &p, o)
		if err != nil {
			t.Fatal(err)
		}
		return job
	}
	job := start()
	<-read
	report := job.Report()
	if report.State != runners.Running || len(report.Sources) != 1 || len(report.Stages) < 2 || len(report.Edges) < 1 {
		t.Errorf("while it runs, the report is %+v", report)
	}
	path, err := job.Checkpoint(t.Context(), "v1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Errorf("the savepoint is missing: %v", err)
	}
	job.Stop()
	report, err = job.Wait()
	if !errors.Is(err, runners.ErrStopped) || report.State != runners.Stopped {
		t.Fatalf("the job ended in state %s: %v", report.State, err)
	}
	<-job.Done()
	if _, err := job.Checkpoint(t.Context(), ""); err == nil {
		t.Error("a job that has ended took a checkpoint")
	}
	if lines := committed(t, folder); len(lines) != 0 {
		t.Errorf("an open window has fired at the stop: %q", lines)
	}

	job = start()
	if _, err := job.StopWithSavepoint(t.Context(), "end", true); err != nil {
		t.Fatal(err)
	}
	if report, err := job.Wait(); err != nil || report.State != runners.Finished {
		t.Errorf("the job ended in state %s: %v", report.State, err)
	}
	if lines := committed(t, folder); len(lines) != 1 || len(read) > 0 {
		t.Errorf("the window has fired %q, want one count; %d words were read again", lines, len(read))
	}
}

func TestAReportGoesThroughJSON(t *testing.T) {
	folder := fixture(t, 1000)
	var p model.Pipeline
	perSecond(&p, folder, func(string) error { return nil })
	want, err := millrace.Run(t.Context(), &p, checkpointingOptions(folder))
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got runners.Report
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the report changed in the round trip (-want +got):\n%s", diff)
	}
	sent := int64(0)
	for _, e := range want.Edges {
		sent += e.Elements
	}
	if s := want.Stages[0]; sent == 0 || s.Tasks != 2 || s.Ended != 2 || s.Busy == 0 || s.Watermark != model.MaxTimestamp {
		t.Errorf("unexpected stage statistics in the report: %s", text)
	}
}

func TestAJobWithoutAStateDirectoryTakesNoCheckpoints(t *testing.T) {
	var p model.Pipeline
	transforms.Read(&p, unboundedWordSource{"milk"})
	job, err := millrace.Start(t.Context(), &p, millrace.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := job.Checkpoint(t.Context(), ""); err == nil {
		t.Error("Checkpoint succeeded without a state directory")
	}
	job.Stop()
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		t.Errorf("the job ended with %v", err)
	}
}
