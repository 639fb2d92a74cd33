package distributed

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"
	"google.golang.org/protobuf/types/known/structpb"
)

// Pipeline options that this package interprets.
const (
	optionJobName = "job_name"
	// optionRetries is the number of times that a failed job is restarted.
	optionRetries = "number_of_execution_retries"
)

// optionTypes maps the Beam names of the runner's pipeline options to their types. It is empty if the runner
// describes none.
type optionTypes map[string]jobpb.PipelineOptionType_Enum

// fetchRunnerOptions fetches the runner's pipeline options and detects Flink and Spark.
func (j *job) fetchRunnerOptions() error {
	options, err := j.client.DescribePipelineOptions(j.ctx, &jobpb.DescribePipelineOptionsRequest{})
	if err != nil {
		return err
	}
	j.optionTypes = optionTypes{}
	for _, o := range options.GetOptions() {
		j.optionTypes[o.GetName()] = o.GetType()
		j.isFlink = j.isFlink || strings.Contains(o.GetName(), "flink")
	}
	_, hasSparkMaster := j.optionTypes["spark_master"]
	j.isSpark = hasSparkMaster && !j.isFlink
	return nil
}

// convertValue converts an option's value to the type that the runner expects. For example, a name such as 2024 is
// parsed as a number on the command line, but must be sent as a string.
func (d optionTypes) convertValue(name string, v any) any {
	if n, ok := v.(int64); ok {
		v = float64(n)
	}
	text, isText := v.(string)
	switch v.(type) {
	case string, bool, int, float64:
	default:
		return v
	}
	switch kind, known := d[name]; {
	case !known:
	case kind == jobpb.PipelineOptionType_STRING:
		return optionText(v)
	case isText && (kind == jobpb.PipelineOptionType_INTEGER || kind == jobpb.PipelineOptionType_NUMBER):
		if n, err := strconv.ParseFloat(text, 64); err == nil {
			return n
		}
	}
	return v
}

// optionText formats an option's value.
func optionText(v any) string {
	if n, ok := v.(float64); ok {
		return strconv.FormatFloat(n, 'f', -1, 64)
	}
	return fmt.Sprint(v)
}

// stableName returns the name that the user has given to the job.
func (r *Runner) stableName() string {
	if given := r.Options[optionJobName]; given != nil {
		return cmp.Or(optionText(given), r.Name)
	}
	return r.Name
}

// jobName returns the job's name on the runner. It adds a unique suffix if the job must be looked up through Flink's
// REST API.
func (r *Runner) jobName() string {
	name := r.stableName()
	if r.Flink != "" {
		name += fmt.Sprintf("-%08x", rand.Uint32())
	}
	return name
}

// isRestorable reports whether the job's state may be restored, from a Flink checkpoint or a savepoint.
func (j *job) isRestorable() bool {
	return j.isJar || hasUnboundedSource(j.plan) || j.runner.Flink != "" || j.runner.Savepoint != "" || j.runner.requestsCheckpoints()
}

func (r *Runner) requestsCheckpoints() bool {
	every, _ := strconv.ParseFloat(fmt.Sprint(r.Options["checkpointing_interval"]), 64)
	return every > 0
}

// requestsRetries reports whether the user lets Flink restart a bounded job. With -1, Flink's configuration decides.
func (r *Runner) requestsRetries() bool {
	retries := r.Options[optionRetries]
	return retries != nil && fmt.Sprint(retries) != "0"
}

// addRestorableOptions adds the options that every job with checkpoints or savepoints needs.
func (j *job) addRestorableOptions(all map[string]any) {
	all[optionChaining] = j.operatorChainingEnabled

	// Without this option, Flink may lose a bundle's output when it recovers, or let the watermark overtake that output.
	all["finish_bundle_before_checkpointing"] = true

	if hasUnboundedSource(j.plan) {
		// A failing job cannot take a savepoint, so its last checkpoint is the only copy of its state.
		all["externalized_checkpoints_enabled"] = true
		all["retain_externalized_checkpoints_on_cancellation"] = true

		// If the user disables checkpoints, Beam ends the impulses by default, which would look like a drain.
		all["shutdown_sources_after_idle_ms"] = (100 * keepAliveInterval).Milliseconds()
		return
	}

	// With checkpoints, Beam keeps finished sources running by default, and the job would never end.
	all["shutdown_sources_after_idle_ms"] = 0

	// A source then reads to its end without pausing for a checkpoint, whose timeout must not fail the job.
	all["tolerable_checkpoint_failure_number"] = math.MaxInt32
}

// pipelineOptions returns the pipeline options to submit.
func (j *job) pipelineOptions() (*structpb.Struct, error) {
	r := &j.runner
	all := map[string]any{"app_name": r.Name, "experiments": []any{"beam_fn_api"}}
	// Task state is saved after each bundle, so bounded jobs, for which latency does not matter, use long bundles.
	all["streaming"], all["max_bundle_time_mills"], all["max_bundle_size"] = true, 1000, 10_000
	if hasUnboundedSource(j.plan) {
		all["max_bundle_time_mills"], all["max_bundle_size"] = 100, 1000
		all["checkpointing_interval"] = r.CheckpointEvery.Milliseconds()
		all[optionRetries], all["execution_retry_delay"] = math.MaxInt32, 1000
	} else if slices.ContainsFunc(j.plan.Plan.Stages, isSinkStage) {
		// No checkpoint follows the commits at the end of the input, so a restart would repeat them with new output.
		all[optionRetries] = 0
	}
	if j.isSpark {
		addSparkOptions(all)
	}
	if r.Savepoint != "" && !j.isJar {
		all["savepoint_path"] = r.Savepoint
	}
	if j.isRestorable() {
		j.addRestorableOptions(all)
	}
	if mode, _ := r.launchMode(); mode != "" {
		args := []any{}
		for _, a := range r.Arguments {
			args = append(args, a)
		}
		all[optionArguments] = args
		all[optionLaunchSettings] = r.encodedLaunchSettings(j.plan.Plan.Pipeline)
		if schemas := j.encodedSchemas(); schemas != "" {
			all[optionSchemas] = schemas
		}
	}
	maps.Copy(all, r.Options)
	if balanced, _ := strconv.ParseBool(fmt.Sprint(all["load_balance_bundles"])); balanced {
		return nil, errors.New("distributed: the pipeline option load_balance_bundles gives wrong results, because several workers would hold the state of one key; remove it, and use more key groups or a higher parallelism")
	}
	if n := fmt.Sprint(all["environment_expiration_millis"]); n != "<nil>" && n != "0" {
		return nil, errors.New("distributed: the pipeline option environment_expiration_millis would make sinks wait for finalization callbacks sent to expired workers; remove it")
	}
	all[optionJobName] = j.name
	if j.isFlink {
		all[optionIdentity] = j.identity.encode()
	}
	byURN := map[string]any{}
	for name, v := range all {
		byURN["beam:option:"+name+":v1"] = j.optionTypes.convertValue(name, v)
	}
	s, err := structpb.NewStruct(byURN)
	if err != nil {
		return nil, fmt.Errorf("distributed: encoding the pipeline options: %w", err)
	}
	return s, nil
}
