package distributed

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// restoreSeed makes the fake portable runner emulate Flink.
const restoreSeed = 1

func runToSavepoint(t *testing.T, p *model.Pipeline, until func() bool) *fnengine.Job {
	t.Helper()
	job, err := story{steady: true}.byLuck(t, p, restoreSeed, until)
	if err != nil {
		t.Fatal(err)
	}
	return job
}

func restoreFrom(t *testing.T, saved *fnengine.Job, p *model.Pipeline, until func() bool) error {
	_, err := story{steady: true, restored: true, savepoint: saved}.byLuck(t, p, restoreSeed, until)
	return err
}

func writeRows(in rows, l *ledger, name string) {
	transforms.Write(transforms.Map(in, model.KV[string, int].String), l, model.Name(name), model.WithRetractions())
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %.500v, want %q", err, text)
	}
}

// A restoreFunc has the signature of restoreFrom.
type restoreFunc func(*testing.T, *fnengine.Job, *model.Pipeline, func() bool) error

// restoreByFlink restores a job that was not submitted with a savepoint, like that of a jar.
func restoreByFlink(t *testing.T, saved *fnengine.Job, p *model.Pipeline, until func() bool) error {
	_, err := story{steady: true, savepoint: saved}.byLuck(t, p, restoreSeed, until)
	return err
}

func TestTransformsAddedOnRestoreWrite(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	t.Run("with -restore", func(t *testing.T) { checkAddedTransforms(t, restoreFrom) })
	t.Run("by Flink", func(t *testing.T) { checkAddedTransforms(t, restoreByFlink) })
}

func checkAddedTransforms(t *testing.T, restore restoreFunc) {
	var p model.Pipeline
	var all, sums, lookups ledger
	f := rowFeed(0, 4, 0, true)
	input := numbers(&p, f)
	writeRows(input, &all, "all")
	saved := runToSavepoint(t, &p, untilLines(&all, 4))

	f.splits[0] = append(f.splits[0], event{70 * second, model.KVOf("new", 1)}, event{80 * second, model.KVOf("new", 2)})
	minutes := byMinute(input, model.WindowingStrategy{})
	totals := transforms.CombinePerKey(minutes, transforms.Sum)
	writeRows(totals, &sums, "sums")
	lookUp(minutes, totals, &lookups)
	lookUp(input, transforms.Table(input), &lookups)
	err := restore(t, saved, &p, func() bool { return len(all.lines()) >= 6 && len(sums.lines()) >= 1 && len(lookups.lines()) >= 4 })
	if err != nil {
		t.Fatal(err)
	}
	if len(all.lines()) != 6 || !slices.Equal(sums.lines(), []string{"new: 3"}) || slices.Contains(lookups.lines(), "false") {
		t.Errorf("got the rows %q, the sums %q and the lookups %q", all.lines(), sums.lines(), lookups.lines())
	}
}

func TestAdditionsThatWouldBeWrongAreRefused(t *testing.T) {
	var l ledger
	build := func(before, after func(stream, table, file rows)) *model.Pipeline {
		var p model.Pipeline
		stream := numbers(&p, rowFeed(0, 4, 0, true))
		file := numbers(&p, rowFeed(0, 4, 0, false))
		table := transforms.Table(stream)
		writeRows(table, &l, "table")
		before(stream, table, file)
		writeRows(stream, &l, "stream")
		after(stream, table, file)
		return &p
	}
	nothing := func(_, _, _ rows) {}
	saved := runToSavepoint(t, build(nothing, nothing), untilLines(&l, 8))
	for want, p := range map[string]*model.Pipeline{
		"copy: it is new, and would miss the existing rows":  build(nothing, func(_, table, _ rows) { writeRows(table, &l, "copy") }),
		"would miss the bounded input":                       build(nothing, func(stream, _, file rows) { lookUp(stream, file, &l) }),
		"sink stream, and the program has copy in its place": build(func(stream, _, _ rows) { writeRows(stream, &l, "copy") }, nothing),
	} {
		wantError(t, restoreFrom(t, saved, p, nil), want)
		wantError(t, restoreByFlink(t, saved, p, nil), want)
	}
}

func TestAnIgnoredSavepointFailsTheJob(t *testing.T) {
	var p model.Pipeline
	writeRows(numbers(&p, rowFeed(0, 4, 0, false)), &ledger{}, "all")
	wantError(t, restoreFrom(t, nil, &p, nil), "Flink has not restored the savepoint")
}

// Flink identifies impulses by position, so a new source may take the state of the one that initializes the sinks.
func TestARepeatedInitializationFailsTheJob(t *testing.T) {
	var p model.Pipeline
	var l ledger
	writeRows(numbers(&p, rowFeed(0, 4, 0, true)), &l, "all")
	saved := runToSavepoint(t, &p, untilLines(&l, 4))

	loseState := func(j *fnengine.Job) {
		all := j.Pipeline.Components.Transforms
		all["again"] = all["begin"]
		delete(all, "begin")
		roots := j.Pipeline.RootTransformIds
		roots[slices.Index(roots, "begin")] = "again"
	}
	_, err := story{steady: true, savepoint: saved, onJob: loseState}.byLuck(t, &p, restoreSeed, nil)
	wantError(t, err, "Flink has not restored the savepoint")
}

// A locatedFeed is a feed with a description.
type locatedFeed struct {
	*feed
	location string
}

func (f locatedFeed) Describe() string { return f.location }

func TestAWorkerRefusesAJobWithOtherArguments(t *testing.T) {
	var l ledger
	build := func(location string, lateness time.Duration) *model.Pipeline {
		var p model.Pipeline
		input := transforms.Read[model.KV[string, int]](&p, locatedFeed{rowFeed(0, 4, 0, false), location})
		writeRows(transforms.CombinePerKey(byMinute(input, model.WindowingStrategy{Lateness: lateness, Panes: model.Accumulating}), transforms.Sum), &l, "sums")
		return &p
	}
	submitterDir, workerDir := t.TempDir(), t.TempDir()
	t.Chdir(submitterDir)
	job := story{steady: true, settings: settingsOf(isolateSinks(build(submitterDir+"/tuesday", 0)))}
	t.Chdir(workerDir)

	_, err := job.byLuck(t, build(submitterDir+"/monday", 0), 1, nil)
	wantError(t, err, `monday"; restart the worker (-work)`)
	_, err = job.byLuck(t, build(submitterDir+"/tuesday", time.Hour), 1, nil)
	wantError(t, err, "differ in their SQL, windows or triggers")
	for i, dir := range []string{submitterDir, workerDir} {
		if _, err := job.byLuck(t, build(dir+"/tuesday", 0), 1, nil); err != nil || len(l.lines()) != 4*(i+1) {
			t.Errorf("with the job's arguments: got %q, %v", l.lines(), err)
		}
	}
}
