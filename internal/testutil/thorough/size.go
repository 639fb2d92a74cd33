package thorough

import (
	"flag"
	"os"
	"strconv"
	"testing"
)

// Size returns n in thorough mode, and quick otherwise.
func Size[N int | int64 | uint64](quick, n N) N {
	if Enabled() {
		return n
	}
	return quick
}

// LimitCases limits t's property tests to quick cases, unless thorough mode or RAPID_CHECKS is set. It changes a global
// rapid flag, so t must not be parallel.
func LimitCases(t *testing.T, quick int) {
	if Enabled() || os.Getenv("RAPID_CHECKS") != "" {
		return
	}
	checks := flag.Lookup("rapid.checks").Value
	before := checks.String()
	t.Cleanup(func() { _ = checks.Set(before) })
	_ = checks.Set(strconv.Itoa(quick))
}
