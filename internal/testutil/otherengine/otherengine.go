// Package otherengine runs tests on a portable runner, such as Prism or Apache Flink. MILLRACE_TEST_ENGINE holds the
// address of the runner's job service. The package is separate from package blockengine, so that a change to the
// distributed runner does not rebuild tests that need only blockengine. The tests of package streamtest also need
// go test -overlay=internal/testutil/otherengine/testdata/overlay.json.
package otherengine

import (
	"context"
	"os"

	"github.com/millrace/millrace/internal/testutil/runby"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// Adopt makes streamtest use the portable runner, if one is configured. Call it from an init function.
func Adopt() {
	if run := Run(); run != nil {
		runby.RunnerOverride = run
	}
}

// Run returns a function that runs pipelines on the portable runner, or nil if none is configured.
func Run() func(context.Context, *model.Pipeline) (runners.Report, error) {
	at := os.Getenv("MILLRACE_TEST_ENGINE")
	if at == "" {
		return nil
	}
	return distributed.Runner{Endpoint: at, KeyGroups: 3}.Run
}
