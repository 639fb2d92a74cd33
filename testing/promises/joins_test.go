package promises

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A joinSample is a stopped job of ./joinapp, which reads and writes topics. Its archive has these files:
//
//	job.sql       the script
//	cluster.json  the topics, without the input that the job has read, so that it cannot start again from scratch
//	state         the state directory, on the direct runner
//	steps.json    the remaining input, as a list of [joinStep]
type joinSample struct {
	name        string
	onKafka     bool
	spills      bool
	planVersion int // 0 is the default
}

var joinSamples = []joinSample{
	{name: "sqljoins"},
	{name: "sqljoins-spilled", spills: true},
	{name: "sqljoins-topics", onKafka: true},
	{name: "sqljoins-topics-spilled", onKafka: true, spills: true},
	{name: "sqljoins-plan1", planVersion: 1},
	{name: "sqljoins-plan1-topics", planVersion: 1, onKafka: true},
	{name: "sqljoins-plan2", planVersion: 2},
	{name: "sqljoins-plan2-spilled", planVersion: 2, spills: true},
	{name: "sqljoins-plan2-topics", planVersion: 2, onKafka: true},
}

// A joinStep is a part of the input, and the output of an uninterrupted job after it.
type joinStep struct {
	Input map[string][]record // by topic
	Want  map[string]string   // the last value of each key in the topic "out", unless that is a tombstone
	// Unsettled lists the join keys whose results may change and change back, depending on the order in which the job
	// reads its topics. Any other record must change the output.
	Unsettled []int
}

func TestSQLJoinsResume(t *testing.T) {
	program := filepath.Join(t.TempDir(), "joinapp")
	goIn(t, ".", "build", "-ldflags=-s -w", "-o", program, "./joinapp")
	for _, s := range joinSamples {
		archives, _ := filepath.Glob(filepath.Join("testdata", "*", s.name+".tar.zst"))
		if len(archives) == 0 {
			t.Errorf("%s is not recorded", s.name)
		}
		for _, archive := range archives {
			t.Run(s.name+" of "+filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
				t.Parallel()
				resumeJoins(place{T: t, build: build{program: program}, dir: t.TempDir()}, s, archive)
			})
		}
	}
}

// resumeJoins gives a sample its remaining input, and restarts the job once more before the last step.
func resumeJoins(p place, s joinSample, archive string) {
	p.must(unpack(archive, p.dir))
	var steps []joinStep
	var d dump
	p.readJSON("steps.json", &steps)
	p.readJSON("cluster.json", &d)
	p.broker = p.brokerOf(d)

	last := len(steps) - 1
	for _, part := range [][]joinStep{steps[:last], steps[last:]} {
		job := p.startJoins(s)
		job.checkSteps(part)
		job.stop()

		// A stop must not write anything.
		job.checkOutput(joinStep{Want: part[len(part)-1].Want})
	}
}

// A joinJob is a running job of a [joinSample].
type joinJob struct {
	*sqlJob
	checked []record // the output so far
}

// checkSteps feeds each step, and checks its output.
func (j *joinJob) checkSteps(steps []joinStep) {
	for _, step := range steps {
		j.feedTopics(step.Input)
		j.awaitRows(step.Want, func() map[string]string { return lastValues(j.broker.content().Committed) })
		j.checkOutput(step)
	}
}

// checkOutput checks the records that the job has written since the last check.
func (j *joinJob) checkOutput(step joinStep) {
	output := j.broker.content().Committed
	if d := rowDifferences(step.Want, lastValues(output)); d != "" {
		j.Fatalf("the output was right, and has changed again: %s", d)
	}
	if needless := needlessRecords(j.checked, output, step.Unsettled); len(needless) > 0 {
		j.Errorf("the job wrote %d needless records, such as %v", len(needless), needless[:min(len(needless), 5)])
	}
	j.checked = output
}

func (p place) startJoins(s joinSample) *joinJob {
	address := p.broker.ListenAddrs()[0]
	args := []string{"-state-dir", "state", "-checkpoint-every", "100ms", "-parallelism", "2"}
	if s.onKafka {
		args = []string{"-runner", "kafka", "-brokers", address, "-app", "app", "-key-groups", "2", "-transaction-every", "50ms"}
	}
	if s.spills {
		args = append(args, "-state-memory", "256KB")
	}
	if s.spills && s.onKafka {
		args = append(args, "-local-dir", p.TempDir())
	}
	before := p.broker.content().Committed
	return &joinJob{p.startSQL("BROKERS="+address, args...), before}
}

func (p place) feedTopics(input map[string][]record) {
	cl := p.broker.client()
	for topic, records := range input {
		p.broker.produce(cl, topic, records)
	}
}

// lastValues applies upserts and tombstones.
func lastValues(records []record) map[string]string {
	values := map[string]string{}
	for _, r := range records {
		values[r.Key] = r.Value
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}

// needlessRecords returns the new records of the rows that have not changed, and those that repeat a row's value.
func needlessRecords(before, after []record, unsettled []int) (needless []record) {
	oldCounts := map[int32]int{} // by partition
	for _, r := range before {
		oldCounts[r.Partition]++
	}
	first := lastValues(before)
	last := lastValues(after)
	current := maps.Clone(first)
	for _, r := range after {
		if oldCounts[r.Partition] > 0 {
			oldCounts[r.Partition]--
			continue
		}
		var key struct{ K int }
		isUnsettled := json.Unmarshal([]byte(r.Key), &key) == nil && slices.Contains(unsettled, key.K)
		if !isUnsettled && (first[r.Key] == last[r.Key] || current[r.Key] == r.Value) {
			needless = append(needless, r)
		}
		current[r.Key] = r.Value
	}
	return needless
}

// A sqlJob is a process that runs job.sql.
type sqlJob struct {
	place
	process *os.Process
	exited  chan struct{}
	err     error // valid once exited is closed
}

// startSQL starts job.sql with one more environment variable.
func (p place) startSQL(variable string, flags ...string) *sqlJob {
	// A restart would hide a failure.
	cmd := p.command(p.program, append(flags, "-progress", "0", "-log-level", "warn", "-restart", "none", "-f", "job.sql")...)
	cmd.Env = append(cmd.Environ(), variable)
	p.must(cmd.Start())
	job := &sqlJob{place: p, process: cmd.Process, exited: make(chan struct{})}
	go func() {
		job.err = cmd.Wait()
		close(job.exited)
	}()
	p.Cleanup(func() {
		<-job.exited // the test's context has ended it by now
		if p.Failed() {
			p.Logf("process log:\n%s", cmd.Stderr)
		}
	})
	return job
}

// awaitRows polls until the output has the wanted rows.
func (j *sqlJob) awaitRows(want map[string]string, output func() map[string]string) {
	timeout := time.After(time.Minute)
	for {
		d := rowDifferences(want, output())
		if d == "" {
			return
		}
		select {
		case <-j.exited:
			j.Fatalf("the job has exited: %v", j.err)
		case <-timeout:
			j.Fatalf("timed out waiting for the output of an uninterrupted job: %s", d)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (j *sqlJob) stop() {
	j.must(j.process.Signal(syscall.SIGTERM))
	<-j.exited
	j.must(j.err)
}

// rowDifferences describes the first few differences. It returns "" if there are none.
func rowDifferences(want, got map[string]string) string {
	var all []string
	for key, value := range want {
		if got[key] != value {
			all = append(all, fmt.Sprintf("%s is %q, want %q", key, got[key], value))
		}
	}
	for key, value := range got {
		if _, ok := want[key]; !ok {
			all = append(all, fmt.Sprintf("%s is %q, want no row", key, value))
		}
	}
	if len(all) == 0 {
		return ""
	}
	slices.Sort(all)
	return fmt.Sprintf("%d rows differ, such as\n%s", len(all), strings.Join(all[:min(len(all), 10)], "\n"))
}
