package thorough

import (
	"flag"
	"os"
	"strconv"
	"testing"
)

// usesFullSizes reports whether thorough mode is enabled with a value other than "small".
func usesFullSizes() bool { return Enabled() && os.Getenv("MILLRACE_THOROUGH") != "small" }

// Size chooses a test size: it returns its second argument if tests use their full sizes, and otherwise its first.
func Size[N int | int64 | uint64](quick, n N) N {
	if usesFullSizes() {
		return n
	}
	return quick
}

// LimitCases limits t's property tests to the given number of cases, unless tests use their full sizes or RAPID_CHECKS is
// set. It changes a global flag of package rapid, so t must not be parallel.
func LimitCases(t *testing.T, quick int) {
	if usesFullSizes() || os.Getenv("RAPID_CHECKS") != "" {
		return
	}
	checks := flag.Lookup("rapid.checks").Value
	before := checks.String()
	t.Cleanup(func() { _ = checks.Set(before) })
	_ = checks.Set(strconv.Itoa(quick))
}
