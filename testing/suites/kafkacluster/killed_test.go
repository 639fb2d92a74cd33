//go:build unix

package kafkacluster

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

var (
	kills   = flag.Int("kills", 10, "number of workers to kill")
	pauses  = flag.Int("pauses", 3, "number of workers to pause for longer than the session timeout")
	outages = flag.Int("outages", 0, "number of times to run the -outage command")
	outage  = flag.String("outage", "", "a shell `command` that kills a broker, and starts it again")
	seed    = flag.Uint64("seed", 0, "the seed for events and faults; 0 picks a random seed")
	rate    = flag.Int("rate", 500, "events per second")
)

const (
	keyGroups      = 8
	sessionTimeout = time.Second
	// progressTimeout is the maximum time without progress. It is longer than the transaction timeout.
	progressTimeout = 90 * time.Second
)

func TestMembersThatAreKilledAndPausedCommitWhatTheDirectRunnerDoes(t *testing.T) {
	if os.Getenv("MILLRACE_KAFKA") == "" {
		t.Skip("enable with: .ci/soak members (or set MILLRACE_KAFKA as printed by go run ./testing/services/kafka up)")
	}
	if *outages > 0 && *outage == "" {
		t.Fatal("-outages requires -outage")
	}
	seed := cmp.Or(*seed, rand.Uint64())
	a := newApp(t)
	t.Logf("-seed=%d; application %s; if the test fails, its topics and %s are kept", seed, a.name, a.folder)
	input := startFeeder(t, a.input, seed)
	for i := range a.members {
		a.start(i)
	}
	a.disturb(rand.New(rand.NewPCG(seed, 2)))
	a.compareWithDirectRunner(input.finish())
}

// compareWithDirectRunner waits for the results of the given number of events, and stops the workers.
func (a *app) compareWithDirectRunner(events int64) {
	t := a.t
	want := a.direct(events)
	topic := newTail(t, a.got.topic)
	a.await(topic, want)
	for _, p := range a.members {
		p.signal(syscall.SIGTERM)
	}
	for _, p := range a.members {
		p.mustEndWell(t)
	}
	if d := a.got.results(t, topic).difference(want); d != "" {
		t.Errorf("after the members have stopped, the results differ from those of the direct runner:%s", d)
	}
	if names := a.got.hidden(t); len(names) > 0 {
		t.Errorf("%d hidden files are left, such as %q", len(names), names[:min(len(names), 5)])
	}
	a.readLogs()
}

// An app is a Kafka runner application with three workers, and its input and output locations.
type app struct {
	t                   *testing.T
	name, input, folder string
	got, want           place
	members             [3]*process
	all                 []*process // including those that have exited
	programArgs         []string   // passed to both the workers and the direct runner
	runnerArgs          func(worker int) []string
}

func newApp(t *testing.T) *app {
	folder, err := os.MkdirTemp("", "members-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			os.RemoveAll(folder)
		}
	})
	name := filepath.Base(folder)
	a := &app{t: t, name: name, input: name + "-events", folder: folder}
	a.runnerArgs = a.shortIntervalArgs
	a.got, a.want = place{name + "-got", filepath.Join(folder, "got")}, place{name + "-want", filepath.Join(folder, "want")}
	for _, p := range []place{a.got, a.want} {
		if err := os.Mkdir(p.folder, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	createTopics(t, name, a.input, a.got.topic, a.want.topic)
	return a
}

func (a *app) start(i int) {
	args := slices.Concat(a.programArgs, a.runnerArgs(i), []string{
		"-input", a.input, "-output", a.got.topic, "-folder", a.got.folder,
		"-runner", "kafka", "-brokers", strings.Join(brokers(), ","), "-app", a.name, "-key-groups", fmt.Sprint(keyGroups),
	})
	a.members[i] = start(a.t, filepath.Join(a.folder, fmt.Sprintf("member-%03d.log", len(a.all))), args...)
	a.all = append(a.all, a.members[i])
}

// shortIntervalArgs returns the flags for worker i in the kill test. Workers 0 and 1 keep standby replicas of each
// other's key groups, and worker 2 has no local disk. Worker 0 also spills its state.
func (a *app) shortIntervalArgs(i int) []string {
	args := []string{
		"-session-timeout", sessionTimeout.String(), "-transaction-every", "100ms", "-checkpoint-every", "500ms",
		"-checkpoint-storage", "file://" + filepath.Join(a.folder, "snapshots"),
	}
	if i < 2 {
		args = append(args, "-local-dir", filepath.Join(a.folder, "local"), "-standby", "1")
	}
	if i == 0 {
		args = append(args, "-state-memory", "1MB")
	}
	return args
}

func (a *app) mustRun() {
	a.t.Helper()
	for _, p := range a.members {
		p.mustRun(a.t)
	}
}

// disturb injects the faults. It does not wait for a pause or an outage to end before it injects the next fault.
func (a *app) disturb(r *rand.Rand) {
	faults := slices.Concat(slices.Repeat([]string{"kill"}, *kills), slices.Repeat([]string{"pause"}, *pauses), slices.Repeat([]string{"outage"}, *outages))
	r.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	var down sync.WaitGroup
	defer down.Wait()
	began, working := time.Now(), map[string]int{}
	for n, kind := range faults {
		i := r.IntN(len(a.members))
		p := a.members[i]
		if r.IntN(4) > 0 || kind == "outage" { // otherwise all faults might hit workers that are still joining
			a.awaitWork(p)
		}
		time.Sleep(time.Duration(r.Int64N(int64(sessionTimeout))))
		if a.mustRun(); p.works(a.t) {
			working[kind]++
		}
		switch kind {
		case "kill":
			p.kill()
			a.start(i)
		case "pause":
			time.Sleep(time.Until(p.wakes.Add(100 * time.Millisecond)))
			p.pause(sessionTimeout*5/4 + time.Duration(r.Int64N(int64(2*sessionTimeout))))
		case "outage":
			down.Wait()
			down.Go(func() {
				if out, err := exec.Command("sh", "-c", *outage).CombinedOutput(); err != nil {
					a.t.Errorf("-outage: %v\n%s", err, out)
				}
			})
		}
		if kind == "outage" || (n+1)%25 == 0 {
			a.t.Logf("fault %d of %d, after %.0f s: %s", n+1, len(faults), time.Since(began).Seconds(), kind)
		}
	}
	a.t.Logf("%d kills, %d pauses and %d outages in %.0f s; %d kills and %d pauses hit a worker that had already committed",
		*kills, *pauses, *outages, time.Since(began).Seconds(), working["kill"], working["pause"])
}

func (a *app) awaitWork(p *process) {
	for began := time.Now(); !p.works(a.t); time.Sleep(20 * time.Millisecond) {
		if a.mustRun(); time.Since(began) > progressTimeout {
			a.dumpStacks()
			a.t.Fatalf("the worker with log %s committed nothing in %v; stack traces are at the end of the logs", p.log, progressTimeout)
		}
	}
}

func (a *app) dumpStacks() {
	for _, p := range a.members {
		p.signal(syscall.SIGCONT)
		p.signal(syscall.SIGQUIT)
		<-p.ended
	}
}

// direct returns the results of the direct runner for the whole input.
func (a *app) direct(events int64) results {
	t := a.t
	p := start(t, filepath.Join(a.folder, "direct.log"), slices.Concat(a.programArgs, []string{"-input", a.input, "-to-end", "-output", a.want.topic, "-folder", a.want.folder})...)
	select {
	case <-p.ended:
	case <-time.After(*endurance / 4): // a long input needs more than the usual time
	}
	if p.mustEndWell(t); strings.Contains(p.output(t), droppedMessage) {
		p.fatal(t, "the direct runner has dropped elements")
	}
	want := a.want.results(t, newTail(t, a.want.topic))
	count := kinds(want["topic"])
	t.Logf("direct runner results: line counts in each of three sinks: %v; table rows: %d", count, len(want["table"]))
	if count["event"] != int(events) || len(count) < 6 || len(want["table"]) == 0 {
		t.Fatalf("the direct runner's results are incomplete for %d events", events)
	}
	return want
}

// await waits until the workers have committed the expected results. It fails the test if the results are wrong and
// have stopped changing.
func (a *app) await(topic *topicReader, want results) {
	began := time.Now()
	for last, changed := "", began; ; time.Sleep(time.Second) {
		a.mustRun()
		switch d := a.got.results(a.t, topic).difference(want); {
		case d == "":
			a.t.Logf("the workers' results match after %.0f s", time.Since(began).Seconds())
			return
		case d != last:
			last, changed = d, time.Now()
		case time.Since(changed) > progressTimeout:
			a.dumpStacks()
			a.readLogs()
			a.t.Fatalf("the results differ from those of the direct runner, and have not changed in %v:%s", progressTimeout, d)
		}
	}
}

// readLogs fails if a worker has dropped elements. It also logs the effects of the faults.
func (a *app) readLogs() {
	var all strings.Builder
	for _, p := range a.all {
		text := p.output(a.t)
		if all.WriteString(text); strings.Contains(text, droppedMessage) {
			a.t.Errorf("the worker with log %s dropped elements", p.log)
		}
	}
	count := func(s string) int { return strings.Count(all.String(), s) }
	a.t.Logf("workers were assigned key groups %d times, rejoined %d times, were evicted %d times, and aborted %d transactions of departed workers",
		count("the worker is assigned key groups"), count("and rejoins"), count("evicted this worker"), count("aborted the transaction of a departed worker"))
}
