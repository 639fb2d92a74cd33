package rehearse

import (
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (a app) addFile(t *testing.T, name, content string) {
	must(t, os.MkdirAll(filepath.Join(a.dir, "in"), 0o700))
	must(t, os.WriteFile(filepath.Join(a.dir, "in", name), []byte(content), 0o600))
}

// start runs the production job until it has read the given number of elements.
func (a app) start(t *testing.T, elements int64) runners.Job {
	var p model.Pipeline
	must(t, a.build(&p))
	read := make(chan struct{}, 1)
	job := direct.Runner{
		Parallelism: 2, Logger: slog.New(slog.DiscardHandler), ProgressEvery: time.Millisecond,
		Checkpoints: direct.Checkpoints{Dir: filepath.Join(a.dir, "state"), Every: time.Hour},
		Progress: func(r runners.Report) {
			if len(r.Sources) > 0 && r.Sources[0].Elements >= elements && len(read) == 0 {
				read <- struct{}{}
			}
		},
	}.Start(t.Context(), &p)
	t.Cleanup(func() { <-job.Done() })
	select {
	case <-read:
	case <-job.Done():
		_, err := job.Wait()
		t.Fatal(err)
	}
	return job
}

// runAndStop runs the job for the given number of elements and then stops it with a checkpoint.
func (a app) runAndStop(t *testing.T, elements int64) {
	job := a.start(t, elements)
	job.Stop()
	if _, err := job.Wait(); (err == runners.ErrStopped) == a.failCommit {
		t.Fatalf("the job ended with %v", err)
	}
}

// stoppedApp returns an app whose checkpoint contains uncommitted output, and which has unread input.
func stoppedApp(t *testing.T) app {
	a := app{dir: t.TempDir(), input: "files", failCommit: true}
	a.addFile(t, "1", "ann,1.25\nbob,2\n")
	a.runAndStop(t, 2)
	a.addFile(t, "2", "ann,1.25\nbob,1\nann,1.25\ncy,7\n")
	return a
}

func (a app) rehearsal(t *testing.T, oldVersion, newVersion string) Rehearsal {
	self, err := os.Executable()
	must(t, err)
	link := func(version string) string {
		path := filepath.Join(t.TempDir(), "version-"+version)
		must(t, os.Symlink(self, path))
		return path
	}
	state := filepath.Join(a.dir, "state")
	return Rehearsal{
		Old: link(oldVersion), New: link(newVersion), Show: 10, Request: protocol.Request{Limit: 1000},
		Args: []string{"-dir", a.dir, "-input", a.input, "-broker", a.broker, "-state-dir", state, "-checkpoint-storage", "file://" + a.dir + "/storage",
			"-quarantine-after", "1", "-quarantine-dir", a.dir + "/quarantine", "-status", "invalid:address:", "-metrics", "invalid:address:"},
		CopyCheckpoint: func(to string) error {
			from, err := checkpoint.Find(vfs.Default, state, backend.DefaultKeyGroups)
			if err != nil {
				return err
			}
			return from.CopyTo(to)
		},
	}
}

// outcomeFailed is a pseudo-outcome that represents an error.
const outcomeFailed Outcome = -1

func expect(t *testing.T, r Rehearsal, want Outcome, texts ...string) {
	t.Helper()
	var out strings.Builder
	got, err := r.Run(t.Context(), &out, &out)
	if err != nil {
		got = outcomeFailed
		out.WriteString(err.Error())
	}
	if got != want {
		t.Fatalf("outcome %d, want %d:\n%s", got, want, &out)
	}
	for _, text := range texts {
		if !strings.Contains(out.String(), text) {
			t.Errorf("the output lacks %q:\n%s", text, &out)
		}
	}
}

// expectUnchanged checks at the end of the test that the state, the output and the recorded calls have not changed.
func (a app) expectUnchanged(t *testing.T) {
	contents := func() map[string]string {
		all := map[string]string{}
		must(t, filepath.WalkDir(a.dir, func(path string, d fs.DirEntry, err error) error {
			var content []byte
			if err == nil && d.Type().IsRegular() {
				content, err = os.ReadFile(path)
			}
			all[path] = string(content)
			return err
		}))
		return all
	}
	before := contents()
	t.Cleanup(func() {
		if after, calls := contents(), filepath.Join(a.dir, "calls"); !maps.Equal(before, after) {
			t.Errorf("the rehearsal has changed files; new calls: %q", strings.TrimPrefix(after[calls], before[calls]))
		}
	})
}

const roundedAnn = "sink totals: 3 results, 1 different\n  key \"ann\"\n    old: {Key: \"ann\", Value: 3}\n    new: {Key: \"ann\", Value: 4}\n"

func TestRehearsalsHaveNoSideEffects(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many processes")
	a := stoppedApp(t)
	from, err := checkpoint.Find(vfs.Default, filepath.Join(a.dir, "state"), backend.DefaultKeyGroups)
	if must(t, err); from.SinksCommitted {
		t.Fatal("the checkpoint has no pending output")
	}
	a.expectUnchanged(t)
	for _, c := range []struct {
		name, old, new string
		want           Outcome
		texts          []string
	}{
		{"changed rounding", "floor", "round", Different, []string{roundedAnn, "sink each: 3 results, 1 different", "source in: 4 elements"}},
		{"equal programs", "floor", "floor", Equal, []string{"sink lines: 3 results, 0 different"}},
		{"other early panes", "floor", "seldom", Equal, nil},
		{"renamed sink", "floor", "renamed", Equal, nil},
		{"nondeterministic program", "random", "random", Inconclusive, []string{`key "cy" (nondeterministic`}},
		{"Async", "floor", "async", outcomeFailed, []string{"-allow-async"}},
		{"acknowledging source", "queue", "floor", outcomeFailed, []string{"in: cannot be rehearsed", "source.SideEffecting"}},
		{"PostgreSQL", "postgres", "postgres", Inconclusive, []string{"not exercised:\n  new input of source", "replication slot", "was not read"}},
		{"checkpointed source with side effects", "capture", "capture", Inconclusive, []string{"source in: 0 elements", "source in was not read"}},
		{"equal timers", "processing-1m", "processing-1m", Equal, []string{"4 processing-time timers that remind set"}},
		{"changed processing-time timer", "processing-1m", "processing-24h", Inconclusive, []string{"remind sets different timers"}},
		{"changed event-time timer", "event-1m", "event-24h", Inconclusive, []string{"remind sets different timers", "1970-01-02"}},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, a.rehearsal(t, c.old, c.new), c.want, c.texts...) })
	}
	t.Run("advancing watermarks", func(t *testing.T) {
		r := a.rehearsal(t, "floor", "round")
		r.Request.AdvanceWatermarks = true
		expect(t, r, Different, roundedAnn)
	})
	t.Run("program without support", func(t *testing.T) {
		r := a.rehearsal(t, "floor", "floor")
		r.New = filepath.Join(t.TempDir(), "script")
		must(t, os.WriteFile(r.New, []byte("#!/bin/sh\necho script >>"+a.dir+"/calls\n"), 0o700))
		expect(t, r, outcomeFailed, "was not started")
	})
}

func TestProgramCannotRunTheRealJob(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many processes")
	a := app{dir: t.TempDir(), input: "sequence", version: "seldom"}
	a.runAndStop(t, 1)
	a.expectUnchanged(t)
	expect(t, a.rehearsal(t, "floor", "own-arguments"), Equal)
	for _, runner := range []string{"direct", "local"} {
		expect(t, a.rehearsal(t, "floor", runner), outcomeFailed, protocol.Refusal)
	}
	r := a.rehearsal(t, "floor", "floor")
	r.New = filepath.Join(t.TempDir(), "earlier-release")
	must(t, os.WriteFile(r.New, []byte(protocol.FlagUsage), 0o700))
	expect(t, r, outcomeFailed, "could run the real job", "build the same source")
}

func TestCorrectionsAreRehearsedWithoutReadingTheSource(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many processes")
	a := app{dir: t.TempDir(), input: "table"}
	a.addFile(t, "1", "ann,1\nbob,3\ncy,7\n")
	a.runAndStop(t, 3)
	a.expectUnchanged(t)
	with := func(version string, args ...string) Rehearsal {
		r := a.rehearsal(t, "same", version)
		r.Args = append(r.Args, args...)
		return r
	}
	expect(t, with("stricter"), Different, "sink large: 1 result, 1 different", "bob", "new input of source in")
	expect(t, with("same"), Inconclusive, "sink large: 0 results, 0 different", "source in was not read")
	expect(t, with("same", "-rebuild", "nosuch"), outcomeFailed, "-rebuild names no transform")
	expect(t, with("stricter", "-allow-partial", "large"), Inconclusive, "sink large: 0 results, 0 different")
	expect(t, with("same", "-forbid-rebuild"), Inconclusive)
	expect(t, with("stricter", "-forbid-rebuild"), outcomeFailed, "rebuilds are forbidden")
}

func TestAdvancingWatermarksAreDeterministic(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many processes")
	a := app{dir: t.TempDir(), input: "times"}
	a.addFile(t, "1", "0\n")
	a.runAndStop(t, 1)
	var lines strings.Builder
	for minute := 1; minute <= 200; minute++ { // every second line is late
		fmt.Fprintf(&lines, "%d\n%d\n", 60*minute+1, 60*minute-1)
	}
	a.addFile(t, "1", "0\n"+lines.String())
	expect(t, a.rehearsal(t, "strict", "lenient"), Equal, "pass -advance-watermarks")
	r := a.rehearsal(t, "strict", "strict")
	r.Request.AdvanceWatermarks = true
	expect(t, r, Equal, "201 results")
	r.New = a.rehearsal(t, "strict", "lenient").New
	expect(t, r, Different, "201 results, 200 different")
}

func TestChangedStructTagsAreInconclusive(t *testing.T) {
	rep := report{checkpoint: new(checkpoint.Manifest), sinks: map[string]*sinkDiff{"out": {keyWindowCount: 1}}}
	for run, tags := range []string{"ID `json:\"id\"`", "ID `json:\"key\"`"} {
		rep.results[run] = &protocol.Result{Sinks: []string{"out"}, Tags: map[string]string{"out": tags}}
	}
	if outcome, text := rep.conclusion(); outcome != Inconclusive || !strings.Contains(text, "struct tags") {
		t.Errorf("got %s", text)
	}
}

func TestInputThatArrivesBetweenRunsIsIgnored(t *testing.T) {
	expect(t, stoppedApp(t).rehearsal(t, "floor", "growing"), Equal)
}

func TestAllowAsync(t *testing.T) {
	a := stoppedApp(t)
	r := a.rehearsal(t, "floor", "async")
	r.Request.AllowAsync = true
	expect(t, r, Equal)
	if calls, _ := os.ReadFile(filepath.Join(a.dir, "calls")); strings.Count(string(calls), "Async") != 4 {
		t.Errorf("calls: %q, want 4 of Async", calls)
	}
}

func TestLimitEndsASourceWithoutBacklog(t *testing.T) {
	a := app{dir: t.TempDir(), input: "sequence", version: "seldom"}
	a.runAndStop(t, 1)
	expect(t, a.rehearsal(t, "seldom", "seldom"), Equal, "-limit 1000")
}

func TestInboxDoesNotReceive(t *testing.T) {
	a := app{dir: t.TempDir(), input: "inbox", version: "seldom"}
	a.runAndStop(t, 2)
	a.expectUnchanged(t)
	expect(t, a.rehearsal(t, "seldom", "seldom"), Equal, "source in: 0 elements", "sink totals: 2 results")
}

func TestWhileProductionRuns(t *testing.T) {
	a := app{dir: t.TempDir(), input: "files"}
	a.addFile(t, "1", "ann,1.25\nbob,2\n")
	job := a.start(t, 2)
	_, err := job.Checkpoint(t.Context(), "")
	must(t, err)
	a.addFile(t, "2", "ann,2.5\nbob,1\ncy,7\n")
	expect(t, a.rehearsal(t, "floor", "round"), Different, roundedAnn)
	_, err = job.StopWithSavepoint(t.Context(), "", true)
	must(t, err)
	expect(t, a.rehearsal(t, "floor", "round"), outcomeFailed, "no input follows")
}

func TestKafkaOffsetsStayUnchanged(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many processes")
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "t"))
	must(t, err)
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	must(t, err)
	defer client.Close()
	produce := func(lines ...string) {
		for _, line := range lines {
			must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(line)}).FirstErr())
		}
	}
	committed := func() (sum int64) {
		offsets, err := kadm.NewClient(client).FetchOffsets(t.Context(), "g")
		must(t, err)
		offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
		return sum
	}
	a := app{dir: t.TempDir(), input: "kafka", broker: cluster.ListenAddrs()[0]}
	produce("ann,1.25", "bob,2")
	a.runAndStop(t, 2)
	produce("ann,1.25", "bob,1", "ann,1.25", "cy,7")
	before := committed()
	a.expectUnchanged(t)
	expect(t, a.rehearsal(t, "floor", "round"), Different, roundedAnn, "source in: 4 elements")
	if after := committed(); before != 2 || after != 2 {
		t.Errorf("the offsets add up to %d before and %d after the rehearsal, want 2", before, after)
	}
}

func TestConclusions(t *testing.T) {
	type records = []protocol.Record
	same := protocol.Input{Splits: map[string]int64{"0": 2}, Digest: 1}
	for _, c := range []struct {
		name     string
		old, new records
		input    protocol.Input
		want     Outcome
		text     string
	}{
		{"order", records{{Value: "1"}, {Value: "2"}}, records{{Value: "2"}, {Value: "1"}}, same, Equal, ""},
		{"duplicate", records{{Value: "1"}}, records{{Value: "1"}, {Value: "1"}}, same, Different, "new: 1 (2 times)"},
		{"retraction", records{{Value: "1"}, {Value: "1", Retraction: true}, {Value: "2"}}, records{{Value: "2"}}, same, Equal, ""},
		{"reordered panes", records{{Value: "2", Replaces: true, Pane: 1}, {Value: "1", Replaces: true}}, records{{Value: "2", Replaces: true}}, same, Equal, ""},
		{"early panes", records{{Value: "1", Speculative: true}, {Value: "2"}}, records{{Value: "3"}}, same, Inconclusive, "(timing"},
		{"no output", nil, nil, same, Inconclusive, "neither program"},
		{"fewer elements", records{{Value: "1"}}, records{{Value: "2"}}, protocol.Input{}, Inconclusive, "read 0 elements instead of 2"},
		{"other elements", records{{Value: "1"}}, records{{Value: "1"}}, protocol.Input{Splits: same.Splits}, Inconclusive, "read different values"},
	} {
		t.Run(c.name, func(t *testing.T) {
			store, err := openRecordStore(t.TempDir())
			must(t, err)
			defer store.close()
			rep := report{checkpoint: new(checkpoint.Manifest)}
			for run, list := range []records{c.old, c.new} {
				for _, r := range list {
					must(t, store.add(run, r))
				}
				rep.results[run] = &protocol.Result{Sinks: []string{""}, Inputs: map[string]protocol.Input{"in": []protocol.Input{same, c.input}[run]}}
			}
			rep.sinks, err = store.compareRuns(t.Context(), false, 10)
			if must(t, err); rep.outcome() != c.want || !strings.Contains(rep.String(), c.text) {
				t.Errorf("outcome %d, want %d and %q:\n%s", rep.outcome(), c.want, c.text, rep.String())
			}
		})
	}
}
