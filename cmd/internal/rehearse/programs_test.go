package rehearse

import (
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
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
	"github.com/millrace/millrace/runners"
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
	local.Program{Flags: fs, Build: func(p *model.Pipeline) error { return a.build(p) }, Then: func(runners.Report) error { return a.note("Then") }}.Main()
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
	amounts := transforms.Map(a.lines(p), func(line string) model.KV[string, float64] {
		name, text, _ := strings.Cut(line, ",")
		amount, _ := strconv.ParseFloat(text, 64)
		return model.KVOf(name, amount)
	})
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
	case "postgres":
		pgio.Changes[struct{ ID int64 }](p, pgio.Options{URL: "postgres:///db?host=" + a.dir, Table: "t", Slot: "s"})
	}
	if a.input == "files" {
		textio.Write(transforms.Map(amounts, model.KV[string, float64].String), filepath.Join(a.dir, "out", "lines"), textio.WriteOptions{Shards: 1}, model.Name("lines"))
	}
	return nil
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
