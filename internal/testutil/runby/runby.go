// Package runby holds a hook for rerunning tests on a different runner. Package streamtest reads it, and packages
// blockengine and onkafka set it.
package runby

import (
	"context"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// RunnerOverride, if set, replaces the direct runner in streamtest. It must be set before any test starts.
var RunnerOverride func(context.Context, *model.Pipeline) (runners.Report, error)
