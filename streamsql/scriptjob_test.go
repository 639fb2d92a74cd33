package streamsql_test

import (
	"context"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// scriptTables declares the streams a and b, the table t, and the sinks out and other.
const scriptTables = `
CREATE TABLE a (id bigint, shop text, cents bigint, at timestamptz, bucket AS cents / 10, WATERMARK FOR at AS at) WITH (connector = 'log');
CREATE TABLE b (id bigint, shop text, cents bigint, at timestamptz, WATERMARK FOR at AS at) WITH (connector = 'log');
CREATE TABLE t (id bigint PRIMARY KEY, shop text, cents bigint, at timestamptz, WATERMARK FOR at AS at) WITH (connector = 'log');
CREATE TABLE out (line text) WITH (connector = 'log');
CREATE TABLE other (line text) WITH (connector = 'log');
`

// A scriptJob runs successive versions of a script on one state directory. Its connector reads logs that grow between
// the runs, and collects the net rows of all sinks.
type scriptJob struct {
	*testing.T
	tables      string
	checkpoints direct.Checkpoints
	logs        map[string][]Order
	// bounded makes the logs end, for a run from scratch.
	bounded bool
	// program, if set, replaces the script.
	program func(*model.Pipeline)
	// ignored, if set, selects the rows that the result omits.
	ignored func(Line) bool

	mu      sync.Mutex
	rows    map[Line]int
	log     strings.Builder
	unread  map[string]bool
	awaited string
	stop    func()
}

func newScriptJob(t *testing.T) *scriptJob {
	return &scriptJob{T: t, tables: scriptTables, checkpoints: direct.Checkpoints{Dir: t.TempDir()}, logs: map[string][]Order{}, rows: map[Line]int{}}
}

func (j *scriptJob) add(table string, orders ...Order) {
	j.logs[table] = append(j.logs[table], orders...)
}

// Write collects the log.
func (j *scriptJob) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.log.Write(p)
}

func (j *scriptJob) result() string {
	var lines []string
	for _, line := range slices.Sorted(maps.Keys(j.rows)) {
		if j.ignored != nil && j.ignored(line) {
			continue
		}
		if n := j.rows[line]; n < 0 {
			lines = append(lines, "missing "+line)
		} else {
			lines = append(lines, slices.Repeat([]string{line}, n)...)
		}
	}
	return strings.Join(lines, "; ")
}

func (j *scriptJob) connector(s *script.Session) {
	order := func(p unsafe.Pointer) *Order { return (*Order)(p) }
	columns := []expr.Eval{
		func(p unsafe.Pointer) value.Value { return value.Value{N: int64(order(p).ID)} },
		func(p unsafe.Pointer) value.Value { return value.Value{S: order(p).Shop} },
		func(p unsafe.Pointer) value.Value { return value.Value{N: int64(order(p).Cents)} },
		func(p unsafe.Pointer) value.Value { return value.Value{N: int64(order(p).At)} },
	}
	s.Connectors["log"] = &script.Connector{
		Name: "log",
		Read: func(p *model.Pipeline, t *script.Table, name string, _ []bool) (plan.Input, error) {
			j.unread[t.Name] = true
			input := plan.InputOf(transforms.Read(p, &tableLog{job: j, table: t.Name}, t.SourceName(name)), columns)
			if t.Key != nil { // like change data capture: a negative amount deletes the row
				input.Deleted = func(p unsafe.Pointer) value.Value { return value.OfBool(order(p).Cents < 0) }
			}
			return input, nil
		},
		Write: func(t *script.Table, out script.Output) error {
			prefix := strings.TrimPrefix(t.Name+": ", "out: ")
			lines := transforms.Map(out.Rows, func(row plan.Pair) Line { return prefix + row.Value.Get(0).S }, model.Name(out.Name+"/lines"))
			j.write(lines, out.Name)
			return nil
		},
	}
}

func (j *scriptJob) write(lines model.PCollection[Line], name string) {
	transforms.ForEach(transforms.Changes(lines, model.Name(name+"/changes")), func(c transforms.Change[Line]) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.rows[c.Old]--
		j.rows[c.New]++
		delete(j.rows, "")
	}, model.Name(name))
}

// read and collect are the source and the sink of a program.
func (j *scriptJob) read(p *model.Pipeline, table string) model.PCollection[Order] {
	j.unread[table] = true
	return transforms.Read(p, &tableLog{job: j, table: table}, model.Name(table))
}

func (j *scriptJob) collect(lines model.PCollection[Line]) { j.write(lines, "sink") }

// A tableLog is the source of one table, and its reader.
type tableLog struct {
	job         *scriptJob
	table       string
	next, polls int
}

func (l *tableLog) Bounded() bool { return l.job.bounded }

func (*tableLog) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "log", Position: []byte("0")}}, nil
}

func (l *tableLog) Open(_ context.Context, s source.Split) (source.Reader[Order], error) {
	next, err := strconv.Atoi(string(s.Position))
	return &tableLog{job: l.job, table: l.table, next: next}, err
}

// maxPolls ends a run that never reaches its awaited result.
const maxPolls = 3000

func (l *tableLog) Read(_ context.Context, _ int, emit func(*Order, model.Timestamp)) (source.Status, error) {
	j, orders := l.job, l.job.logs[l.table]
	if l.next < len(orders) {
		emit(&orders[l.next], orders[l.next].At)
		l.next++
		return source.Status{}, nil
	}
	if j.bounded {
		return source.Status{Done: true}, nil
	}

	// The rows of VALUES may arrive after the logs have been read, so the stop also waits for the result.
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.unread, l.table)
	l.polls++
	if len(j.unread) == 0 && (j.awaited == anyResult || j.result() == j.awaited || l.polls > maxPolls) {
		j.stop()
	}
	return source.Status{ResumeAfter: time.Millisecond}, nil
}

func (l *tableLog) Position() source.Split {
	return source.Split{ID: "log", Position: []byte(strconv.Itoa(l.next))}
}

func (l *tableLog) Watermark() model.Timestamp {
	if l.next == 0 {
		return model.MinTimestamp
	}
	return l.job.logs[l.table][l.next-1].At
}

func (*tableLog) Progress() source.Progress { return source.Progress{} }
func (*tableLog) Close() error              { return nil }

const anyResult = "any result"

func (j *scriptJob) pipeline(sql string) *model.Pipeline {
	var p model.Pipeline
	j.unread = map[string]bool{}
	if j.program != nil {
		j.program(&p)
		return &p
	}
	j.addScript(&p, sql)
	return &p
}

func (j *scriptJob) addScript(p *model.Pipeline, sql string) {
	streamsql.Script(p, j.tables+sql, j.connector, streamsql.AllowUnboundedState())
}

// run runs a script until it has read its logs and has the awaited result.
func (j *scriptJob) run(awaited, sql string) error {
	stop := make(chan struct{})
	j.log.Reset()
	j.awaited = awaited
	j.stop = sync.OnceFunc(func() { close(stop) })
	runner := direct.Runner{Stop: stop, Checkpoints: j.checkpoints, Logger: slog.New(slog.NewTextHandler(j, nil))}
	if _, err := runner.Run(context.Background(), j.pipeline(sql)); err != runners.ErrStopped {
		return err
	}
	return nil
}

func (j *scriptJob) want(want, sql string) {
	j.Helper()
	if err := j.run(want, sql); err != nil || j.result() != want {
		j.Fatalf("%s\ngot %q and error %v, want %q\n%s", sql, j.result(), err, want, &j.log)
	}
}

func (j *scriptJob) diff(sql string) *runners.PlanDiff {
	j.Helper()
	diff, err := direct.Runner{Checkpoints: j.checkpoints, Logger: slog.New(slog.DiscardHandler)}.Diff(context.Background(), j.pipeline(sql))
	if err != nil {
		j.Fatal(err)
	}
	return diff
}

// goTerms matches the options of package model, and the names of transforms and their state.
var goTerms = regexp.MustCompile(`model\.|millrace\.Options|/insert|/view|/rows|/cells|/windows| [0-9a-f]{10}\b`)

// wantText checks that a message has the given parts, and only terms of the script.
func (j *scriptJob) wantText(text string, parts ...string) {
	j.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			j.Errorf("want %q in:\n%s", part, text)
		}
	}
	if term := goTerms.FindString(text); term != "" {
		j.Errorf("the script has no %q:\n%s", term, text)
	}
}

// refuses checks that the script does not start, with an error that has the given parts.
func (j *scriptJob) refuses(sql string, parts ...string) {
	j.Helper()
	j.wantText(j.diff(sql).String())
	err := j.run(anyResult, sql)
	if err == nil {
		j.Fatalf("%s\nstarted, with the result %q", sql, j.result())
	}
	j.wantText(err.Error(), parts...)
}
