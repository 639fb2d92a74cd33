package distributed

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace/millrace/model"
)

// Spark runs a job in batch mode, one stage after another. This file has the differences at submission, sparkreads.go
// those of sources, and sparkshuffle.go those of shuffles and timers.

// The warning at launch and the guarantee of each sink have the same text.
const (
	sparkRepeatsCommits       = "if Spark loses an executor while a sink commits, it prepares the output again, and a sink that appends may receive it twice"
	sparkRepeatsCommitsRemedy = "to fail the job instead, set spark.stage.maxConsecutiveAttempts=1 in Spark's configuration"
)

func (r Runner) declaresSpark() bool { return r.Declared.Runner == SparkCapabilities().Runner }

// checkSpark refuses what Spark cannot run, whichever capabilities the user has declared. It also replaces the job's
// guarantees, which were derived before the engine was known.
func (j *job) checkSpark(p *model.Pipeline) error {
	spark := j.runner
	spark.Declared = SparkCapabilities()
	guarantees, err := spark.Guarantees(p)
	if err != nil {
		return err
	}
	j.guarantees = guarantees

	if len(scriptedStages(j.plan)) > 0 {
		return errors.New("distributed: Spark cannot play the scripts of streamtest; use the direct runner or Prism")
	}
	if isStreaming, _ := strconv.ParseBool(fmt.Sprint(j.runner.Options["streaming"])); isStreaming {
		return errors.New("distributed: Spark runs pipelines only in batch mode; remove the pipeline option streaming")
	}
	return nil
}

func addSparkOptions(all map[string]any) {
	all["streaming"] = false

	// By default, Beam stops a worker after each key group, and starts another for the next.
	all["environment_cache_millis"] = 10_000
}

// warnOfSparkSettings logs the risks that depend on Spark's configuration, which the job API neither shows nor changes.
func (j *job) warnOfSparkSettings() {
	if slices.ContainsFunc(j.plan.Plan.Stages, isSinkStage) {
		j.runner.Logger.Warn(sparkRepeatsCommits, "to do", sparkRepeatsCommitsRemedy)
	}
	if j.runner.Options["parallelism"] != nil {
		j.runner.Logger.Warn("Spark ignores -parallelism", "to do", "set spark.default.parallelism in Spark's configuration")
	}
}
