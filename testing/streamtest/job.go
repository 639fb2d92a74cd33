package streamtest

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/internal/contracts"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
	"github.com/millrace/millrace/testing/internal/variations"
)

// RunJob tests a whole program. It runs the pipeline of the program's own build function on the direct runner, with a
// simulated clock and state directory. The script first replaces sources and sinks by name, and then performs steps:
//
//	streamtest.RunJob(t, build, func(job *streamtest.Job) {
//		orders := streamtest.ReplaceRawSource(job, "orders", 2)
//		totals := streamtest.ReplaceSink[Total](job, "totals")
//
//		orders.Send(0, `{"shop": "north", "cents": 250}`)
//		job.Crash()
//		job.Elapse(time.Hour)
//		job.Restart()
//		job.Checkpoint()
//		totals.Want(t, Total{"north", 250})
//	})
//
// The job starts with the first step, and a step returns when the job has processed it. If the job fails, so does the test,
// except within [Job.WantError]. A connector that is not replaced is an error, unless it uses only local files or memory.
//
// A data warning or a dropped late element fails the test, except within [Job.WantWarning] or [Job.WantDropped]. So does a JSON
// key of the raw records that nothing takes, if it could belong to a field or column that is never set.
//
// After the script, RunJob makes the checks of [CheckContracts] and [CheckVariations], unless it has the option [SkipChecks].
// They call the build function and the pipeline's functions again.
//
// In the pipeline's functions, package time follows the script's clock. The build function is called for each process, and
// sees the real clock. The options are [StartAt], [ServerColumns], [Parallelism] (1 by default), [CheckVariations],
// [CheckContracts], [AssumeDeterministic], [SkipChecks] and [DeployOn].
func RunJob(t testing.TB, build func(*model.Pipeline) error, script func(*Job), opts ...Option) {
	t.Helper()
	o := optionsOf(opts)
	if o.run != nil || o.useSynctestClock || o.stopAfter != 0 {
		t.Fatal("RunJob has its own runner and clock; remove RunBy, BubbleClock and StopAfter")
	}
	o.addDefaultChecks(t)
	start := cmp.Or(o.start, time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC)).Round(0)
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	config := scriptedjob.Config{Start: start, Date: start, Parallelism: o.parallelism, IsDurable: true, Log: log}
	checker := contracts.NewChecker()
	if o.watchContracts != nil {
		config.Interceptors = append(config.Interceptors, checker)
	}
	firstRun, recorder := variations.NewFirstRun(o.parallelism)
	if o.varyScripts != nil {
		config.Interceptors = append(config.Interceptors, recorder)
	}
	keys := new(scriptedjob.KeyChecker)
	config.Interceptors = append(config.Interceptors, keys)
	running, err := scriptedjob.New(t, config)
	if err != nil {
		t.Fatal(err)
	}
	defer running.Close()

	j := &Job{t: t, running: running, next: scriptedjob.Version{Build: build, ServerColumns: o.serverColumns}}
	j.target = o.target
	j.next.Planning = o.target.planning()
	j.played = variations.Script{Start: start, Date: start, FirstRun: firstRun, Except: o.mayVary}
	j.reported = map[scriptedjob.Subject]bool{}
	defer func() { j.isClosed = true }()
	script(j)
	j.startOnce()
	if j.played.Version.Build == nil { // the script expects every start to fail
		return
	}
	report(t, keys.CheckKeys(running, j.played.Steps))
	j.runChecks(&o, checker)
}

// StartAt sets the clock of [RunJob] at the first step. The default is 2025-01-01 00:00 UTC.
func StartAt(at time.Time) Option { return func(o *options) { o.start = at } }

// ServerColumns gives [RunJob] the columns that a table has on its server. They are written as in CREATE TABLE, such as
// "id bigint PRIMARY KEY, name text".
//
// A SQL table that declares no columns takes these. If package sqlio reads or writes a table of that name, the job fails
// at its start unless each field of the row type has a column. Types and constraints are not checked.
func ServerColumns(table, columns string) Option {
	return func(o *options) {
		if o.serverColumns == nil {
			o.serverColumns = map[string]string{}
		}
		o.serverColumns[table] = columns
	}
}

// A Job is a program under test; see [RunJob]. Its methods are steps, and must be called from the test's goroutine.
type Job struct {
	t       testing.TB
	running *scriptedjob.Job
	// next is the version of the next process.
	next scriptedjob.Version
	// played has the input so far, and the last version that has started.
	played variations.Script

	// target is nil without [DeployOn].
	target *target

	// connections has those from and to the job; see [Connect].
	connections []*connection

	hasStarted, isDown, isClosed bool
	// caught is not nil within WantError.
	caught *error
	// expectedError is the text of the WantError that has ended the latest process, or nil.
	expectedError *string
	// expectations has the enclosing calls of WantWarning and WantDropped. reported has the notices that have failed the test.
	expectations []*expectation
	reported     map[scriptedjob.Subject]bool
}

// Now returns the time of the job's clock.
func (j *Job) Now() time.Time { return j.running.Now() }

// Elapse advances the clock by d, without waiting. Timers fire in order, partitions become idle, and watermarks that follow
// the clock advance. Elapse ends with a checkpoint if the last one is at least 10 seconds old.
func (j *Job) Elapse(d time.Duration) {
	j.t.Helper()
	const century = 100 * 365 * 24 * time.Hour
	if d < 0 || d > century {
		j.t.Fatalf("Elapse(%v) must be between 0 and a century", d)
	}
	if rest := j.elapseWithLoops(d); rest > 0 || d == 0 {
		j.input(scriptedjob.Step{Kind: scriptedjob.Elapse, Duration: rest}, "elapse "+rest.String())
	}
}

// Checkpoint takes a checkpoint, after which the sinks commit.
func (j *Job) Checkpoint() {
	j.t.Helper()
	j.control("Checkpoint", scriptedjob.Checkpoint)
}

// Crash ends the process, and loses what it has done since its last checkpoint. While the job is down, time can pass, and
// sources keep their input for the next process.
func (j *Job) Crash() {
	j.t.Helper()
	j.control("Crash", scriptedjob.Crash)
	j.isDown = true
}

// Stop ends the process with a checkpoint, as SIGTERM does. Open windows stay open.
func (j *Job) Stop() {
	j.t.Helper()
	j.control("Stop", scriptedjob.Stop)
	j.isDown = true
}

// End ends all sources. Every window and event-time timer fires, the sinks commit, and the job finishes.
func (j *Job) End() {
	j.t.Helper()
	j.endLoops()
	j.control("End", scriptedjob.End)
}

// Restart starts a new process of the last version that has started, from the latest checkpoint. It stops a running job first.
// The process reads the input that has accumulated as one backlog.
func (j *Job) Restart() {
	j.t.Helper()
	j.upgrade(j.next.Build, nil, false)
}

// Upgrade is like [Job.Restart], but starts another version of the program. Replace its new sources and sinks just before. The
// flags are those for upgrades, such as "-allow-dropped-state" or "-rebuild=totals".
func (j *Job) Upgrade(build func(*model.Pipeline) error, flags ...string) {
	j.t.Helper()
	j.upgrade(build, flags, true)
}

func (j *Job) upgrade(build func(*model.Pipeline) error, flags []string, isEdit bool) {
	j.t.Helper()
	options, err := parseUpgradeFlags(flags)
	if err != nil {
		j.t.Fatalf("Upgrade: %v", err)
	}
	if j.startOnce(); !j.isDown {
		j.Stop()
	}
	j.start(build, options, isEdit)
}

func parseUpgradeFlags(args []string) (c direct.Checkpoints, err error) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.BoolVar(&c.AllowDropped, "allow-dropped-state", false, "")
	flags.BoolVar(&c.AllowChangedIO, "allow-changed-io", false, "")
	flags.BoolVar(&c.ForbidRebuild, "forbid-rebuild", false, "")
	withholds := flags.Bool("withhold-partial", true, "")
	flags.StringVar(&c.Rebuild, "rebuild", "", "")
	flags.StringVar(&c.AllowPartial, "allow-partial", "", "")
	if flags.Parse(args) == nil && flags.NArg() == 0 {
		c.EmitPartial = !*withholds
		return c, nil
	}
	var names []string
	flags.VisitAll(func(f *flag.Flag) { names = append(names, "-"+f.Name) })
	return c, fmt.Errorf("invalid flags %q; pass any of %s, each as its own argument", args, strings.Join(names, ", "))
}

// WantError asserts that the job fails, or refuses to start, during the given steps, with an error that contains text. It
// returns the error. The job is down afterwards. [CheckVariations] omits the input of these steps.
func (j *Job) WantError(text string, steps func()) (err error) {
	j.t.Helper()
	j.caught = &err
	steps()
	j.caught = nil
	switch {
	case err == nil:
		j.t.Fatalf("the job did not fail, but was expected to fail with an error containing %q", text)
	case !strings.Contains(err.Error(), text):
		j.t.Fatalf("the job failed with an unexpected error\n\nwanted: an error containing %q\n\ngot: %v", text, err)
	}
	j.expectedError = &text
	return err
}

func (j *Job) startOnce() {
	j.t.Helper()
	if !j.hasStarted {
		j.hasStarted = true
		j.start(j.next.Build, direct.Checkpoints{}, false)
	}
}

func (j *Job) start(build func(*model.Pipeline) error, options direct.Checkpoints, isEdit bool) {
	j.t.Helper()
	v := j.next
	v.Build = build
	v.Sources = slices.Clone(v.Sources)
	v.Sinks = slices.Clone(v.Sinks)

	// Later versions keep the replacements that apply to them.
	for i := range j.next.Sources {
		j.next.Sources[i].IsOptional = true
	}
	for i := range j.next.Sinks {
		j.next.Sinks[i].IsOptional = true
	}

	j.played.FirstRun.Start(j.running, v)
	err := j.startOnTarget(v, options, isEdit)
	j.checkNotices()
	if err != nil {
		j.fail("the job failed at its start", err)
		return
	}
	j.isDown = false
	j.expectedError = nil
	j.next.Build = build
	j.played.Version = v
	j.deliverMessages()
}

// control performs a step that needs a process.
func (j *Job) control(method string, kind scriptedjob.Kind) {
	j.t.Helper()
	if j.startOnce(); j.isDown && !j.hasCaught() {
		j.t.Fatalf("%s of a job that is down; call Restart or Upgrade first", method)
	}
	j.do(scriptedjob.Step{Kind: kind})
}

// input performs a step that the variations repeat.
func (j *Job) input(s scriptedjob.Step, text string) {
	j.t.Helper()
	j.startOnce()
	if s.Source != "" && !j.hasCaught() {
		if err := j.running.Check(s); err != nil {
			j.t.Fatal(err)
		}
	}
	if j.caught == nil || s.Kind == scriptedjob.Elapse {
		s = j.record(s, text)
	}
	j.do(s)
}

// record labels a step, and keeps it for the variations.
func (j *Job) record(s scriptedjob.Step, text string) scriptedjob.Step {
	s.Label = fmt.Sprintf("%v (step %d: %s)", model.UserSite(), len(j.played.InitialRows)+len(j.played.Steps)+1, text)
	if j.running.PrecedesFirstLoad(s) {
		j.played.InitialRows = append(j.played.InitialRows, s)
	} else {
		j.played.Steps = append(j.played.Steps, s)
	}
	return s
}

func (j *Job) do(s scriptedjob.Step) {
	j.t.Helper()
	j.played.FirstRun.Do(s)
	j.finishStep(j.running.Do(s))
}

// finishStep takes the job's error.
func (j *Job) finishStep(err error) {
	j.t.Helper()
	j.checkNotices()
	if err != nil {
		j.fail("the job failed", err)
	}
	j.deliverMessages()
}

func (j *Job) hasCaught() bool { return j.caught != nil && *j.caught != nil }

func (j *Job) fail(what string, err error) {
	j.t.Helper()
	if j.caught == nil || j.hasCaught() {
		j.t.Fatalf("%s:\n%v", what, err)
	}
	*j.caught = err
	j.isDown = true
}
