package simulate

import (
	"cmp"
	"flag"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// The flags are defined here because both the internal and the external test package read them.
var (
	seedsFlag  = flag.Int("seeds", 0, "number of random schedules per test, across all its pipelines; 0 means 200 in a thorough run and 30 otherwise")
	ReplayFlag = flag.String("replay", "", "replay only this `schedule`; select the pipeline with -run")
)

// Schedules returns the number of random schedules that a test generates, across all its pipelines.
func Schedules() int { return cmp.Or(*seedsFlag, thorough.Size(30, 200)) }
