package thorough

import (
	"flag"
	"os"
	"strconv"
	"testing"
)

// Size chooses a test size: it returns its second argument in thorough mode, and its first argument in quick mode.
func Size[N int | int64 | uint64](quick, n N) N {
	if Enabled() {
		return n
	}
	return quick
}

// LimitCases limits t's property tests to the given number of cases, unless thorough mode is enabled or RAPID_CHECKS is
// set. It changes a global flag of package rapid, so t must not be parallel.
func LimitCases(t *testing.T, quick int) {
	if Enabled() || os.Getenv("RAPID_CHECKS") != "" {
		return
	}
	checks := flag.Lookup("rapid.checks").Value
	before := checks.String()
	t.Cleanup(func() { _ = checks.Set(before) })
	_ = checks.Set(strconv.Itoa(quick))
}
