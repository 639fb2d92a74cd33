package runnerpages

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testutil/manual"
)

func newClone(t *testing.T) manual.Clone {
	if os.Getenv("MILLRACE_PAGES") == "" {
		t.Skip("enable with: .ci/soak pages")
	}
	clone := manual.NewClone(t)
	// The servers keep their data in the temporary directory, where a developer may have an earlier server's.
	t.Setenv("TMPDIR", t.TempDir())
	return clone
}

// installMillrace puts the command in PATH, for the pages that expect it there.
func installMillrace(t *testing.T, clone manual.Clone) {
	bin := t.TempDir()
	clone.Run(`go build -o "$1" ./cmd/millrace`, bin)
	t.Setenv("PATH", bin+string(filepath.ListSeparator)+os.Getenv("PATH"))
}

// stopAfterFailure stops a server if the test ends before the page's own command has done so.
func stopAfterFailure(t *testing.T, clone manual.Clone, server string) {
	t.Cleanup(func() {
		if t.Failed() {
			clone.Run("go run ./testing/services/" + server + " down")
		}
	})
}

func TestChoosingARunner(t *testing.T) {
	clone := newClone(t)
	installMillrace(t, clone)
	clone.Check(manual.Read(t, "runners/distributed.md").Block("console", 0))
}

func TestCapabilities(t *testing.T) {
	clone := newClone(t)
	installMillrace(t, clone)
	page := manual.Read(t, "runners/capabilities.md")
	clone.Write("live.sql", page.Block("sql", 0))
	clone.Check(page.Block("console", 0))
}

func TestTheKafkaRunnerAndThenItsLocalStore(t *testing.T) {
	clone := newClone(t)
	stopAfterFailure(t, clone, "kafka")
	page := manual.Read(t, "runners/kafka-runner.md")
	clone.Write("origins.sql", page.Block("sql", 0))
	clone.Check(page.Block("console", 0))

	// The first page says to remove the output before another run.
	clone.Run("rm origins.csv")
	clone.Check(manual.Read(t, "runners/kafka-state.md").Block("console", 0))
}

func TestFlink(t *testing.T) {
	clone := newClone(t)
	stopAfterFailure(t, clone, "flink")
	page := manual.Read(t, "runners/flink.md")
	clone.Write("origins.sql", page.Block("sql", 0))
	clone.Check(page.Block("console", 0))
}

func TestDeployingOnFlink(t *testing.T) {
	clone := newClone(t)
	stopAfterFailure(t, clone, "flink")
	page := manual.Read(t, "runners/flink-deployment.md")
	const printedDir = "/tmp/pages"
	clone.Write("pages.sql", manual.Replace(t, page.Block("sql", 0), printedDir, clone.Dir))
	clone.Check(manual.Replace(t, page.Block("console", 0), printedDir, clone.Dir))
}

func TestSpark(t *testing.T) {
	clone := newClone(t)
	stopAfterFailure(t, clone, "spark")
	clone.Check(manual.Read(t, "runners/spark.md").Block("console", 0))
}
