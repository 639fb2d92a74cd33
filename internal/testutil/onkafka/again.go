package onkafka

import (
	"os"
	"os/exec"
	"testing"

	"github.com/millrace/millrace/internal/testutil/runby"
)

const runOnKafkaEnvVar = "MILLRACE_TEST_ON_KAFKA"

// UseKafkaRunnerIfChild makes streamtest use the Kafka runner if this process was started by [RerunTestsOnKafka].
// Call it from an init function.
func UseKafkaRunnerIfChild() {
	if os.Getenv(runOnKafkaEnvVar) != "" {
		runby.RunnerOverride = Run
	}
}

// RerunTestsOnKafka reruns the package's tests in a subprocess, with the Kafka runner in place of the direct runner.
func RerunTestsOnKafka(t *testing.T) {
	if runby.RunnerOverride != nil {
		t.Skip("the tests are already running on another runner")
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), runOnKafkaEnvVar+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("the tests fail on the Kafka runner: %v\n%s", err, out)
	}
}
