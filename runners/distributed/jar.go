package distributed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/runner/flinkjar"
	"github.com/millrace/millrace/model"
)

// JarOptions select the version of Beam's Flink runner that [Runner.WriteJar] includes.
type JarOptions struct {
	// FlinkVersion is the version of the cluster, such as "1.20"; "" means 2.1. Maven fetches the runner for it.
	FlinkVersion string
	// BeamJars, if set, replaces Maven. It is a jar, or a directory of jars, with the runner and its dependencies.
	BeamJars string
}

// WriteJar writes p to a jar that Flink runs without a job service or a submitting process. The jar does not contain this
// program, so r.Workers must locate it on the task managers.
//
// Flink selects the savepoint from which a jar starts. If r.Savepoint is set, the job refuses to start without one.
func (r Runner) WriteJar(ctx context.Context, p *model.Pipeline, name string, o JarOptions) error {
	job, err := r.encodeForJar(ctx, p)
	if err != nil {
		return err
	}

	libraries := o.BeamJars
	if libraries == "" {
		libraries, err = os.MkdirTemp("", "millrace-beam-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(libraries)
		if err := flinkjar.Fetch(ctx, cmp.Or(o.FlinkVersion, "2.1"), libraries); err != nil {
			return fmt.Errorf("distributed: %w; check Maven and -flink-version, or name a copy of Beam's runner with -beam-jars", err)
		}
	}
	if err := flinkjar.Write(name, job, libraries); err != nil {
		return fmt.Errorf("distributed: writing %s: %w", name, err)
	}
	return nil
}

// encodeForJar applies the checks of a submission, and returns the pipeline and options that it would send.
func (r Runner) encodeForJar(ctx context.Context, p *model.Pipeline) (encoded flinkjar.Job, err error) {
	if err := errors.Join(protocol.CheckJob(ctx), r.checkJarSettings()); err != nil {
		return encoded, err
	}
	r.WorkerBinary = noBinary
	j, err := r.newJob(ctx, p)
	if err != nil {
		return encoded, err
	}
	defer j.cancel(nil)

	j.isFlink = true
	j.isJar = true
	j.name = j.identity.Name
	j.identity.Submitter = ""
	if err := j.checkNeeds(p); err != nil {
		return encoded, err
	}
	if err := j.buildPipeline(); err != nil {
		return encoded, err
	}
	j.warnOfJarLimits()

	options, err := j.pipelineOptions()
	if err != nil {
		return encoded, err
	}
	encoded.Options, err = protojson.Marshal(options)
	if err != nil {
		return encoded, err
	}
	encoded.Pipeline, err = protojson.Marshal(j.pipeline)
	return encoded, err
}

func (r *Runner) checkJarSettings() error {
	switch {
	case r.Workers == "":
		return errors.New("distributed: a jar runs without this process, so it needs other workers; set -workers to process:PATH, with the path of this program on the task managers")
	case r.WorkerBinary != "" && r.WorkerBinary != noBinary:
		return errors.New("distributed: a jar does not contain the program; install it on the task managers, and omit -worker-binary")
	}
	return nil
}

// warnOfJarLimits logs the warnings of a submission, and the risks of starts that only Flink sees.
func (j *job) warnOfJarLimits() {
	logger := j.runner.Logger
	j.unmet.Warn(logger)
	if !hasUnboundedSource(j.plan) {
		logger.Warn("the input is bounded, so a job manager that recovers the job runs it again, and a sink that has committed receives the results twice",
			"to do", "run this jar without high availability")
		return
	}
	logLimitsOfRestores(logger)
	if len(j.inferred) > 0 && j.runner.Savepoint == "" {
		logger.Warn("the jar has the current columns of the tables that the script does not declare", "to do", "to upgrade a job after those have changed, add -restore and a savepoint of the job, which has the former columns")
	}
}
