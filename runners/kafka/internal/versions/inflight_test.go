package versions_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

type reading struct {
	Key, X, Y string
	N, M      int64
	At        time.Time
}

// A sessionJob aggregates one row in a session, so its blocks have the arguments of the aggregates.
type sessionJob struct {
	*blocks.Job
	t       *testing.T
	results []string
}

func newSessionJob(t *testing.T, aggregates string) *sessionJob {
	t.Helper()
	j := &sessionJob{t: t}
	var p model.Pipeline
	readings := transforms.Create(&p, reading{Key: "k", X: "x", Y: "y", N: 1, M: 1000, At: time.Unix(1, 0)})
	query := "SELECT concat_ws('/', 'is', " + aggregates + ") AS x FROM SESSION(readings, at, INTERVAL '1' MINUTE) GROUP BY key, window_start"
	results := streamsql.Query[struct{ X string }](&p, "sessions", query, streamsql.From("readings", readings, streamsql.EventTime("at")))
	transforms.ForEach(results, func(r struct{ X string }) { j.results = append(j.results, r.X) })

	var err error
	j.Job, err = keygroup.NewJob(&p, 1, func(*model.Node) bool { return false })
	j.check(err)
	return j
}

func (j *sessionJob) check(errs ...error) {
	j.t.Helper()
	if err := errors.Join(errs...); err != nil {
		j.t.Fatal(err)
	}
}

// version returns the job's version, as it is read from its record.
func (j *sessionJob) version(last *versions.Version) *versions.Version {
	v, diff, err := versions.NewSuccessor(j.Job, last, compat.Options{})
	j.check(err, diff.Err(false))
	v, err = versions.Decode(v.Encode())
	j.check(err)
	return v
}

// send returns the block that the source sends to the aggregation.
func (j *sessionJob) send() blocks.Block {
	reader, err := j.Read(j.t.Context(), 0, 0)
	j.check(err)
	splits, err := j.Plan.Stages[0].Head.Spec.(engine.SourceSpec).Splits(j.t.Context(), 1)
	j.check(err)
	j.check(reader.Add(splits[0]))
	_, err = reader.Poll(10)
	j.check(err)
	result, err := reader.FinishBundle()
	j.check(err, reader.Close())
	return result.Blocks[0]
}

// receive aggregates a block of the first version, and returns the results.
func (j *sessionJob) receive(b blocks.Block, all ...*versions.Version) string {
	coders, err := versions.CodersForEarlierVersion(j.Job, b.Stage, versions.WithColumns(all, 0, all[0].Stages[b.Stage]))
	j.check(err)
	task, err := j.Open(j.t.Context(), b.Stage, 0, nil)
	j.check(err)
	j.check(task.ProcessBlockWithCoders(b.Data, coders))
	j.check(task.AdvanceWatermark(0, model.MaxTimestamp))
	_, err = task.FinishBundle()
	j.check(err, task.Close())
	return strings.Join(j.results, " ")
}

func TestRowsInFlightKeepTheirMeaningWhenAggregatesAreEdited(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{"sum(n)", "sum(m)", "is"}, // concat_ws skips NULL
		{"max(x)", "max(y)", "is"},
		{"max(x)", "max(x), max(y), count(m)", "is/x"},
		{"max(x), max(y)", "max(y), max(x)", "is/y/x"},
		{"sum(n), max(x), sum(m)", "sum(m), count(*)", "is/1000/1"},
		{"count(*)", "count(*), sum(n), string_agg(x, ',')", "is/1"},
		{"sum(n)", "count(*)", "is/1"},
	} {
		before := newSessionJob(t, c.before)
		after := newSessionJob(t, c.after)
		first := before.version(nil)
		second := after.version(first)
		if first.Fingerprint == second.Fingerprint {
			t.Errorf("workers with %s and with %s could run side by side", c.before, c.after)
		}
		if got := after.receive(before.send(), first, second); got != c.want {
			t.Errorf("a row for %s gives %q for %s, want %q", c.before, got, c.after, c.want)
		}
	}
}

func TestAnEditOfAggregatesWaitsUntilTheirColumnsAreRecorded(t *testing.T) {
	before := newSessionJob(t, "sum(n), sum(m)")
	after := newSessionJob(t, "sum(m)")
	released := before.version(nil)
	for i := range released.Stages {
		released.Stages[i].Columns = nil
	}

	_, diff, err := versions.NewSuccessor(after.Job, released, compat.Options{})
	if err != nil || diff.Err(false) == nil || !strings.Contains(diff.Err(false).Error(), "once without the edit") {
		t.Fatalf("got %v and %v, want a refusal", err, diff.Err(false))
	}

	// The release's rows may still be in flight after the start that the error advises.
	unedited := before.version(released)
	if got := after.receive(before.send(), released, unedited, after.version(unedited)); got != "is/1000" {
		t.Errorf("got %q", got)
	}
}

func TestStoredColumnsDoNotChange(t *testing.T) {
	const sample = "testdata/columns.json"
	before := newSessionJob(t, "sum(n), max(x), sum(m)")
	if *rewrite {
		before.check(os.WriteFile(sample, before.version(nil).Encode(), 0o644))
	}
	record, err := os.ReadFile(sample)
	before.check(err)
	stored, err := versions.Decode(record)
	before.check(err)

	after := newSessionJob(t, "sum(m), max(x)")
	if got := after.receive(before.send(), stored, after.version(stored)); got != "is/1000/x" {
		t.Errorf("got %q", got)
	}
}
