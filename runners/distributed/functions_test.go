package distributed

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/fnengine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// A deployedJob is a job that several programs continue. Each deployment reads one more change of the row a.
type deployedJob struct {
	*testing.T
	input   feed
	output  ledger
	saved   *fnengine.Job
	log     bytes.Buffer
	results *unverifiedResults
	isJar   bool // Flink restores the job by itself
}

func newDeployedJob(t *testing.T) *deployedJob {
	return &deployedJob{T: t, input: feed{endless: true, splits: [][]event{{{0, model.KVOf("b", 4)}}}}}
}

func (d *deployedJob) deploy(s story, build func(rows) rows) error {
	n := len(d.input.splits[0])
	d.input.splits[0] = append(d.input.splits[0], event{model.Timestamp(n) * 60 * second, model.KVOf("a", n)})
	var p model.Pipeline
	transforms.Write(build(numbers(&p, &d.input)), rowLedger{&d.output}, model.Name("Output"), model.WithRetractions())

	d.log.Reset()
	s.steady = true
	s.alone = true
	s.savepoint = d.saved
	s.restored = d.saved != nil && !d.isJar
	s.onWorker = func(w *worker) {
		d.results = w.unverified
		d.results.setLogger(slog.New(slog.NewTextHandler(&d.log, nil)))
	}
	before := len(d.output.lines())
	rounds := 0
	saved, err := s.byLuck(d.T, &p, restoreSeed, func() bool {
		if len(d.output.lines()) > before {
			rounds++
		}
		return rounds > 100
	})
	if err == nil {
		d.saved = saved
	}
	return err
}

// want deploys a program, and checks the numbers of warnings and of unverified results.
func (d *deployedJob) want(s story, build func(rows) rows, warnings, listed int) {
	d.Helper()
	if err := d.deploy(s, build); err != nil {
		d.Fatal(err)
	}
	if strings.Count(d.log.String(), "not verified") != warnings || len(d.results.list()) != listed || strings.Contains(d.log.String(), "%!") {
		d.Errorf("want %d warnings and %d unverified results, got %v and the log\n%s", warnings, listed, d.results.list(), &d.log)
	}
}

func (d *deployedJob) wantRow(want string) {
	d.Helper()
	if got := applyRetractions(d.output.lines()); !slices.Equal(got, []string{want + " times 1"}) {
		d.Errorf("got %q, want %q", got, want)
	}
}

// A rowLedger takes rows without a function before it.
type rowLedger struct{ *ledger }

func (l rowLedger) Open(context.Context, sink.Shard) (sink.Writer[model.KV[string, int]], error) {
	return rowEntry{&entry{ledger: l.ledger}}, nil
}

type rowEntry struct{ *entry }

func (e rowEntry) Write(ctx context.Context, kv *model.KV[string, int], m *model.Meta) error {
	line := kv.String()
	if m.Pane.Retraction {
		line = "-" + line
	}
	return e.entry.Write(ctx, &line, m)
}

func scale(in rows, factor int) rows {
	return transforms.Map(in, func(kv model.KV[string, int]) model.KV[string, int] { return model.KVOf("all", kv.Value*factor) })
}

func revenue(factor int) func(rows) rows {
	return func(in rows) rows {
		return transforms.CombinePerKey(scale(transforms.Table(in), factor), transforms.Sum, model.Name("Revenue"))
	}
}

func TestAChangedFunctionOverATableIsRefused(t *testing.T) {
	d := newDeployedJob(t)
	d.want(story{version: "1"}, revenue(1), 0, 0)
	d.want(story{version: "2"}, revenue(1), 0, 0)
	wantError(t, d.deploy(story{version: "3"}, revenue(100)), "Revenue: the functions that feed it now give other rows")
	d.wantRow("all: 6")

	// The remedies: undo the edit, accept the results, or start again.
	d.want(story{version: "4"}, revenue(1), 0, 0)
	d.wantRow("all: 8")
	d.want(story{version: "3", allowPartial: []string{"Revenue"}}, revenue(100), 0, 0)
	d.want(story{version: "5"}, revenue(100), 0, 0)
	d.saved = nil
	d.output = ledger{}
	d.want(story{version: "3"}, revenue(100), 0, 0)
	d.wantRow("all: 1100")
}

func TestAWarningNeedsAPossibleEditAndAppearsOnce(t *testing.T) {
	windows := func(in rows) rows {
		return transforms.CombinePerKey(byMinute(in, model.WindowingStrategy{Lateness: time.Hour, Panes: model.Retracting}), transforms.Sum)
	}
	scaled := func(in rows) rows { return scale(windows(in), 2) }
	d := newDeployedJob(t)
	d.want(story{version: "1"}, windows, 0, 0)
	d.want(story{version: "2"}, windows, 0, 0)
	d.want(story{version: "3"}, scaled, 1, 1)
	d.want(story{version: "3"}, scaled, 0, 1)
	d.want(story{version: "3", allowPartial: []string{"Output"}}, scaled, 0, 0)
	d.want(story{version: "3"}, scaled, 0, 0)
	d.want(story{version: "4"}, windows, 1, 1)
}

func TestStoredRecordsDoNotChange(t *testing.T) {
	const table = `{"program":"p","readers":[{"name":"Sum","port":1,"schema":2,"sum":"3","keySum":"4"}],"unverified":["Sum"]}`
	earlier := strings.Replace(table, `"unverified"`, `"logBytes":5,"unverified"`, 1)
	var record tableRecord
	if err := json.Unmarshal([]byte(earlier), &record); err != nil {
		t.Fatal(err)
	}
	encoded, _ := json.Marshal(record)
	var job jobRecord
	job.keepNewest([]byte(storedJobRecord))
	got := []string{descriptionStateID, recordStateID, notePart, noteOpenWriter, string(encoded), string(job.encode())}
	if want := []string{"description", "record", "part", "writing", table, storedJobRecord}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

const storedJobRecord = "\xff\x00millrace job\x00\xff\x9e\x01" +
	`{"program":"p","savedAt":2,"exposed":{"Sum":true},"unverified":["Sum"],"inferred":[{"table":"orders","columns":[{"name":"id","type":"bigint","inKey":true}]}]}` +
	"\xe2\x4d\xcd\xd0"

func TestSchemasComeFromTheNewestRecordOfASavepoint(t *testing.T) {
	dir := t.TempDir()
	var log bytes.Buffer
	r := Runner{Savepoint: "file:" + dir, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	if all, err := r.StoredSchemas(t.Context()); all != nil || err != nil || !strings.Contains(log.String(), "columns of the job's tables are unknown") {
		t.Errorf("without access: got %v, %v and the log %q", all, err, &log)
	}

	older := string(jobRecord{Program: "old", SavedAt: 1}.encode())
	damaged := strings.NewReplacer(`"savedAt":2`, `"savedAt":3`, "orders", "others").Replace(storedJobRecord)
	for name, content := range map[string]string{"_metadata": older + damaged, "state": "before" + storedJobRecord + older + jobRecordMagic} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	all, err := r.StoredSchemas(t.Context())
	if got := fmt.Sprint(all); err != nil || got != "[{orders [{id bigint true}] [] <nil>}]" {
		t.Errorf("got %s, %v", got, err)
	}

	t.Setenv(argumentsEnvVar, "[]")
	t.Setenv(schemasEnvVar, (&job{inferred: all}).encodedSchemas())
	launch, err := Launched(t.Context(), []string{"--worker=true", "--id=1", "--control_endpoint=unused", "--logging_endpoint=unused"}, Security{})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := (Runner{Launch: launch}).StoredSchemas(t.Context()); !reflect.DeepEqual(got, all) {
		t.Errorf("a launched worker got %v, %v", got, err)
	}
}

func TestARestoreLogsTheEditsThatAreNotDetected(t *testing.T) {
	for savepoint, lines := range map[string]int{"": 0, "file:/savepoint": 1} {
		var log bytes.Buffer
		r := Runner{Savepoint: savepoint, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		r.logUndetectedEdits()
		if strings.Count(log.String(), "may not detect") != lines {
			t.Errorf("with the savepoint %q, the log has:\n%s", savepoint, &log)
		}
	}
}
