package onkafka

import (
	"os"
	"os/exec"
	"testing"

	"github.com/millrace/millrace/testing/internal/runby"
)

const environment = "MILLRACE_TEST_ON_KAFKA"

// Adopt makes streamtest use the runner, if [Again] has started the process. Call it in an init function.
func Adopt() {
	if os.Getenv(environment) != "" {
		runby.Run = Run
	}
}

// Again runs the tests of the package once more, in another process, with this runner in place of the direct one.
func Again(t *testing.T) {
	if runby.Run != nil {
		t.Skip("the tests run by another engine already")
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), environment+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("on Kafka, the tests fail: %v\n%s", err, out)
	}
}
