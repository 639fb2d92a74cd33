// Package thorough selects between quick and thorough test modes. It is only for tests.
//
// A plain go test runs in quick mode, which skips tests that build programs or rerun a package's tests on another
// runner, and most tests that kill processes. Some other tests use fewer random cases or smaller inputs. Thorough mode
// is enabled by MILLRACE_THOROUGH, as in .ci/run and .ci/soak, and also by -run, -bench or a test-specific flag such as
// -kills. MILLRACE_THOROUGH=small runs the tests of thorough mode with the sizes of quick mode, for the race detector.
//
// The switch is an environment variable because go test ./... rejects a flag that some packages lack, and a build
// tag would force recompilation.
package thorough

import (
	"flag"
	"os"
	"strings"
	"sync"
	"testing"
)

// Quick reports whether tests should save time: in quick mode or with -short.
func Quick() bool { return testing.Short() || !Enabled() }

// Enabled reports whether thorough mode is enabled, regardless of -short. Call it only from within a test; otherwise
// go test does not record the environment variable and may reuse a cached quick result.
func Enabled() bool { return enabledByEnv() }

var enabledByEnv = sync.OnceValue(func() bool {
	is := os.Getenv("MILLRACE_THOROUGH") != ""
	flag.Visit(func(f *flag.Flag) {
		is = is || f.Name == "test.run" || f.Name == "test.bench" || !strings.HasPrefix(f.Name, "test.")
	})
	return is
})

// SkipUnlessEnabled skips t unless thorough mode is enabled. The reason argument explains why the test is slow.
func SkipUnlessEnabled(t *testing.T, reason string) {
	t.Helper()
	if !Enabled() {
		t.Skipf("%s; enable with -run %s, or MILLRACE_THOROUGH=1", reason, t.Name())
	}
}
