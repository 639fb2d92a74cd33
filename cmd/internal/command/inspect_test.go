package command

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// wantOutput runs millrace with the space-separated args, and checks the exit code and that the output contains every
// part. Consecutive whitespace in the output counts as one space.
func wantOutput(t *testing.T, code int, args string, parts ...string) {
	t.Helper()
	out := runMillrace(t, code, strings.Fields(args)...)
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
			t.Errorf("millrace %s prints\n%s\nwant %q in it", args, out, part)
		}
	}
}

// readAndCheckpoint lets j read n words, and waits until all stages have processed them.
func (j *job) readAndCheckpoint(t *testing.T, n int64) {
	t.Helper()
	j.till.Store(n)
	j.read(t, n)
	runMillrace(t, exitOK, "savepoint", "-state-dir", j.state)
}

func (j *job) stopAndWait(t *testing.T) {
	t.Helper()
	runMillrace(t, exitOK, "stop", "-state-dir", j.state)
	<-j.ended
}

func TestTapPrintsSamples(t *testing.T) {
	folder, state := tempJobDirs(t)
	j := start(t, folder, 0, millrace.Options{StateDir: state, Debug: direct.Debug{Sample: true}})
	defer j.stopAndWait(t)
	j.readAndCheckpoint(t, 10)
	tap := "tap -state-dir " + state
	wantOutput(t, exitOK, tap, "count/CombinePerKey out")
	wantOutput(t, exitOK, tap+" count/CombinePerKey", "[1970-01-01T00:00:00Z, 1970-01-01T01:00:00Z) - w0:", "w9:")
	wantOutput(t, exitOK, tap+" -key w3 -for 1ms count/CombinePerKey", "no element has been sampled yet")
	j.readAndCheckpoint(t, 30)
	if out := runMillrace(t, exitOK, strings.Fields(tap+" -key w3 -for 1ms count/CombinePerKey")...); strings.Count(out, "\n") != 2 || strings.Count(out, " w3: ") != 2 {
		t.Errorf("want the two new elements of w3, got\n%s", out)
	}
	wantOutput(t, exitFailed, tap+" words", "is not sampled; name one of: count/CombinePerKey, out")
	wantOutput(t, exitFailed, tap+" -key w3 out", "has no key")
	wantOutput(t, exitUsage, tap+" out -key w3", "put the flags first")
	wantOutput(t, exitFailed, "explain -key w3 -state-dir "+state, "tracing is off")
}

func TestExplainChoosesAKeyInARunningJob(t *testing.T) {
	folder, state := tempJobDirs(t)
	j := start(t, folder, 0, millrace.Options{StateDir: state, Debug: direct.Debug{Trace: true}})
	defer j.stopAndWait(t)
	j.readAndCheckpoint(t, 10)
	explain := "explain -state-dir " + state
	wantOutput(t, exitFailed, explain, "choose one with -key")
	wantOutput(t, exitOK, explain+" -key w3", "has not reached a keyed transform yet")
	j.readAndCheckpoint(t, 20)
	wantOutput(t, exitOK, explain, `key "w3"`, "The trace is partial", "element 1970-01-01T00:00:00.013Z")
	wantOutput(t, exitFailed, "tap -state-dir "+state, "start the job with -sample")
}

func TestExplainReadsATraceFileAndExportsATest(t *testing.T) {
	folder, state := tempJobDirs(t)
	file, test := filepath.Join(folder, "trace.json"), filepath.Join(folder, "w3_test.go")
	j := start(t, folder, allWords, millrace.Options{StateDir: state, Debug: direct.Debug{TraceKey: "w3", TraceFile: file}})
	if err := <-j.ended; err != nil {
		t.Fatal(err)
	}
	explain := "explain -trace-file " + file
	wantOutput(t, exitOK, explain, "element 1970-01-01T00:00:00.003Z", "watermark +inf", "200 [1970-01-01T00:00:00Z, 1970-01-01T01:00:00Z) on-time #0 last")
	if out := runMillrace(t, exitOK, strings.Fields(explain+" -package words -build newPipeline -test "+test)...); out != "" {
		t.Errorf("a complete trace has the caveat %q", out)
	}
	source, err := os.ReadFile(test)
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"package words\n", "newPipeline(&p)", "Value: `200`"} {
		if !strings.Contains(string(source), part) {
			t.Errorf("the test lacks %q:\n%s", part, source)
		}
	}
	wantOutput(t, exitFailed, explain+" -test "+test, "exists")
	wantOutput(t, exitFailed, explain+" -key w4", `-trace-key "w4"`)
	wantOutput(t, exitFailed, explain+" out", "name one of the transforms")
	wantOutput(t, exitFailed, "explain -trace-file "+test, "is not a trace file")
	wantOutput(t, exitUsage, "explain "+file, "either -state-dir or -trace-file")
}

func TestATraceOfAResumedJobIsPartial(t *testing.T) {
	folder, state := tempJobDirs(t)
	j := start(t, folder, 0, millrace.Options{StateDir: state})
	j.readAndCheckpoint(t, 1000)
	j.stopAndWait(t)
	file := filepath.Join(folder, "trace.json")
	if err := <-start(t, folder, allWords, millrace.Options{StateDir: state, Debug: direct.Debug{TraceKey: "w3", TraceFile: file}}).ended; err != nil {
		t.Fatal(err)
	}
	wantOutput(t, exitOK, "explain -trace-file "+file, "The trace is partial", "200 [")
}

func TestDebuggingFlags(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "trace.json")
	build := func(p *model.Pipeline) error {
		transforms.Reduce(transforms.Create(p, model.KVOf(7, "a\x1b[2J\n"), model.KVOf(8, "b")), func(a, b string) string { return a + b })
		return nil
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"-trace-file " + file, millrace.ExitUsage, "-trace-file needs -trace-key"},
		{"-trace-key seven", millrace.ExitFailed, "has keys of type int"},
		{"-trace-key 7 -trace-file " + filepath.Join(dir, "missing", "trace.json"), millrace.ExitFailed, "writing the trace file"},
		{"-runner kafka -sample -explain", millrace.ExitUsage, "only the direct runner"},
		{"-sample -trace -trace-key 7 -trace-file " + file, millrace.ExitOK, ""},
	} {
		var out strings.Builder
		code := millrace.Program{Build: build, Flags: flag.NewFlagSet("program", flag.ContinueOnError)}.Run(strings.Fields(c.args), &out, &out)
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: exit code %d, output:\n%s\nwant %d and %q", c.args, code, &out, c.code, c.want)
		}
	}
	wantOutput(t, exitOK, "explain -trace-file "+file, `a\x1b[2J\n`) // escaped, so that it cannot control the terminal
}
