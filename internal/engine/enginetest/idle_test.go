package enginetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// TestIdleness runs the scripts in testdata/idleness. A script specifies the elements of each split. The pipeline
// counts elements in windows of 10 µs, with an allowed lateness of 20 µs. The output lists the effects of each script
// line.
func TestIdleness(t *testing.T) {
	datadriven.Walk(t, "testdata/idleness", func(t *testing.T, path string) {
		var b *idlenessFixture
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "pipeline":
				b = newIdlenessFixture(t, d)
				return b.state()
			case "play":
				return b.play(t, d.Input)
			}
			t.Fatalf("%s: unknown command %q", d.Pos, d.Cmd)
			return ""
		})
	})
}

// TestIdlenessTestDetectsMutations injects bugs into the idleness messages, and checks that a script detects each one.
func TestIdlenessTestDetectsMutations(t *testing.T) {
	pipeline := &datadriven.TestData{CmdArgs: []datadriven.CmdArg{{Key: "splits", Vals: []string{"a+b"}}, {Key: "tasks", Vals: []string{"2"}}}}
	const script = "add a 3\nmark a 4\nadd b 5\nmark b 30\npass 9\nadd b 31\npass 1\nadd a 33\nmark b 50\nmark a 45"
	want := newIdlenessFixture(t, pipeline).play(t, script)
	for name, change := range map[string]func(*engine.Message){
		"no task reports idleness": func(m *engine.Message) { m.Idle = false },
		"an idle task stays idle": func() func(*engine.Message) {
			idle := map[int]bool{}
			return func(m *engine.Message) {
				idle[m.Channel] = idle[m.Channel] || m.Idle
				m.Idle = idle[m.Channel]
				m.IdleUntil = model.MaxTimestamp
			}
		}(),
		"all tasks are idle from the start":       func(m *engine.Message) { m.Idle, m.IdleUntil = true, model.MaxTimestamp },
		"the limit of an idle message is dropped": func(m *engine.Message) { m.IdleUntil = model.MinTimestamp },
		"the batch of an idle message is dropped": func(m *engine.Message) { m.Batch = batchUnless(m.Batch, m.Idle) },
	} {
		b := newIdlenessFixture(t, pipeline)
		mutateEachMessage(func(_ *harness, to *lane, m engine.Message) {
			change(&m)
			to.queue = append(to.queue, m)
		})(b.h)
		if got := b.play(t, script); got == want {
			t.Errorf("mutation %s did not change the script's output:\n%s", name, got)
		}
	}
}

func batchUnless(batch any, gone bool) any {
	if gone {
		return nil
	}
	return batch
}

// A manualSplit is a split whose elements the test supplies.
type manualSplit struct {
	name      string
	waiting   []model.Timestamp
	watermark model.Timestamp
	ends      bool
}

// manualSource is a source whose splits are of type manualSplit.
type manualSource struct {
	list      []*manualSplit
	idleAfter time.Duration
}

func (manualSource) Bounded() bool                   { return false }
func (s manualSource) IdleAfter() time.Duration      { return s.idleAfter }
func (t *manualSplit) Position() source.Split        { return source.Split{ID: t.name} }
func (t *manualSplit) Watermark() model.Timestamp    { return t.watermark }
func (t *manualSplit) Progress() (p source.Progress) { return p }
func (t *manualSplit) Close() error                  { return nil }

func (s manualSource) Splits(context.Context, int) (splits []source.Split, err error) {
	for _, t := range s.list {
		splits = append(splits, t.Position())
	}
	return splits, nil
}

func (s manualSource) Open(_ context.Context, split source.Split) (source.Reader[number], error) {
	i := slices.IndexFunc(s.list, func(t *manualSplit) bool { return t.name == split.ID })
	return s.list[i], nil
}

func (t *manualSplit) Read(_ context.Context, limit int, emit func(*number, model.Timestamp)) (source.Status, error) {
	if len(t.waiting) == 0 {
		return source.Status{Done: t.ends, ResumeAfter: time.Microsecond}, nil
	}
	for ; limit > 0 && len(t.waiting) > 0; limit-- {
		emit(&number{Value: int(t.waiting[0])}, t.waiting[0])
		t.waiting = t.waiting[1:]
	}
	return source.Status{}, nil
}

// An idlenessFixture is a test fixture that runs an idleness script against a pipeline.
type idlenessFixture struct {
	taps  map[string]*manualSplit
	h     *harness
	fired []string
	now   model.Timestamp
}

func newIdlenessFixture(t *testing.T, d *datadriven.TestData) *idlenessFixture {
	b := &idlenessFixture{taps: map[string]*manualSplit{}, now: 100}
	after, tasks, shape := 10, 1, "counted"
	d.MaybeScanArgs(t, "idle-after", &after)
	d.MaybeScanArgs(t, "tasks", &tasks)
	d.MaybeScanArgs(t, "shape", &shape)
	var p model.Pipeline
	var inputs []model.PCollection[number]
	for _, names := range d.CmdArgs[0].Vals { // each value describes one source
		s := manualSource{idleAfter: us(after)}
		for _, name := range strings.Split(names, "+") {
			b.taps[name] = &manualSplit{name: name, watermark: model.MinTimestamp}
			s.list = append(s.list, b.taps[name])
		}
		inputs = append(inputs, transforms.Read(&p, s))
	}
	switch shape {
	case "reshuffled":
		inputs[0] = transforms.Reshuffle(inputs[0])
	case "held": // hold the watermark at the earliest element in each window of the first source
		sums := transforms.CombinePerKey(transforms.Window(inputs[0], model.WindowingStrategy{
			Windows: windowing.Fixed{Size: us(10)}, Timestamps: model.Earliest, Panes: model.Discarding,
		}), bags)
		inputs[0] = transforms.Map(sums, func(g lists) number { return number{Key: g.Key, Value: -len(g.Value)} })
		inputs[0] = transforms.Window(inputs[0], model.WindowingStrategy{Windows: windowing.Global{}})
	}
	c := transforms.Flatten(inputs...)
	c = transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: us(10)}, Lateness: us(20), Panes: model.Discarding})
	transforms.ForEachElement(transforms.CombinePerKey(c, bags), func(_ context.Context, e model.Element[lists]) error {
		w := e.Meta.Window
		b.fired = append(b.fired, fmt.Sprintf("[%d,%d) %v %v", w.Start, w.End, e.Meta.Pane.Timing, slices.Sorted(slices.Values(e.Value.Value))))
		return nil
	})
	h, err := newHarness(&p, layout{parallelism: tasks, batch: 4, groups: 8, limit: 10}, rand.New(rand.NewPCG(1, 1)))
	if err != nil {
		t.Fatal(err)
	}
	b.h = h
	b.settle(t)
	return b
}

// play executes each line of the script, and returns its effects.
func (b *idlenessFixture) play(t *testing.T, script string) string {
	var out strings.Builder
	for line := range strings.Lines(script) {
		line = strings.TrimSpace(line)
		f := append(strings.Fields(line), "", "")
		before := b.state()
		switch f[0] {
		case "add":
			b.taps[f[1]].waiting = append(b.taps[f[1]].waiting, parseScriptTime(t, f[2]))
		case "mark":
			b.taps[f[1]].watermark = parseScriptTime(t, f[2])
		case "end":
			b.taps[f[1]].ends = true
		case "pass":
			b.now += parseScriptTime(t, f[1])
		default:
			t.Fatalf("unknown script line %q", line)
		}
		b.settle(t)
		fmt.Fprintf(&out, "%s\n", line)
		for _, p := range b.fired {
			fmt.Fprintf(&out, "    %s\n", p)
		}
		b.fired = nil
		if after := b.state(); after != before {
			fmt.Fprintf(&out, "    %s\n", after)
		}
	}
	return out.String()
}

func parseScriptTime(t *testing.T, s string) model.Timestamp {
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return model.Timestamp(n)
}

// settle reads all available input and processes all of its effects.
func (b *idlenessFixture) settle(t *testing.T) {
	b.readAll(t)
	b.readAll(t) // idle splits confirm the watermarks that the others have reached
}

func (b *idlenessFixture) readAll(t *testing.T) {
	for _, f := range b.h.feeds {
		for i, task := range f.tasks {
			for range len(b.taps) + 2 {
				if task.Done() {
					break
				}
				if err := task.AdvanceProcessingTime(b.now); err != nil {
					t.Fatal(err)
				}
				if err := f.read(i, 10); err != nil {
					t.Fatal(err)
				}
				b.h.post(task)
			}
			if err := b.h.drain(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// state returns the output watermark of the aggregation, and the idle splits.
func (b *idlenessFixture) state() string {
	low := model.MaxTimestamp
	for _, task := range b.h.tasks[len(b.h.tasks)-1] {
		low = min(low, task.Watermark())
	}
	s := fmt.Sprintf("watermark %d", low)
	switch low {
	case model.MinTimestamp:
		s = "no watermark"
	case model.MaxTimestamp:
		s = "the end"
	}
	var splits []engine.SplitProgress
	for _, f := range b.h.feeds {
		for _, task := range f.tasks {
			splits = task.Source().AppendSplits(splits)
		}
	}
	for _, x := range splits {
		if x.Idle {
			s += ", " + x.ID + " idle"
		}
	}
	if n := b.h.counts("CombinePerKey").Dropped; n > 0 {
		s += fmt.Sprintf(", %d dropped", n)
	}
	return s
}
