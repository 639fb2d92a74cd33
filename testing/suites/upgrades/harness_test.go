package upgrades

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

type (
	row  = model.KV[int64, int64]
	rows = model.PCollection[row]
)

// deleted is the value of an event that deletes its key from an UpsertTable.
const deleted = -1

var tableWindows = model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting, Timestamps: model.Latest}

// A world is the input, the state directory and the destinations of successive versions of a pipeline.
type world struct {
	// expectsDrops gives all transforms the option ExpectDrops.
	expectsDrops bool
	// deletesByKey gives the sinks with keys abridged ledgers.
	deletesByKey bool

	t      testing.TB
	runner direct.Runner
	events map[string][]row // by source; event i has the timestamp i seconds
	// ended makes the sources end after their events, instead of waiting for more.
	ended bool
	// awaitEnd, if set, is the prefix of a stateful transform whose input must end before the job is stopped.
	awaitEnd string
	// deployment stands for the executable. Versions with the same deployment differ only in their configuration.
	deployment int
	// today is the clock of functions. It changes to nextDay when a job reads input, and so after the job's upgrade.
	today   atomic.Int64
	nextDay int64
	// counter is for functions that give another result on each call.
	counter atomic.Int64
	// killAfter, if positive, counts down the calls of step, and then kills the job.
	killAfter atomic.Int64
	kill      context.CancelCauseFunc

	log     lockedBuilder
	dbs     map[string]*database
	lastJob runners.Job
}

type lockedBuilder struct {
	sync.Mutex
	strings.Builder
}

func (b *lockedBuilder) Write(p []byte) (int, error) {
	b.Lock()
	defer b.Unlock()
	return b.Builder.Write(p)
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, events: map[string][]row{}, dbs: map[string]*database{}}
	w.killAfter.Store(-1)
	w.runner = direct.Runner{Parallelism: 2, Logger: slog.New(slog.NewTextHandler(&w.log, nil)), Checkpoints: direct.Checkpoints{Dir: t.TempDir()}}
	return w
}

// add appends events, given as pairs of keys and values, to a source.
func (w *world) add(name string, pairs ...int64) {
	for i := 0; i < len(pairs); i += 2 {
		w.events[name] = append(w.events[name], model.KVOf(pairs[i], pairs[i+1]))
	}
}

// setDay sets the clock between two runs.
func (w *world) setDay(day int64) {
	w.today.Store(day)
	w.nextDay = day
}

// redeploy makes the following runs look like those of another executable.
func (w *world) redeploy() { w.deployment++ }

func (w *world) context() context.Context {
	return program.WithArguments(w.t.Context(), []string{strconv.Itoa(w.deployment)})
}

var errKilled = errors.New("killed")

// step marks a point at which the job may be killed.
func (w *world) step() {
	if w.killAfter.Add(-1) == 0 {
		w.kill(errKilled)
	}
}

// run runs a version until it has read all events, and then stops it gracefully.
func (w *world) run(build func(*model.Pipeline)) (runners.Report, error) {
	var p model.Pipeline
	ctx, kill := context.WithCancelCause(w.context())
	defer kill(nil)
	w.kill = kill
	w.log.Reset()
	for _, db := range w.dbs {
		db.written = nil
	}
	read := make(chan struct{}, 16)
	build(&p)
	sources := 0
	for _, n := range p.Nodes() {
		n.ExpectsDrops = n.ExpectsDrops || w.expectsDrops
		if spec, ok := n.Spec.(interface{ Reads() any }); ok {
			if f, ok := spec.Reads().(*feed); ok {
				f.read, sources = read, sources+1
			}
		}
	}
	w.lastJob = w.runner.Start(ctx, &p)
	for ; sources > 0 && !w.ended; sources-- {
		select {
		case <-read:
		case <-w.lastJob.Done():
		}
	}
	for w.awaitEnd != "" && !w.ended && !w.hasEnded(w.awaitEnd) {
		runtime.Gosched()
	}
	for !w.ended && w.isReadingConstants(&p) { // otherwise elements may still wait for one as a side input
		runtime.Gosched()
	}
	if !w.ended {
		w.lastJob.Stop()
	}
	report, err := w.lastJob.Wait()
	if err == runners.ErrStopped {
		err = nil
	}
	return report, err
}

// hasEnded reports whether the job, or the input of the stateful transform with the given prefix, has ended.
func (w *world) hasEnded(prefix string) bool {
	report := w.lastJob.Report()
	return report.State == runners.Failed || slices.ContainsFunc(report.Groupings, func(g runners.GroupingReport) bool {
		return strings.HasPrefix(g.Name, prefix) && g.Watermark >= model.EndOfGlobalWindow
	})
}

// isReadingConstants reports whether the job is running, and has yet to finish a Create.
func (w *world) isReadingConstants(p *model.Pipeline) bool {
	select {
	case <-w.lastJob.Done():
		return false
	default:
	}
	return slices.ContainsFunc(w.lastJob.Report().Sources, func(s runners.SourceReport) bool {
		isCreate := slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool { return n.Name == s.Name && n.Kind == "Create" })
		return isCreate && s.Watermark < model.MaxTimestamp
	})
}

func (w *world) mustRun(build func(*model.Pipeline)) runners.Report {
	w.t.Helper()
	report, err := w.run(build)
	if err != nil {
		w.t.Fatalf("%v\n%s", err, w.log.String())
	}
	return report
}

func (w *world) diff(build func(*model.Pipeline)) *runners.PlanDiff {
	w.t.Helper()
	var p model.Pipeline
	build(&p)
	diff, err := w.runner.Diff(w.context(), &p)
	if err != nil {
		w.t.Fatal(err)
	}
	return diff
}

// stream reads the events of a source.
func (w *world) stream(p *model.Pipeline, name string) rows {
	return transforms.Read(p, source.Source[row](&feed{events: w.events[name], ends: w.ended, world: w}), model.Name(name))
}

// table reads the events of a source into an UpsertTable named "NAME table".
func (w *world) table(p *model.Pipeline, name string) rows {
	return upsertTable(w.stream(p, name), name+" table")
}

func upsertTable(events rows, name string) rows {
	return transforms.UpsertTable(transforms.Map(events, func(r row) model.KV[int64, *int64] {
		if r.Value == deleted {
			return model.KV[int64, *int64]{Key: r.Key}
		}
		return model.KVOf(r.Key, &r.Value)
	}), time.Hour, model.Name(name))
}

// A feed is an unbounded source with one split. Its watermark is ten seconds behind its last event.
type feed struct {
	events []row
	ends   bool
	read   chan<- struct{} // receives a value when all events are read
	world  *world          // has the clock; may be nil
	// reported spans the attempts of a job.
	reported bool
	// isSlow keeps the source loading after its events.
	isSlow bool
}

func (*feed) Bounded() bool { return false }

func (*feed) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "all", Position: []byte("0")}}, nil
}

func (f *feed) Open(_ context.Context, s source.Split) (source.Reader[row], error) {
	next, err := strconv.Atoi(string(s.Position))
	return &feedReader{feed: f, next: next}, err
}

type feedReader struct {
	*feed
	next int
}

func seconds(n int) model.Timestamp { return model.Timestamp(n) * 1e6 }

func (r *feedReader) Read(_ context.Context, limit int, emit func(*row, model.Timestamp)) (source.Status, error) {
	if r.next == len(r.events) {
		if !r.reported {
			r.reported = true
			r.read <- struct{}{}
		}
		if r.isSlow {
			return source.Status{}, nil
		}
		return source.Status{Done: r.ends, ResumeAfter: time.Second}, nil
	}
	if r.world != nil {
		r.world.today.Store(r.world.nextDay)
	}
	for ; limit > 0 && r.next < len(r.events); limit-- {
		emit(&r.events[r.next], seconds(r.next))
		r.next++
	}
	return source.Status{}, nil
}

func (r *feedReader) Position() source.Split {
	return source.Split{ID: "all", Position: []byte(strconv.Itoa(r.next))}
}
func (r *feedReader) Watermark() model.Timestamp { return seconds(r.next - 11) }
func (*feedReader) Progress() source.Progress    { return source.Progress{} }
func (*feedReader) Close() error                 { return nil }

// A database is a transactional destination of rows. It applies each transaction once.
type database struct {
	world *world
	name  string
	// multiset is set if the database counts rows, instead of storing one row per key.
	multiset bool

	mu        sync.Mutex
	counts    map[row]int
	committed map[int64]bool
	written   []write // since the start of the last job
}

type write struct {
	Row    row
	Delete bool
}

func (w *world) db(name string) *database {
	if w.dbs[name] == nil {
		w.dbs[name] = &database{world: w, name: name, counts: map[row]int{}, committed: map[int64]bool{}}
	}
	return w.dbs[name]
}

// rows returns the sorted rows. A row that was deleted more often than it was written has the key -1.
func (d *database) rows() (all []row) {
	for r, n := range d.counts {
		if n < 0 {
			r, n = model.KVOf[int64](-1, r.Value), -n
		}
		all = append(all, slices.Repeat([]row{r}, n)...)
	}
	slices.SortFunc(all, func(a, b row) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Value, b.Value)) })
	return all
}

// want checks the rows, given as pairs of keys and values.
func (d *database) want(pairs ...int64) {
	d.world.t.Helper()
	var want []row
	for i := 0; i < len(pairs); i += 2 {
		want = append(want, model.KVOf(pairs[i], pairs[i+1]))
	}
	if got := d.rows(); !slices.Equal(got, want) {
		d.world.t.Fatalf("%s has %v, want %v\n%s", d.name, got, want, d.world.log.String())
	}
}

type transaction struct {
	Token  int64
	Writes []write
}

var lastToken atomic.Int64

func (d *database) Describe() string                                { return d.name }
func (d *database) SinkName() string                                { return d.name }
func (d *database) Abort(context.Context, []sink.Committable) error { return nil }

func (d *database) Commit(ctx context.Context, prepared []sink.Committable) error {
	if d.world.step(); context.Cause(ctx) != nil || d.world.killAfter.Load() == 0 {
		return errKilled
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range prepared {
		var tx transaction
		if err := json.Unmarshal(c.Data, &tx); err != nil {
			return err
		}
		if d.committed[tx.Token] {
			continue
		}
		d.committed[tx.Token], d.written = true, append(d.written, tx.Writes...)
		for _, w := range tx.Writes {
			if !d.multiset {
				maps.DeleteFunc(d.counts, func(r row, _ int) bool { return r.Key == w.Row.Key })
			}
			if !w.Delete {
				d.counts[w.Row]++
			} else if d.multiset {
				d.counts[w.Row]--
			}
		}
	}
	d.world.step()
	return nil
}

// A writer buffers the writes of a transaction.
type writer[T any] struct {
	db      *database
	convert func(*T, *model.Meta) write
	writes  []write
}

func (w *writer[T]) Write(_ context.Context, v *T, m *model.Meta) error {
	w.db.world.step()
	w.writes = append(w.writes, w.convert(v, m))
	return nil
}

func (w *writer[T]) Prepare(context.Context) ([]byte, error) {
	if len(w.writes) == 0 {
		return nil, nil
	}
	tx := transaction{lastToken.Add(1), w.writes}
	w.writes = nil
	return json.Marshal(tx)
}

func (*writer[T]) Close() error { return nil }

// A rowSink takes upserts, like a compacted topic, or retractions.
type rowSink struct {
	*database
	mode sink.Changelog
}

func (s rowSink) Changelog() (sink.Changelog, string) { return s.mode, "" }
func (rowSink) AppendKey(dst []byte, r *row) []byte   { return strconv.AppendInt(dst, r.Key, 10) }

func (s rowSink) Open(context.Context, sink.Shard) (sink.Writer[row], error) {
	return &writer[row]{db: s.database, convert: func(r *row, m *model.Meta) write { return write{*r, m.Pane.Retraction} }}, nil
}

// A changeSink applies a changelog by key, like a sink of sqlio.
type changeSink struct{ *database }

func (changeSink) Mirrors()    {}
func (changeSink) Shards() int { return 1 }

func (s changeSink) Open(context.Context, sink.Shard) (sink.Writer[transforms.Change[row]], error) {
	return &writer[transforms.Change[row]]{db: s.database, convert: func(c *transforms.Change[row], _ *model.Meta) write {
		if c.Kind == transforms.Delete {
			return write{c.Old, true}
		}
		return write{c.New, false}
	}}, nil
}

// mirror writes the changelog of a table to a database.
func (w *world) mirror(table rows, name string, opts ...model.Option) {
	transforms.Write(transforms.Changes(table), sink.Sink[transforms.Change[row]](changeSink{w.db(name)}), opts...)
}

// upsert writes a table to a database as upserts.
func (w *world) upsert(table rows, name string, opts ...model.Option) {
	transforms.Write(table, sink.Sink[row](rowSink{w.db(name), sink.Upserts}), opts...)
}

// count writes rows and retractions to a database that counts them.
func (w *world) count(table rows, name string, opts ...model.Option) {
	w.db(name).multiset = true
	transforms.Write(table, sink.Sink[row](rowSink{w.db(name), sink.Retractions}), opts...)
}

func mapRows(c rows, fn func(row) row, opts ...model.Option) rows {
	return transforms.Map(c, fn, opts...)
}

func sum(c rows, name string, opts ...model.Option) rows {
	return transforms.CombinePerKey(c, transforms.Sum[int64], append(opts, model.Name(name))...)
}

// total sums all rows under the key 0.
func total(c rows, name string, opts ...model.Option) rows {
	return sum(mapRows(c, func(r row) row { return model.KVOf[int64](0, r.Value) }), name, opts...)
}
