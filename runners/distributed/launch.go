package distributed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"strconv"
	"strings"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/fnapi"
)

// Prefixes of [Runner.Workers] for workers that the portable runner launches.
const (
	launchProcess = "process"
	launchDocker  = "docker"
)

// launchMode splits r.Workers into a prefix and a path or image name. It returns empty strings if the portable runner
// does not launch the workers. A number after the colon is taken as a port, so docker:7070 is a worker address rather
// than an image.
func (r *Runner) launchMode() (mode, target string) {
	mode, target, _ = strings.Cut(r.Workers, ":")
	if _, err := strconv.Atoi(target); err == nil || mode != launchProcess && mode != launchDocker {
		return "", ""
	}
	return mode, target
}

// checkWorkers validates r.Workers.
func (r *Runner) checkWorkers() error {
	switch mode, target := r.launchMode(); {
	case r.Workers != "" && !strings.Contains(r.Workers, ":"), mode != "" && target == "":
		return fmt.Errorf("distributed: invalid -workers value %q; it must be HOST:PORT, process:PATH or docker:IMAGE", r.Workers)
	case mode == launchProcess && !path.IsAbs(target):
		return fmt.Errorf("distributed: invalid -workers value %q; the path must begin with /, because it is resolved on each machine of the cluster", r.Workers)
	}
	return nil
}

// workerEnvironment returns the Beam environment for the workers and their binary. It starts in-process workers if no
// others are configured.
func (j *job) workerEnvironment() (env *pipepb.Environment, err error) {
	var payload proto.Message
	env = &pipepb.Environment{}
	if j.workerBinaryPath != "" {
		program, err := binaryArtifact(j.workerBinaryPath)
		if err != nil {
			return nil, err
		}
		env.Dependencies = []*pipepb.ArtifactInformation{program}
	}
	address := j.runner.Workers
	switch mode, target := j.runner.launchMode(); mode {
	case launchProcess:
		args, err := json.Marshal(j.runner.Arguments)
		if err != nil {
			return nil, err
		}
		variables := map[string]string{argumentsEnvVar: string(args), launchSettingsEnvVar: j.runner.encodedLaunchSettings(j.plan.Plan.Pipeline)}
		if schemas := j.encodedSchemas(); schemas != "" {
			variables[schemasEnvVar] = schemas
		}
		env.Urn, payload = "beam:env:process:v1", &pipepb.ProcessPayload{Command: target, Env: variables}
	case launchDocker:
		env.Urn, payload = "beam:env:docker:v1", &pipepb.DockerPayload{ContainerImage: target}
	default:
		if address == "" {
			if j.workers, err = j.runner.startWorkers(j.ctx, j.plan, j.onWorkerFailure); err != nil {
				return nil, err
			}
			address = advertisedAddress(j.workers.address, j.runner.Endpoint)
		}
		env.Urn, payload = "beam:env:external:v1", &pipepb.ExternalPayload{Endpoint: &pipepb.ApiServiceDescriptor{Url: address}}
	}
	env.Payload, err = proto.Marshal(payload)
	return env, err
}

// A Launch is the configuration of a worker process that the portable runner has started because of
// [Runner.Workers]. [Launched] returns it.
type Launch struct {
	// Arguments are the [Runner.Arguments] of the job.
	Arguments []string

	worker   fnapi.Options
	schemas  string // see job.encodedSchemas
	settings string // encoded launchSettings

	submittedPaths map[string]string // see launchSettings.Paths
}

// The program's arguments are passed in a pipeline option. Process workers also get them in an environment variable,
// because Beam's boot program writes the options to a file in its working directory, where another job may overwrite
// them. The same applies to the inferred schemas.
const (
	optionArguments = "millrace_arguments"
	argumentsEnvVar = "MILLRACE_ARGUMENTS"
	optionSchemas   = "millrace_schemas"
	schemasEnvVar   = "MILLRACE_SCHEMAS"
)

// Launched returns nil unless args, the arguments of this process, show that a portable runner started it as a
// worker. In that case it fetches the job's configuration. The process must then build the pipeline from the
// Launch's arguments and call [Runner.Work] with [Runner.Launch] set. The function millrace.Main does all of this.
func Launched(ctx context.Context, args []string, s Security) (*Launch, error) {
	return parseLaunchArgs(ctx, args, fnapi.Options{Security: s})
}

func parseLaunchArgs(ctx context.Context, args []string, connOptions fnapi.Options) (*Launch, error) {
	worker, provision, ok := fnapi.ParseLaunchArgs(args)
	if !ok {
		return nil, nil
	}
	worker.Security, worker.Dial = connOptions.Security, connOptions.Dial
	l := &Launch{worker: worker}
	var options *structpb.Struct
	var err error
	switch variable := os.Getenv(argumentsEnvVar); {
	case provision != "":
		options, err = l.worker.Provision(ctx, provision)
	case variable != "":
		err = json.Unmarshal([]byte(variable), &l.Arguments)
	default:
		options, err = fnapi.BootOptions()
	}
	if err != nil {
		return nil, err
	}
	for _, arg := range options.GetFields()["beam:option:"+optionArguments+":v1"].GetListValue().GetValues() {
		l.Arguments = append(l.Arguments, arg.GetStringValue())
	}
	l.schemas = cmp.Or(options.GetFields()["beam:option:"+optionSchemas+":v1"].GetStringValue(), os.Getenv(schemasEnvVar))
	l.settings = cmp.Or(options.GetFields()["beam:option:"+optionLaunchSettings+":v1"].GetStringValue(), os.Getenv(launchSettingsEnvVar))
	return l, nil
}

// errSubmitFromWorker is returned when a worker process tries to submit a job.
var errSubmitFromWorker = errors.New("distributed: a portable runner started this process as a worker, but it tried to submit a job; its main must call millrace.Main, or distributed.Launched")

// checkNotWorker returns an error if a portable runner started this process as a worker. If workers submitted jobs,
// the runner would start ever more of them.
func checkNotWorker() error {
	if _, _, ok := fnapi.ParseLaunchArgs(os.Args[1:]); ok {
		return errSubmitFromWorker
	}
	return nil
}

// runWorker runs the launched worker until the runner stops it or ctx is done.
func (l *Launch) runWorker(ctx context.Context, r Runner, plan *blocks.Job) error {
	o := l.worker
	w := r.newWorker(ctx, plan)
	defer w.spill.close()
	o.Handler = w
	o.Log = r.Logger.Handler()
	o.OnStart = func(runnerLog slog.Handler) {
		w.spill.setLogger(slog.New(runnerLog))
		w.unverified.setLogger(slog.New(runnerLog))
		l.warnOfRelativePaths(plan.Plan.Pipeline, slog.New(runnerLog))
		if _, _, isWholeProcess := fnapi.ParseLaunchArgs(os.Args[1:]); isWholeProcess {
			forwardProgramLog(runnerLog)
		}
	}
	return fnapi.Run(w.ctx, o)
}

// Refuse reports to the portable runner why this process cannot be a worker, so that the job fails with that error.
// Printing the error would not help, because runners discard the output of their workers. Refuse returns when the
// runner stops the worker.
func (l *Launch) Refuse(ctx context.Context, reason error) error {
	o := l.worker
	o.Handler = rejectingHandler{refusalError(reason)}
	return fnapi.Run(ctx, o)
}

// refusalError adds the usual cause of a refusal. The same arguments were valid in the submitting process, so the
// machine or the working directory differs.
func refusalError(reason error) error {
	host, _ := os.Hostname() // the message is useful without these two
	dir, _ := os.Getwd()
	return fmt.Errorf("distributed: the program launched by the portable runner cannot be a worker for this job: %w; "+
		"it runs in %s on %s, so install the job's files and set its environment variables there, and use absolute paths", reason, dir, host)
}

// A rejectingHandler fails every stage with the same error.
type rejectingHandler struct{ err error }

func (r rejectingHandler) Compile(*fnapi.Descriptor) (fnapi.Processor, error) { return nil, r.err }
