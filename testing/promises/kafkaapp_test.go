package promises

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// An appSample is the content of a cluster after ./kafkaapp has processed half of its input on the Kafka runner.
type appSample struct {
	name  string
	ships bool // snapshots are in an object store
}

var appSamples = []appSample{{name: "topics"}, {name: "topics-shipped", ships: true}}

// results is the number of output records for an input of n: one for each element, and one for each key in each closed window.
func results(n int) int { return n + 37*((n-2)/180) }

func TestKafkaRunnerResumesFromStoredTopics(t *testing.T) {
	program := filepath.Join(t.TempDir(), "kafkaapp")
	goIn(t, ".", "build", "-ldflags=-s -w", "-o", program, "./kafkaapp")
	for _, s := range appSamples {
		archives, _ := filepath.Glob(filepath.Join("testdata", "*", s.name+".tar.zst"))
		if len(archives) == 0 {
			t.Errorf("%s is not recorded", s.name)
		}
		for _, archive := range archives {
			t.Run(s.name+" of "+filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
				p := place{T: t, build: build{program: program}, dir: t.TempDir()}
				p.must(unpack(archive, p.dir))
				var w want
				var d dump
				p.readJSON("want.json", &w)
				p.readJSON("cluster.json", &d)
				p.broker = p.brokerOf(d)

				stop := p.startApp(s)
				p.feed(rows/2, rows)
				p.awaitResults(rows)

				if read := stop(); read >= w.Read {
					t.Errorf("the job started from scratch: it read %d elements", read)
				}
				if d := differences(w.Output, p.output()); len(d) > 0 {
					t.Errorf("%d lines differ from those of an uninterrupted job, such as\n%s", len(d), strings.Join(d[:min(len(d), 5)], "\n"))
				}
			})
		}
	}
}

// TestRecordTopics writes the samples that a version does not have yet.
func TestRecordTopics(t *testing.T) {
	if *checkout == "" || *version == "" {
		t.Skip("it needs -record and -version")
	}
	main, err := filepath.Abs(filepath.Join("kafkaapp", "main.go"))
	if err != nil {
		t.Fatal(err)
	}
	then := build{program: filepath.Join(t.TempDir(), "kafkaapp")}
	goIn(t, *checkout, "build", "-ldflags=-s -w", "-o", then.program, main) // with the dependencies of that version
	for _, s := range appSamples {
		t.Run(s.name, func(t *testing.T) {
			archive := filepath.Join("testdata", *version, s.name+".tar.zst")
			if _, err := os.Stat(archive); err == nil {
				t.Skip("it is recorded already")
			}
			whole := place{T: t, build: then, dir: t.TempDir()}
			whole.broker = whole.newBroker(rows)
			stop := whole.startApp(s)
			whole.awaitResults(rows)
			w := want{Read: stop(), Output: whole.output()}

			p := place{T: t, build: then, dir: t.TempDir()}
			p.broker = p.newBroker(0)
			stop = p.startApp(s)
			const chunk = 50 // several transactions, so that the log has a snapshot and entries after it
			for n := chunk; n < rows/2; n += chunk {
				p.feed(n-chunk, n)
				p.awaitResults(n)
			}
			p.feed(rows/2-chunk, rows/2) // these are in flight
			stop()
			if objects, _ := filepath.Glob(p.path("shipped/*snapshots/*/*")); s.ships && len(objects) == 0 {
				t.Fatal("no snapshot is in the object store")
			}
			p.writeJSON("want.json", w)
			p.writeJSON("cluster.json", p.broker.dump())
			p.must(pack(p.dir, archive))
		})
	}
}

// startApp starts ./kafkaapp. Stop ends it gracefully, and returns the number of elements that it has read.
func (p place) startApp(s appSample) (stop func() int) {
	address := p.broker.ListenAddrs()[0]
	args := []string{
		"-input", address, "-runner", "kafka", "-brokers", address, "-app", "app", "-key-groups", "2",
		"-transaction-every", "50ms", "-padding", "10000", "-progress", "0", "-restart", "none",
	}
	if s.ships {
		p.must(os.MkdirAll(p.path("shipped"), 0o777))
		args = append(args, "-checkpoint-storage", p.shippedURL())
	}
	var out bytes.Buffer
	cmd := p.command(p.program, args...)
	cmd.Stdout = &out
	p.must(cmd.Start())
	p.Cleanup(func() {
		if cmd.Wait(); p.Failed() { // the test's context has ended it by now
			p.Logf("process log:\n%s", cmd.Stderr)
		}
	})
	return func() int {
		p.must(cmd.Process.Signal(syscall.SIGTERM))
		p.must(cmd.Wait())
		read, err := strconv.Atoi(strings.TrimSpace(out.String()))
		p.must(err)
		return read
	}
}

// feed adds the numbers [from, to) to the topic in.
func (p place) feed(from, to int) { p.broker.produce(p.broker.client(), "in", numbers(from, to)) }

func (p place) awaitResults(n int) {
	p.await(fmt.Sprint("the results of ", n, " elements"), func() bool { return len(p.broker.content().Committed) >= results(n) })
}
