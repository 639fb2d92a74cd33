package distributed

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// launcher is a fake portable runner that starts a job's workers itself.
type launcher struct {
	*fnengine.Engine
	job     *job
	boots   bool // workers are started through Beam's boot program
	running sync.WaitGroup
}

// newLaunchingRunner simulates submitting p with r, and returns the fake portable runner.
func newLaunchingRunner(t *testing.T, r Runner, p *model.Pipeline) *launcher {
	t.Helper()
	r, plan, err := r.buildPlan(p)
	if err != nil {
		t.Fatal(err)
	}
	l := &launcher{Engine: fnengine.New(), job: &job{runner: r, plan: plan}}
	options, err := l.job.pipelineOptions()
	if err != nil {
		t.Fatal(err)
	}
	at := &pipepb.ApiServiceDescriptor{Url: fnengine.Address}
	l.Job = &fnpb.ProvisionInfo{PipelineOptions: options, ControlEndpoint: at, LoggingEndpoint: at, StatusEndpoint: at}
	t.Cleanup(func() {
		// The test's context has ended, which stops the workers. One that lost its connection first would report an error.
		l.running.Wait()
		l.Close()
		for _, v := range l.Violations() {
			t.Error("protocol violation:", v)
		}
	})
	return l
}

// boot makes the fake runner start workers through Beam's boot program. It writes the given options to a file, as that
// program does.
func (l *launcher) boot(t *testing.T, options string) {
	t.Helper()
	l.boots = true
	file := t.TempDir() + "/pipeline_options.json"
	if err := os.WriteFile(file, []byte(options), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PIPELINE_OPTIONS_FILE", file)
	t.Setenv("STATUS_ENDPOINT", fnengine.Address)
	env, err := l.job.workerEnvironment()
	if err != nil {
		t.Fatal(err)
	}
	if env.GetUrn() != "beam:env:process:v1" {
		return
	}
	var process pipepb.ProcessPayload
	if err := proto.Unmarshal(env.GetPayload(), &process); err != nil {
		t.Fatal(err)
	}
	for name, value := range process.GetEnv() {
		t.Setenv(name, value)
	}
}

// launch starts a worker with the arguments of Beam's container contract, or with those that Beam's boot program
// passes.
func (l *launcher) launch(t *testing.T, id string, main func(context.Context, *Launch) error) {
	l.running.Go(func() {
		args := []string{"--id=" + id, "--provision_endpoint=" + fnengine.Address, "--semi_persist_dir=/tmp"}
		if l.boots {
			args = []string{"--worker=true", "--id=" + id, "--logging_endpoint=" + fnengine.Address, "--control_endpoint=" + fnengine.Address, "--semi_persist_dir=/tmp"}
		}
		launch, err := parseLaunchArgs(t.Context(), args, fnapi.Options{Dial: l.Dial})
		if err == nil {
			err = main(t.Context(), launch)
		}
		if err != nil {
			t.Errorf("worker %s: %v", id, err)
		}
	})
}

// The workers get all job information from the portable runner.
func TestPortableRunnerStartsTheWorkers(t *testing.T) {
	t.Run("in a container", func(t *testing.T) { countLaunched(t, "docker:words", func(*launcher) {}) })
	t.Run("by Beam's boot program in a container", func(t *testing.T) {
		countLaunched(t, "docker:apache/beam_go_sdk:2.77.0", func(l *launcher) {
			options, err := protojson.Marshal(l.Job.GetPipelineOptions())
			if err != nil {
				t.Fatal(err)
			}
			l.boot(t, string(options))
		})
	})
	t.Run("by Beam's boot program, with a partly written options file", func(t *testing.T) {
		countLaunched(t, "process:/opt/boot", func(l *launcher) { l.boot(t, `{"beam:option:mill`) })
	})
}

// countLaunched runs a word count on workers that the portable runner starts.
func countLaunched(t *testing.T, workers string, prepare func(*launcher)) {
	var written ledger
	build := func(texts []string) *model.Pipeline {
		var p model.Pipeline
		words := transforms.FlatMap(transforms.Create(&p, texts...), strings.FieldsSeq)
		transforms.Write(transforms.Map(transforms.Count(words), model.KV[string, int64].String), &written)
		return &p
	}
	r := Runner{Workers: workers, Arguments: []string{"a b a", "c a"}, KeyGroups: 3}
	l := newLaunchingRunner(t, r, build(r.Arguments))
	prepare(l)
	run := &fnengine.Job{Engine: l.Engine, Luck: rand.New(rand.NewPCG(1, 2)), Workers: 2,
		Pipeline: translate(l.job.plan, &pipepb.Environment{}, l.job.runner.CheckpointEvery, 0, transformPayload{})}
	run.Start = func(id string) {
		l.launch(t, id, func(ctx context.Context, launch *Launch) error {
			return Runner{Launch: launch}.Work(ctx, build(launch.Arguments))
		})
	}
	if err := run.Run(); err != nil {
		t.Fatal(err)
	}
	got := written.lines()
	slices.Sort(got)
	if want := []string{"a: 3", "b: 1", "c: 1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWorkerEnvironmentInTheJob(t *testing.T) {
	external := func(at string) proto.Message {
		return &pipepb.ExternalPayload{Endpoint: &pipepb.ApiServiceDescriptor{Url: at}}
	}
	for _, tt := range []struct {
		workers, urn string
		payload      proto.Message
		problem      string
	}{
		{workers: "host:7070", urn: "external", payload: external("host:7070")},
		{workers: "docker:7070", urn: "external", payload: external("docker:7070")},
		{workers: "process:/opt/requests", urn: "process", payload: &pipepb.ProcessPayload{Command: "/opt/requests", Env: map[string]string{"MILLRACE_ARGUMENTS": `["-in","a b"]`, "MILLRACE_LAUNCH": `{"keyGroups":0,"allowDropped":false}`}}},
		{workers: "docker:example.com:5000/requests:3", urn: "docker", payload: &pipepb.DockerPayload{ContainerImage: "example.com:5000/requests:3"}},
		{workers: "process:requests", problem: "must begin with /"},
		{workers: "process:", problem: "HOST:PORT, process:PATH or docker:IMAGE"},
		{workers: "docker", problem: "HOST:PORT, process:PATH or docker:IMAGE"},
		{workers: "host", problem: "HOST:PORT, process:PATH or docker:IMAGE"},
	} {
		r := Runner{Workers: tt.workers, Arguments: []string{"-in", "a b"}}
		if err := r.checkWorkers(); tt.problem != "" {
			if err == nil || !strings.Contains(err.Error(), tt.problem) {
				t.Errorf("%s: the error is %v", tt.workers, err)
			}
			continue
		} else if err != nil {
			t.Error(err)
		}
		var p model.Pipeline
		transforms.Create(&p, 1)
		_, plan, err := r.buildPlan(&p)
		if err != nil {
			t.Fatal(err)
		}
		env, err := (&job{runner: r, plan: plan}).workerEnvironment()
		if err != nil {
			t.Fatal(err)
		}
		got := tt.payload.ProtoReflect().New().Interface()
		if err := proto.Unmarshal(env.GetPayload(), got); err != nil {
			t.Fatal(err)
		}
		if env.GetUrn() != "beam:env:"+tt.urn+":v1" || !proto.Equal(got, tt.payload) {
			t.Errorf("%s: the portable runner received %s with %v", tt.workers, env.GetUrn(), got)
		}
	}
}

func TestSavepointIsPassedToThePortableRunner(t *testing.T) {
	var p model.Pipeline
	transforms.Create(&p, 1)
	r, plan, err := Runner{Savepoint: "/savepoints/1"}.buildPlan(&p)
	if err != nil {
		t.Fatal(err)
	}
	options, err := (&job{runner: r, plan: plan}).pipelineOptions()
	if err != nil {
		t.Fatal(err)
	}
	if got := options.GetFields()["beam:option:savepoint_path:v1"].GetStringValue(); got != "/savepoints/1" {
		t.Errorf("the portable runner received the savepoint path %q", got)
	}
}

func TestNoWaitIfThePortableRunnerStartsWorkers(t *testing.T) {
	var p model.Pipeline
	transforms.Create(&p, 1)
	err := Runner{Workers: "process:/opt/requests", Logger: slog.New(slog.DiscardHandler)}.Work(t.Context(), &p)
	if err == nil || !strings.Contains(err.Error(), "starts the workers itself") {
		t.Errorf("the error is %v", err)
	}
}
