package keyedsides

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/runner/trace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// These are two versions of a right value. The second adds a field.
type (
	refund      struct{ Cents int }
	notedRefund struct {
		Note  string
		Cents int
	}
)

// A ledger adds up its left input, and emits each right value with that sum. It fails on a refund of -1.
type ledger[R any] struct {
	sum    state.Value[int]
	limits *transforms.Side[transforms.MapView[string, int]]
}

func newLedger[R any]() ledger[R] { return ledger[R]{sum: state.NewValue[int]("sum")} }

func (l ledger[R]) Cells() []state.Cell { return []state.Cell{l.sum} }

func (l ledger[R]) ProcessLeft(_ context.Context, e *transforms.Keyed[string, int], _ output) error {
	l.sum.Set(e, l.sum.Get(e)+e.Value)
	return nil
}

func (l ledger[R]) ProcessRight(_ context.Context, e *transforms.Keyed[string, R], out output) error {
	if any(e.Value) == (refund{-1}) {
		return errors.New("negative refund")
	}
	text := fmt.Sprintf("%s %+v of %d", e.Key, e.Value, l.sum.Get(e))
	if l.limits != nil {
		limit, _ := transforms.SideValue(e, *l.limits).Get(e.Key)
		text += fmt.Sprint("/", limit)
	}
	out.Emit(text)
	return nil
}

func (l ledger[R]) apply(amounts model.PCollection[pair], refunds model.PCollection[model.KV[string, R]], opts ...model.Option) model.PCollection[string] {
	left := transforms.OrderByTime(amounts, nil, model.Name("ordered amounts"))
	right := transforms.OrderByTime(refunds, nil, model.Name("ordered refunds"))
	return transforms.CoParDoKeyed(left, right, l, append(opts, model.Name("ledger"))...)
}

// withRefunds returns a pipeline whose right input is a topic.
func withRefunds[R any](refunds topic, convert func(cents int) R) func(model.PCollection[pair]) model.PCollection[string] {
	return func(amounts model.PCollection[pair]) model.PCollection[string] {
		rows := transforms.Read(amounts.Pipeline(), refunds, model.Name("refunds"))
		return newLedger[R]().apply(amounts, transforms.Map(rows, func(r pair) model.KV[string, R] { return model.KVOf(r.Key, convert(r.Value)) }))
	}
}

func refundOf(cents int) refund { return refund{cents} }

func TestTwoInputsReadASideInput(t *testing.T) {
	var p model.Pipeline
	limits := transforms.AsMap(transforms.Create(&p, kv("a", 10)))
	amounts := streamtest.NewStream[pair](&p).Add(second(3), kv("a", 4)).Add(second(2), kv("a", 1)).End()
	refunds := streamtest.NewStream[model.KV[string, refund]](&p).Add(second(2), model.KVOf("a", refund{1})).End()
	l := newLedger[refund]()
	l.limits = &limits

	got := streamtest.Capture(l.apply(amounts, refunds, transforms.WithSide(limits)))
	onEachRunner(t, &p, func(t *testing.T) { got.Want(t, "a {Cents:1} of 1/10") })
}

// The sample has a refund that waits for the watermark of the amounts.
func TestAStoredElementOfTwoInputsGainsAField(t *testing.T) {
	const path = "testdata/twoinputs.zip"
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		amounts := topic{rows: []pair{kv("a", 5)}}
		refunds := topic{rows: []pair{kv("a", 2)}, watermark: second(100)}
		if *record {
			j.run(t, amounts, withRefunds(refunds, refundOf))
			j.saveSample(t, path)
			return
		}

		j.restoreSample(t, path)
		time.Sleep(time.Hour)
		amounts.watermark = second(100)
		j.run(t, amounts, withRefunds(refunds, func(int) notedRefund { return notedRefund{Note: "read again"} }), "a {Note: Cents:2} of 5")
	})
}

func TestAnElementOfTheRightInputCanBeQuarantined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJob(t)
		j.QuarantineAfter = 1
		j.QuarantineDir = t.TempDir()
		j.Restart = restart.Default()
		amounts := topic{rows: []pair{kv("a", 5)}, watermark: second(100)}
		refunds := topic{rows: []pair{kv("a", -1), kv("a", 2)}, watermark: second(100)}
		build := withRefunds(refunds, refundOf)

		// The refunds are in a checkpoint before the function fails.
		j.run(t, topic{}, build)
		j.run(t, amounts, build, "a {Cents:2} of 5")

		files, _ := filepath.Glob(filepath.Join(j.QuarantineDir, "*.jsonl"))
		if len(files) != 1 {
			t.Fatalf("got the files %q, want one", files)
		}
		text, err := os.ReadFile(files[0])
		if want := `"element":{"Key":"a","Value":{"Cents":-1}}`; err != nil || !strings.Contains(string(text), want) {
			t.Errorf("got %s, %v; want %s", text, err, want)
		}
	})
}

func TestASavepointRepairsTheStateOfTwoInputs(t *testing.T) {
	j := newJob(t)
	amounts := topic{rows: []pair{kv("a", 5)}, watermark: second(100)}
	refunds := topic{watermark: second(100)}
	synctest.Test(t, func(t *testing.T) { j.run(t, amounts, withRefunds(refunds, refundOf)) })

	from, err := savepoint.Open(j.Checkpoints.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	var p model.Pipeline
	sum := state.NewValue[int]("sum")
	doubled := savepoint.ReadKeyed(&p, from, "ledger", []state.Cell{sum}, func(k *savepoint.Keyed[string], out transforms.Output[pair]) error {
		out.Emit(kv(k.Key, 2*sum.Get(k)))
		return nil
	})
	j.Checkpoints.Dir = filepath.Join(t.TempDir(), "repaired")
	savepoint.Write(doubled, savepoint.Target{Dir: j.Checkpoints.Dir, From: from, Transform: "ledger"}, func(c model.PCollection[pair]) {
		transforms.DoKeyed(c, []state.Cell{sum}, func(_ context.Context, e *transforms.Keyed[string, int], _ output) error {
			sum.Set(e, e.Value)
			return nil
		}, model.Name("ledger"))
	})
	if err := direct.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}

	refunds.rows = []pair{kv("a", 2)}
	synctest.Test(t, func(t *testing.T) { j.run(t, amounts, withRefunds(refunds, refundOf), "a {Cents:2} of 10") })
}

func TestATraceOfTwoInputsShowsTheUsersElementsAndReplays(t *testing.T) {
	var p model.Pipeline
	amounts := transforms.WithTimestamps(transforms.Create(&p, kv("a", 5)), func(pair) model.Timestamp { return second(1) })
	refunds := transforms.Map(amounts, func(a pair) model.KV[string, refund] { return model.KVOf(a.Key, refund{2}) })
	newLedger[refund]().apply(amounts, refunds)
	file := filepath.Join(t.TempDir(), "trace.json")
	r := direct.Runner{Logger: slog.New(slog.DiscardHandler), Debug: direct.Debug{TraceKey: "a", TraceFile: file}}
	if _, err := r.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}

	var recorded trace.Trace
	text, err := os.ReadFile(file)
	if err := errors.Join(err, json.Unmarshal(text, &recorded)); err != nil {
		t.Fatal(err)
	}
	ledger, err := recorded.Find("ledger")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range ledger.Events {
		if e.Kind == trace.Element {
			got = append(got, e.Text, e.Literal)
		}
	}
	if want := []string{`left: 5`, `{"left":5}`, `right: {"Cents":2}`, `{"right":{"Cents":2}}`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	const at = "1970-01-01T00:00:01Z"
	replay := streamtest.Isolate(t, &p, "ledger", "a")
	replay.Add(streamtest.Traced{At: at, Value: `{"left":5}`})
	replay.Add(streamtest.Traced{At: at, Value: `{"right":{"Cents":2}}`})
	replay.Want(streamtest.Traced{At: at, Value: `"a {Cents:2} of 5"`})
}
