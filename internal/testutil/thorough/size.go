package thorough

import (
	"flag"
	"os"
	"strconv"
	"testing"
)

// Size chooses a test size: it returns its second argument if tests use their full sizes, and otherwise its first.
func Size[N int | int64 | uint64](quick, full N) N {
	if Quick() {
		return quick
	}
	return full
}

// Sample returns all cases if tests use their full sizes, and otherwise every nth, starting with the first.
func Sample[T any](n int, cases []T) []T {
	if !Quick() {
		return cases
	}
	var sample []T
	for i := 0; i < len(cases); i += n {
		sample = append(sample, cases[i])
	}
	return sample
}

// LimitCases limits t's property tests to the given number of cases, unless tests use their full sizes or RAPID_CHECKS is
// set. It changes a global flag of package rapid, so t must not be parallel.
func LimitCases(t *testing.T, quick int) {
	if !Quick() || os.Getenv("RAPID_CHECKS") != "" {
		return
	}
	checks := flag.Lookup("rapid.checks").Value
	before := checks.String()
	t.Cleanup(func() { _ = checks.Set(before) })
	_ = checks.Set(strconv.Itoa(quick))
}
