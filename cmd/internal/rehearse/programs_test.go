package rehearse

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// TestMain runs a program if the test executable is started through a link named "version-NAME".
func TestMain(m *testing.M) {
	version, ok := strings.CutPrefix(filepath.Base(os.Args[0]), "version-")
	if !ok {
		os.Exit(m.Run())
	}
	a, fs := app{version: version}, flag.NewFlagSet(version, flag.ContinueOnError)
	fs.StringVar(&a.dir, "dir", "", "")
	fs.StringVar(&a.input, "input", "", "")
	fs.StringVar(&a.broker, "broker", "", "")
	fs.Bool("rehearse", false, "the program's own flag")
	program := local.Program{Flags: fs, Build: func(p *model.Pipeline) error { return a.build(p) }, Then: func(runners.Report) error { return a.note("Then") }}
	switch version {
	case "own-arguments":
		dir := os.Args[slices.Index(os.Args, "-dir")+1]
		os.Clearenv()
		os.Exit(program.Run([]string{"-dir", dir, "-input", "sequence", "-state-dir", filepath.Join(dir, "state")}, os.Stdout, os.Stderr))
	case "direct", "local":
		a.dir, a.input = os.Args[slices.Index(os.Args, "-dir")+1], "sequence"
		fmt.Println(a.runWithoutProgram())
		os.Exit(1)
	}
	program.Main()
}

// runWithoutProgram passes the pipeline to the runner that the version names.
func (a app) runWithoutProgram() (err error) {
	var p model.Pipeline
	if err := a.build(&p); err != nil {
		return err
	}
	ctx, state := context.Background(), filepath.Join(a.dir, "state")
	if a.version == "direct" {
		_, err = direct.Runner{Checkpoints: direct.Checkpoints{Dir: state}}.Run(ctx, &p)
	} else {
		_, err = local.Run(ctx, &p, local.Options{StateDir: state})
	}
	return err
}

// An app sums lines such as "ann,1.5" by name, and rounds the sums.
type app struct {
	version, dir, input, broker string
	failCommit                  bool
}

// note records a side effect in the app's directory.
func (a app) note(call string) error {
	f, err := os.OpenFile(filepath.Join(a.dir, "calls"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	fmt.Fprintln(f, call)
	return f.Close()
}

func (a app) lines(p *model.Pipeline) model.PCollection[string] {
	name := model.Name("in")
	followed := textio.Source(filepath.Join(a.dir, "in", "*"), textio.Options{Follow: &files.Follow{Every: 5 * time.Millisecond}})
	switch a.input {
	case "kafka":
		records := kafkaio.Read(p, kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: []string{a.broker}}, Topics: []string{"t"}, Group: "g"}, name)
		return transforms.Map(records, func(r kafkaio.Record) string { return string(r.Value) })
	case "inbox":
		in := inbox.New(inbox.Options{Name: "in"}, inbox.Receiver{
			Listen: func(context.Context, *inbox.Inbox) (func(), error) { return func() {}, a.note("Listen") },
			Consume: func(ctx context.Context, in *inbox.Inbox) error {
				_ = a.note("Consume")
				_ = in.Append(ctx, message.Message{Data: []byte("ann,1.5")}, message.Message{Data: []byte("bob,2")})
				<-ctx.Done()
				return nil
			},
		})
		return transforms.Map(transforms.Read(p, in, name), func(m message.Message) string { return string(m.Data) })
	case "sequence":
		return transforms.Map(transforms.Read(p, source.Sequence{Unbounded: true}, name), func(n int64) string { return fmt.Sprintf("k%d,1", n%3) })
	}
	if a.version == "capture" || a.input == "table" && a.version != "" {
		return transforms.Read(p, captureSource{ackingSource{followed, a}}, name)
	}
	if a.version == "queue" {
		return transforms.Read(p, ackingSource{followed, a}, name)
	}
	return transforms.Read(p, passiveSource{ackingSource{followed, a}}, name)
}

func (a app) build(p *model.Pipeline) error {
	if a.version == "growing" { // input arrives between the runs
		if err := os.WriteFile(filepath.Join(a.dir, "in", "9"), []byte("ann,100\n"), 0o600); err != nil {
			return err
		}
	}
	if a.input == "times" {
		a.buildCounts(p)
		return nil
	}
	amounts := transforms.Map(a.lines(p), func(line string) model.KV[string, float64] {
		name, text, _ := strings.Cut(line, ",")
		amount, _ := strconv.ParseFloat(text, 64)
		return model.KVOf(name, amount)
	})
	if a.input == "table" {
		least := map[bool]float64{false: 2, true: 5}[a.version == "stricter"]
		large := transforms.Filter(transforms.Table(amounts, model.Name("table")), func(kv model.KV[string, float64]) bool { return kv.Value >= least })
		transforms.Write(transforms.Map(large, func(kv model.KV[string, float64]) model.KV[string, int] {
			return model.KVOf(kv.Key, int(kv.Value))
		}, transforms.KeepsKeys()), upsertSink{callRecordingSink{a}}, model.Name("large"))
		return nil
	}
	every := int64(1)
	if a.version == "seldom" {
		every = 1000
	}
	amounts = transforms.Window(amounts, model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: every}}, Panes: model.Accumulating})
	sums := transforms.Map(transforms.CombinePerKey(amounts, transforms.Sum[float64], model.Name("sum")), func(kv model.KV[string, float64]) model.KV[string, int] {
		switch a.version {
		case "round":
			return model.KVOf(kv.Key, int(math.Round(kv.Value)))
		case "random":
			return model.KVOf(kv.Key, os.Getpid())
		}
		return model.KVOf(kv.Key, int(kv.Value))
	}, transforms.KeepsKeys())
	if a.version == "renamed" {
		transforms.Write(sums, callRecordingSink{a}, model.Name("sums"), model.FormerName("totals"))
	} else {
		transforms.Write(sums, callRecordingSink{a}, model.Name("totals"))
	}
	transforms.ForEach(sums, func(model.KV[string, int]) { _ = a.note("ForEach") }, model.Name("each"))
	switch a.version {
	case "async":
		transforms.Async(amounts, transforms.Calls{AtOnce: 1}, func(context.Context, model.KV[string, float64]) (int, error) { return 0, a.note("Async") })
	case "event-1m", "event-24h", "processing-1m", "processing-24h":
		clock, text, _ := strings.Cut(a.version, "-")
		delay, _ := time.ParseDuration(text)
		transforms.ParDoKeyed[string, float64, int](amounts, reminder{state.NewEventTimer("event"), state.NewProcessingTimer("processing"), clock, delay}, model.Name("remind"))
	case "postgres":
		pgio.Changes[struct{ ID int64 }](p, pgio.Options{URL: "postgres:///db?host=" + a.dir, Table: "t", Slot: "s"})
	}
	if a.input == "files" {
		textio.Write(transforms.Map(amounts, model.KV[string, float64].String), filepath.Join(a.dir, "out", "lines"), textio.WriteOptions{Shards: 1}, model.Name("lines"))
	}
	return nil
}

// buildCounts counts lines in windows of a minute. Each line is its timestamp, in seconds.
func (a app) buildCounts(p *model.Pipeline) {
	lines := textio.Source(filepath.Join(a.dir, "in", "*"), textio.Options{Follow: &files.Follow{Every: 5 * time.Millisecond}})
	stamped := source.WithEventTime(lines, func(line string) model.Timestamp {
		seconds, _ := strconv.ParseInt(line, 10, 64)
		return model.TimestampOf(time.Unix(seconds, 0))
	}, source.Watermarks{})
	ones := transforms.Map(transforms.Read(p, stamped, model.Name("in")), func(string) model.KV[string, float64] { return model.KVOf("all", 1.0) })
	strategy := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Panes: model.Accumulating}
	if a.version == "lenient" {
		strategy.Lateness = time.Hour
	}
	transforms.ForEach(transforms.CombinePerKey(transforms.Window(ones, strategy), transforms.Sum[float64], model.Name("count")), func(model.KV[string, float64]) {}, model.Name("counts"))
}

// A reminder sets a timer on one of the clocks for each element, and emits nothing.
type reminder struct {
	event      state.EventTimer
	processing state.ProcessingTimer
	clock      string
	delay      time.Duration
}

func (r reminder) Cells() []state.Cell { return []state.Cell{r.event, r.processing} }

func (r reminder) Process(_ context.Context, e *transforms.Keyed[string, float64], _ transforms.Output[int]) error {
	if r.clock == "event" {
		r.event.Set(e, model.TimestampOf(time.Unix(0, 0)).Add(r.delay))
	} else {
		r.processing.SetAfter(e, r.delay)
	}
	return nil
}

func (reminder) OnTimer(context.Context, *transforms.Firing[string], transforms.Output[int]) error {
	return nil
}

func (reminder) OnWindowExpiration(context.Context, *transforms.Firing[string], transforms.Output[int]) error {
	return nil
}

// A captureSource declares that reading it has side effects, and records any attempt.
type captureSource struct{ ackingSource }

func (captureSource) ReadSideEffects() string { return "reading consumes the changes" }

func (s captureSource) Open(context.Context, source.Split) (source.Reader[string], error) {
	return nil, errors.Join(errors.New("the source was opened"), s.app.note("Open"))
}

type ackingSource struct {
	source.Source[string]
	app app
}

func (s ackingSource) Unwrap() any      { return s.Source }
func (ackingSource) Acknowledges() bool { return true }
func (s ackingSource) Acknowledge(context.Context, []source.Split) error {
	return s.app.note("Acknowledge")
}

type passiveSource struct{ ackingSource }

func (passiveSource) ReadSideEffects() string { return "" }

type upsertSink struct{ callRecordingSink }

func (upsertSink) Changelog() (sink.Changelog, string) { return sink.Upserts, "" }
func (upsertSink) AppendKey(dst []byte, v *model.KV[string, int]) []byte {
	return append(dst, v.Key...)
}

// A callRecordingSink records every call. It implements both the sink and its writer.
type callRecordingSink struct{ app app }

func (s callRecordingSink) Open(context.Context, sink.Shard) (sink.Writer[model.KV[string, int]], error) {
	return s, s.app.note("Open")
}

func (s callRecordingSink) Commit(context.Context, []sink.Committable) error {
	if s.app.failCommit {
		return os.ErrDeadlineExceeded
	}
	return s.app.note("Commit")
}

func (s callRecordingSink) Abort(context.Context, []sink.Committable) error {
	return s.app.note("Abort")
}
func (s callRecordingSink) Sweep(context.Context, string) (int, error) { return 0, s.app.note("Sweep") }
func (s callRecordingSink) Prepare(context.Context) ([]byte, error)    { return []byte("output"), nil }
func (s callRecordingSink) Close() error                               { return nil }

func (s callRecordingSink) Write(context.Context, *model.KV[string, int], *model.Meta) error {
	return nil
}
