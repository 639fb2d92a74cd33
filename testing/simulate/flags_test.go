package simulate

import (
	"cmp"
	"flag"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// The flags are defined here because both the internal and the external test package read them.
var (
	seedsFlag  = flag.Int("seeds", 0, "how many schedules each test draws, over all its pipelines; 0 is 200 in a thorough run, and else 30")
	ReplayFlag = flag.String("replay", "", "the one `schedule` that is played; choose the pipeline by -run")
)

// Schedules returns the number of random schedules that a test generates, across all its pipelines.
func Schedules() int { return cmp.Or(*seedsFlag, thorough.Size(30, 200)) }
