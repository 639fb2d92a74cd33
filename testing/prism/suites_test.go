package prism_test

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
)

var all = flag.Bool("all", false, "run all tests that can run on Prism, which takes some minutes")

// A suite is a test package and a pattern of tests to skip.
type suite struct{ pkg, except string }

// TestRandomPipelines runs the property test for panes: random triggers, windows and streams against an oracle.
func TestRandomPipelines(t *testing.T) {
	if !*all {
		t.Skip("takes minutes; enable with: go test . -all")
	}
	test(t, "RAPID_CHECKS=200", "-run=^TestPanesWithRandomScripts$", "./testing/streamtest")
}

// TestSuites reruns tests written for the direct runner on Prism.
func TestSuites(t *testing.T) {
	suites := []suite{{"./testing/suites/dataflowpaper", "-"}}
	if *all || os.Getenv("MILLRACE_THOROUGH") == "1" { // this module imports no internal package
		suites = append(suites, suite{"./runners/distributed", "-"})
	}
	if *all {
		suites = append(suites, suite{"./testing/streamtest",
			// These tests have thousands of steps, which take minutes on Prism. TestRandomPipelines runs a subset.
			"TestLargeDiffsAreTruncated|TestPanesWithRandomScripts|TestPanesAreTheSameInEachRunOfAReplay|" +
				// In this test, a timer in one stage sets a timer in the next stage. On Prism, the stages process an Elapse
				// sequentially.
				"TestElapseGoesFromTimerToTimer|" +
				// CheckContracts needs the direct runner, and refuses RunBy, which the overlay bypasses.
				"TestCheckContracts|" +
				// This test expects the direct runner's messages.
				"TestFailureMessages"})
	}
	for _, s := range suites {
		t.Run(strings.TrimPrefix(s.pkg, "./"), func(t *testing.T) {
			test(t, "", "-skip=^("+s.except+")$", s.pkg)
		})
	}
}

// test runs go test on Prism with the given arguments and additional environment variable.
func test(t *testing.T, variable string, args ...string) {
	t.Helper()
	at, err := endpoint()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"test", "-count=1", "-vet=off", "-overlay=internal/testutil/otherengine/testdata/overlay.json"}, args...)...)
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(), "MILLRACE_TEST_ENGINE="+at, variable)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
