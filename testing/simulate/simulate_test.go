package simulate_test

import (
	"slices"
	"testing"

	_ "github.com/millrace/millrace/internal/testutil/ballast" // reduces garbage collection
	"github.com/millrace/millrace/internal/testutil/mutant"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
)

func TestSimulatedPipelinesAreExactlyOnce(t *testing.T) {
	simulatePipelines(t, slices.Concat(pipelines, orderPipelines), 0)
}

func TestSimulatedPipelinesThatSpillAreExactlyOnce(t *testing.T) {
	simulatePipelines(t, spillingPipelines, 2000)
}

func TestSimulatedLargeKeysAreExactlyOnce(t *testing.T) {
	simulatePipelines(t, largeKeyPipelines, 3000)
}

func TestSimulatedTransformsAreExactlyOnce(t *testing.T) {
	simulatePipelines(t, slices.Concat(tablePipelines, joinPipelines, keyedTransformPipelines, samplePipelines), 1000)
}

// simulatePipelines runs each pipeline with the same number of schedules. The pipelines are numbered starting at the first
// argument, and each pipeline's number determines its seeds.
func simulatePipelines(t *testing.T, list []pipeline, first uint64) {
	n := simulate.Schedules()
	if testing.Short() { // CI combines -short with the race detector, which is many times slower
		n /= 2
	}
	each := (n + len(list) - 1) / len(list)
	for i, p := range list {
		t.Run(p.name, func(t *testing.T) {
			opts := []simulate.Option{simulate.Seeds(each), simulate.From((first + uint64(i)) * 1_000_000)}
			if *simulate.ReplayFlag != "" {
				opts = append(opts, simulate.Replay(*simulate.ReplayFlag))
			}
			if p.later != nil {
				opts = append(opts, simulate.Upgrade(p.later))
			}
			mutant.CrashIfMutationStalls(func(reportProgress func()) {
				startProcess := func(pipeline *model.Pipeline) {
					reportProgress()
					p.build(pipeline)
				}
				simulate.Run(t, startProcess, opts...)
			})
		})
	}
}
