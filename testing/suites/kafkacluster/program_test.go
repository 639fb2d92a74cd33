//go:build unix

package kafkacluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// This file contains the program that runs both on the Kafka runner's workers and on the direct runner.

// An event is an input record. Event times are unique.
type event struct {
	ID     int64 // negative in the last record of a partition, which only moves the watermark
	At     model.Timestamp
	User   string
	Amount int64
}

const eventFormat = "%d %d %s %d"

func (e event) encode() []byte {
	return fmt.Appendf(nil, eventFormat, e.ID, int64(e.At), e.User, e.Amount)
}

func decode(r kafkaio.Record) (e event) {
	if _, err := fmt.Sscanf(string(r.Value), eventFormat, &e.ID, &e.At, &e.User, &e.Amount); err != nil {
		panic(fmt.Sprintf("the record %q: %v", r.Value, err))
	}
	return e
}

// Messages that a process prints for the test to detect.
const (
	committedMessage = "TEST: the member has committed a step"
	droppedMessage   = "TEST: elements were dropped"
)

// A place is the output topic and output directory of a job.
type place struct{ topic, folder string }

func (p place) files() string  { return filepath.Join(p.folder, "files") }
func (p place) outbox() string { return filepath.Join(p.folder, "outbox") }

func program(args []string) int {
	var to place
	flags := flag.NewFlagSet("member", flag.ContinueOnError)
	input := flags.String("input", "", "the topic of the events")
	toEnd := flags.Bool("to-end", false, "end with the input")
	largeValues := flags.Int64("large-values", 0, "the number of keys with a large value")
	flags.StringVar(&to.topic, "output", "", "the topic of the results")
	flags.StringVar(&to.folder, "folder", "", "the folder of the other results")
	working := false
	progress := func(r runners.Report) {
		if !working && r.Member != nil && r.Member.Steps > 0 {
			working = true
			fmt.Println(committedMessage)
		}
		if n := r.Dropped(); n > 0 {
			fmt.Println(droppedMessage, n)
		}
	}
	return millrace.Program{
		Flags: flags, Options: millrace.Options{Progress: progress, ProgressEvery: 100 * time.Millisecond},
		Build: func(p *model.Pipeline) error {
			records := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: brokers()}, Topics: []string{*input}, ToEnd: *toEnd})
			timed := source.WithEventTime(records, func(r kafkaio.Record) model.Timestamp { return decode(r).At }, source.BoundedOutOfOrderness(disorder))
			build(transforms.Filter(transforms.Map(transforms.Read(p, timed), decode), func(e event) bool { return e.ID >= 0 }), *largeValues, to)
			return nil
		},
	}.Run(args, os.Stdout, os.Stderr)
}

func brokers() []string { return strings.Split(os.Getenv("MILLRACE_KAFKA"), ",") }

type amount = model.KV[string, int64]

func amounts(events model.PCollection[event]) model.PCollection[amount] {
	return transforms.Map(events, func(e event) amount { return model.KVOf(e.User, e.Amount) })
}

func in[T any](c model.PCollection[T], w model.WindowFn) model.PCollection[T] {
	return transforms.Window(c, model.WindowingStrategy{Windows: w})
}

// lines formats each element as a line prefixed with kind and the element's window, and moves it to the global window.
func lines[T any](kind string, c model.PCollection[T]) model.PCollection[string] {
	return in(transforms.MapElement(c, func(e model.Element[T]) string { return fmt.Sprint(kind, " ", e.Window, " ", e.Value) }), windowing.Global{})
}

// build adds transforms and sinks whose results do not depend on the arrival order of events.
func build(events model.PCollection[event], largeValues int64, to place) {
	second := windowing.Fixed{Size: time.Second}
	sums := transforms.CombinePerKey(in(amounts(events), second), transforms.Sum, model.Name("sums"))
	teams := transforms.Map(sums, func(a amount) amount { return model.KVOf(a.Key[len(a.Key)-1:], a.Value) })
	teams = transforms.CombinePerKey(in(teams, windowing.Fixed{Size: 3 * time.Second}), transforms.Sum, model.Name("teams"))
	sessions := transforms.CombinePerKey(in(amounts(events), windowing.Sessions{Gap: 300 * time.Millisecond}), transforms.Sum, model.Name("sessions"))
	balances := transforms.ParDoKeyed(amounts(events), newLedger(), model.Name("balances"))

	every := func(n, rest int64) model.PCollection[event] {
		return transforms.Filter(events, func(e event) bool { return e.ID%n == rest })
	}
	ids := func(c model.PCollection[event]) model.PCollection[amount] {
		return transforms.Map(c, func(e event) amount { return model.KVOf(e.User, e.ID) })
	}
	pairs := transforms.JoinWithin(ids(every(4, 0)), ids(every(4, 1)), transforms.Within{Before: 300 * time.Millisecond, After: 500 * time.Millisecond},
		func(user string, a, b int64) string { return fmt.Sprint(user, " ", a, " ", b) }, model.Name("pairs"))
	shares := transforms.MapWith(in(every(10, 2), second), transforms.AsMap(sums), func(e event, sums transforms.MapView[string, int64]) string {
		sum, _ := sums.Get(e.User)
		return fmt.Sprint(e.ID, " has ", e.Amount, " of ", sum)
	}, model.Name("shares"))

	// Each sink receives all of these lines. The "event" lines give it one line per input record.
	all := transforms.Flatten(lines("event", ids(events)), lines("team", teams), lines("session", sessions), lines("balance", balances), lines("pair", pairs), lines("share", shares))
	if largeValues > 0 {
		all = transforms.Flatten(all, lines("version", rewriteLargeValues(events, largeValues)))
	}
	records := transforms.Map(all, func(line string) kafkaio.Record { return kafkaio.Record{Key: []byte(line), Value: []byte(line)} })
	kafkaio.Write(records, kafkaio.WriteOptions{Cluster: kafkaio.Cluster{Brokers: brokers()}, Topic: to.topic}, model.Name("topic"))
	textio.Write(all, filepath.Join(to.files(), "lines"), textio.WriteOptions{}, model.Name("files"))
	transforms.Write(all, outbox.Sink("outbox", to.deliver), model.Name("outbox"))

	// Each row holds the amount of the latest event with its key. Updates send retractions through the second shuffle.
	rows := transforms.Table(transforms.Map(every(5, 3), func(e event) model.KV[int64, int64] { return model.KVOf(e.ID%9973, e.Amount) }), model.Name("rows"))
	counts := transforms.Count(transforms.Values(rows), model.Name("counts"))
	textio.Write(transforms.Map(counts, func(c model.KV[int64, int64]) string { return fmt.Sprint("count ", c) }),
		filepath.Join(to.files(), "table"), textio.WriteOptions{ChangeColumn: true}, model.Name("table"))
}

// deliver appends a line to the outbox file. A kill may truncate a write, so each write starts on a new line and ends
// with a terminator.
func (p place) deliver(_ context.Context, key, line string) error {
	f, err := os.OpenFile(p.outbox(), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "\n%s\t%s;", key, line)
	return errors.Join(err, f.Close())
}

// A ledger emits a user's running balance after each two-second period that contains events. A lost or duplicated event
// therefore affects all later lines.
type ledger struct {
	balance state.Value[int64]
	open    state.Map[string, int64]
	over    state.EventTimerFamily
}

func newLedger() ledger {
	return ledger{state.NewValue[int64]("balance"), state.NewMap[string, int64]("open"), state.NewEventTimerFamily("over")}
}

func (l ledger) Cells() []state.Cell { return []state.Cell{l.balance, l.open, l.over} }

func (l ledger) Process(_ context.Context, e *transforms.Keyed[string, int64], _ transforms.Output[string]) error {
	const period = 2_000_000
	end := e.Timestamp - e.Timestamp%period + period
	tag := fmt.Sprint(int64(end))
	l.open.Put(e, tag, l.open.Get(e, tag)+e.Value)
	l.over.Set(e, tag, end)
	return nil
}

func (l ledger) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	l.balance.Set(f, l.balance.Get(f)+l.open.Get(f, f.Tag))
	l.open.Remove(f, f.Tag)
	out.Emit(fmt.Sprint(f.Key, " has ", l.balance.Get(f), " at ", f.Tag))
	return nil
}
