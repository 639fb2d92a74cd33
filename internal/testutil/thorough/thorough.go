// Package thorough selects how much the tests do. It is only for tests.
//
// There are three modes:
//
//   - Quick, a plain go test. Tests use few random cases and small inputs. Those that build programs, rerun a package's
//     tests on another runner or take seconds for another reason are skipped.
//   - MILLRACE_THOROUGH=small, as in .ci/run. The skipped tests run too, with the same sizes. Only those that need a large
//     input or wait for a timeout remain skipped.
//   - MILLRACE_THOROUGH=1, as in .ci/soak. All tests run, with their full sizes. If the variable is not set, -run, -bench
//     and a test-specific flag such as -kills also select this mode. With -short, as for the race detector, the sizes stay
//     quick.
//
// The switch is an environment variable because go test ./... rejects a flag that some packages lack, and a build
// tag would force recompilation. Call this package only from within a test; otherwise go test does not record the variable,
// and may reuse the cached result of another mode.
package thorough

import (
	"flag"
	"os"
	"strings"
	"sync"
	"testing"
)

// Enabled reports whether the mode is not quick.
func Enabled() bool { return isRequested() }

var isRequested = sync.OnceValue(func() bool {
	is := os.Getenv("MILLRACE_THOROUGH") != ""
	flag.Visit(func(f *flag.Flag) {
		is = is || f.Name == "test.run" || f.Name == "test.bench" || !strings.HasPrefix(f.Name, "test.")
	})
	return is
})

// Full reports whether all tests run.
func Full() bool { return Enabled() && os.Getenv("MILLRACE_THOROUGH") != "small" }

// Quick reports whether tests use their quick sizes instead of the full ones.
func Quick() bool { return testing.Short() || !Full() }

// SkipUnlessEnabled skips t in quick mode. The reason argument explains why the test is slow.
func SkipUnlessEnabled(t *testing.T, reason string) {
	t.Helper()
	if !Enabled() {
		skip(t, reason)
	}
}

// SkipUnlessFull leaves t to .ci/soak. A quicker test must cover the same kind of check. The reason argument explains why
// the test is slow.
func SkipUnlessFull(t *testing.T, reason string) {
	t.Helper()
	if !Full() {
		skip(t, reason)
	}
}

func skip(t *testing.T, reason string) {
	t.Helper()
	t.Skipf("%s; enable with MILLRACE_THOROUGH=1", reason)
}
