package blockengine

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/runby"
)

// rerunEnvVar is the variable that marks a subprocess started by Again.
const rerunEnvVar = "MILLRACE_TEST_BLOCKS"

// Adopt makes streamtest use this runner if the process was started by [Again]. Call it from an init function.
func Adopt() {
	if os.Getenv(rerunEnvVar) != "" {
		runby.RunnerOverride = Engine{}.Run
	}
}

// Again reruns the package's tests in a subprocess with this runner in place of the direct runner, so every streamtest
// pipeline must produce the same results on both. Tests that match the regular expression skipPattern are skipped. With
// -short, which race detector runs use, Again skips the calling test: this runner is single-threaded, so the detector
// would find nothing.
func Again(t *testing.T, skipPattern string) {
	if testing.Short() {
		t.Skip("reruns all tests; run without -short to enable")
	}
	if runby.RunnerOverride != nil {
		t.Skip("the tests are already running on another runner")
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.skip=^("+skipPattern+")$")
	cmd.Env = append(os.Environ(), rerunEnvVar+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("the tests fail on the block runner: %v\n%s", err, strings.TrimSpace(string(out)))
	}
}
