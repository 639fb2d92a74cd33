package distributed

import (
	"log/slog"
	"strings"
	"testing"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// submit submits a job with the given options, and returns the request that the job service received.
func submit(t *testing.T, s *jobService, options map[string]any) *jobpb.PrepareJobRequest {
	t.Helper()
	var p model.Pipeline
	transforms.Create(&p, 1)
	r := Runner{Endpoint: s.address, Workers: "localhost:7070", Options: options, Logger: slog.New(slog.DiscardHandler)}
	if _, err := r.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	return s.submitted
}

// On the command line, the name 2024 is indistinguishable from a number.
func TestOptionsHaveTheTypesOfTheEngine(t *testing.T) {
	s := startJobService(t)
	for name, kind := range map[string]jobpb.PipelineOptionType_Enum{
		"job_name": jobpb.PipelineOptionType_STRING, "semi_persist_dir": jobpb.PipelineOptionType_STRING, "user": jobpb.PipelineOptionType_STRING,
		"parallelism": jobpb.PipelineOptionType_INTEGER, "share": jobpb.PipelineOptionType_NUMBER, "fast": jobpb.PipelineOptionType_BOOLEAN,
	} {
		s.described = append(s.described, &jobpb.PipelineOptionDescriptor{Name: name, Type: kind})
	}
	got := submit(t, s, map[string]any{
		"job_name": 2024.0, "semi_persist_dir": 20240131, "user": true, "parallelism": "1e1", "share": 0.5, "fast": true, "unknown": 3.0,
	})
	options := map[string]any{}
	for _, name := range []string{"job_name", "semi_persist_dir", "user", "parallelism", "share", "fast", "unknown"} {
		options[name] = got.GetPipelineOptions().AsMap()["beam:option:"+name+":v1"]
	}
	want := map[string]any{
		"job_name": "2024", "semi_persist_dir": "20240131", "user": "true", "parallelism": 10.0, "share": 0.5, "fast": true, "unknown": 3.0,
	}
	if diff := cmp.Diff(want, options); diff != "" {
		t.Error(diff)
	}
	if got.GetJobName() != "2024" {
		t.Errorf("the job's name is %q", got.GetJobName())
	}
}

func TestOptionsThatWouldMixUpStateAreRejected(t *testing.T) {
	for _, v := range []any{true, 1.0, "TRUE"} {
		r := Runner{}.WithOption("load_balance_bundles", v)
		var p model.Pipeline
		transforms.Create(&p, 1)
		r, plan, err := r.buildPlan(&p)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := (&job{runner: r, plan: plan}).pipelineOptions(); err == nil || !strings.Contains(err.Error(), "load_balance_bundles") {
			t.Errorf("%v: got the error %v", v, err)
		}
	}
}

// newPlannedJob returns a job that has been planned but not submitted.
func newPlannedJob(t *testing.T, r Runner, endless bool) *job {
	t.Helper()
	var p model.Pipeline
	numbers(&p, &feed{splits: make([][]event, 1), endless: endless})
	r, plan, err := r.buildPlan(&p)
	if err != nil {
		t.Fatal(err)
	}
	return &job{runner: r, plan: plan}
}
