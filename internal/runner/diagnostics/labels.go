package diagnostics

import (
	"context"
	"runtime/pprof"

	"github.com/millrace/millrace/internal/plan"
)

// ProfileLabels returns the pprof labels for the work of a stage. Fused transforms share the label of the first one:
// switching labels per element would be too slow, and stack traces already distinguish the transforms.
func ProfileLabels(s *plan.Stage) context.Context {
	return pprof.WithLabels(context.Background(), pprof.Labels("transform", s.Head.Name))
}
