package promises

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// tableSample is the content of a cluster after ./tableapp has processed tableRows elements. Its changelog has the digests
// of the tables, and its plans topic has the program, the logic of the query, and the destinations.
const tableSample, tableRows = "topics-tables.tar.zst", 100

func TestKafkaRunnerChecksEditsAgainstStoredTopics(t *testing.T) {
	program := filepath.Join(t.TempDir(), "tableapp")
	goIn(t, ".", "build", "-ldflags=-s -w", "-o", program, "./tableapp")
	archives, _ := filepath.Glob(filepath.Join("testdata", "*", tableSample))
	if len(archives) == 0 {
		t.Fatalf("%s is not recorded", tableSample)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
			p := place{T: t, build: build{program: program}, dir: t.TempDir()}
			p.must(unpack(archive, p.dir))
			var d dump
			p.readJSON("cluster.json", &d)
			p.broker = p.brokerOf(d)
			_, err := kadm.NewClient(p.broker.client()).CreateTopic(t.Context(), partitions, 1, nil, "otherout")
			p.must(err)

			editedSQL := "the SQL that computes its input from a table has been edited"
			if isUndescribed := strings.Contains(archive, "a7a6940c"); isUndescribed {
				editedSQL = "run the unchanged program once"
			}
			for edit, want := range map[string]string{
				"-factor=2":     "the functions that feed it now give other rows",
				"-where=n >= 5": editedSQL,
				"-prefix=other": "its destination was topic out",
			} {
				if plan, isAccepted := p.planOfTableApp(edit); isAccepted || !strings.Contains(plan, want) {
					t.Errorf("the plan for %s is not refused with %q:\n%s", edit, want, plan)
				}
			}

			// The flag makes this another program, so the digests are compared even if the executable is the recorded one.
			plan, isAccepted := p.planOfTableApp("-factor=1")
			if !isAccepted || strings.Contains(plan, "        unverified:") {
				t.Errorf("the unchanged functions and query are not verified:\n%s", plan)
			}
			p.runTableApp(tableRows, 2*tableRows)
		})
	}
}

// TestRecordTableTopics writes the sample, unless the version has it.
func TestRecordTableTopics(t *testing.T) {
	if *checkout == "" || *version == "" {
		t.Skip("it needs -record and -version")
	}
	archive := filepath.Join("testdata", *version, tableSample)
	if _, err := os.Stat(archive); err == nil {
		t.Skip("it is recorded already")
	}
	p := place{T: t, build: build{program: filepath.Join(t.TempDir(), "tableapp")}, dir: t.TempDir()}
	main, err := filepath.Abs(filepath.Join("tableapp", "main.go"))
	p.must(err)
	goIn(t, *checkout, "build", "-ldflags=-s -w", "-o", p.program, main) // with the dependencies of that version

	p.broker = p.newBroker(0)
	p.runTableApp(0, tableRows)
	p.writeJSON("cluster.json", p.broker.dump())
	p.must(pack(p.dir, archive))
}

func (p place) tableAppFlags(more ...string) []string {
	address := p.broker.ListenAddrs()[0]
	return append(more, "-input", address, "-runner", "kafka", "-brokers", address, "-app", "app", "-key-groups", "2",
		"-transaction-every", "50ms", "-progress", "0", "-restart", "none")
}

func (p place) planOfTableApp(edit string) (plan string, isAccepted bool) {
	cmd := p.command(p.program, p.tableAppFlags(edit, "-plan-diff")...)
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &out
	err := cmd.Run()
	return out.String(), err == nil
}

// runTableApp feeds the numbers [from, to), and runs ./tableapp until both sums are those of the last ten numbers.
func (p place) runTableApp(from, to int) {
	cmd := p.command(p.program, p.tableAppFlags()...)
	p.must(cmd.Start())
	p.Cleanup(func() {
		if cmd.Wait(); p.Failed() { // the test's context has ended it by now
			p.Logf("process log:\n%s", cmd.Stderr)
		}
	})

	p.feed(from, to)
	want := fmt.Sprint(10*to - 55)
	p.await("sums of "+want, func() bool {
		sums := map[string]string{}
		for _, r := range p.broker.content().Committed {
			sums[r.Key] = r.Value
		}
		return sums["go"] == want && sums["sql"] == want
	})
	p.must(cmd.Process.Signal(syscall.SIGTERM))
	p.must(cmd.Wait())
}
