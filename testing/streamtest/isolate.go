package streamtest

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/inspect"
	"github.com/millrace/millrace/internal/runner/trace"
	"github.com/millrace/millrace/model"
)

// An Isolated is a test harness that runs one keyed transform of a pipeline by itself, for one key. Each call to Add,
// Update, Watermark or Clock is a step. A step is processed immediately, and must be followed by [Isolated.Want] if the
// transform emits anything. The command "millrace explain -test" generates tests that use an Isolated.
//
// Times, windows and values are given as text, so a test can run a transform even if the transform's types are
// unexported.
type Isolated struct {
	t         testing.TB
	transform *engine.IsolatedTransform
	output    isolatedOutput
	key       reflect.Value
	// watermark and now are the current input watermark and processing time.
	watermark, now  model.Timestamp
	stepDescription string // describes the last step
}

// A Traced is the text form of an input element or an emitted pane of an [Isolated] transform.
type Traced struct {
	// Port is the index of the input or output, for transforms that have several.
	Port int
	// At is the timestamp in RFC 3339 format, or "" for none.
	At string
	// Window is "[start, end)", or "" for the global window. An input element needs a Window only if an upstream
	// transform has already assigned the element's window.
	Window string
	// Pane is text such as "early #0" or "late #2 non-speculative=1 last retraction", or "" if no trigger has fired.
	Pane string
	// Value is the value as compact JSON. If JSON cannot represent the value, Value is "base64:" followed by its encoding
	// from package coder. For a [model.KV] whose key is the one passed to [Isolate], the key is omitted. The values of a
	// GroupByKey are a JSON list.
	Value string
}

// Isolate starts the named aggregation, join or stateful DoFn of p. No other transform of p runs, so nothing is read or
// written. The key is given as text: in the format of its UnmarshalText method if its type has one, verbatim if it is a
// string, and as JSON otherwise.
func Isolate(t testing.TB, p *model.Pipeline, transform, key string) *Isolated {
	t.Helper()
	if err := p.Err(); err != nil {
		t.Fatalf("the pipeline has construction errors:\n%v\nif it depends on the program's flags, set them in the test before it is built", err)
	}
	var node *model.Node
	var names []string
	for _, n := range p.Nodes() {
		if _, keyed := engine.KeyedTransformOf(n); keyed {
			if names = append(names, n.Name); n.Name == transform {
				node = n
			}
		}
	}
	if node == nil {
		t.Fatalf("Isolate: the pipeline has no keyed transform %q; it has %q", transform, names)
	}
	s := &Isolated{t: t, output: isolatedOutput{ValueConverter: inspect.NewValueConverter(node), node: node}, watermark: model.MinTimestamp, now: model.MinTimestamp, stepDescription: "Isolate"}
	var err error
	s.key, err = s.output.ParseKey(key)
	s.failOnError(err)
	s.output.key = engine.SelectKey(node.Inputs[0].Type, s.key)
	s.transform, err = engine.IsolateTransform(t.Context(), node, &s.output)
	s.failOnError(err)
	t.Cleanup(func() {
		t.Helper()
		s.Want()
		if err := s.transform.Close(); err != nil {
			t.Errorf("closing %s: %v", transform, err)
		}
	})
	return s
}

// Add processes an element.
func (s *Isolated) Add(e Traced) {
	s.t.Helper()
	s.beginStep("Add(%v)", e)
	s.add(e)
}

// Update atomically processes the retractions and elements that an upstream aggregation emitted for one pane. The at
// argument is the event time of the update.
func (s *Isolated) Update(at string, elements ...Traced) {
	s.t.Helper()
	s.beginStep("Update(%q, %v)", at, elements)
	s.transform.BeginUpdate(s.parseTime(at))
	for _, e := range elements {
		s.add(e)
	}
	s.failOnError(s.transform.EndUpdate())
}

// Watermark advances the input watermark. The end of the input is "+inf".
func (s *Isolated) Watermark(to string) {
	s.t.Helper()
	s.beginStep("Watermark(%q)", to)
	s.failOnError(s.transform.AdvanceWatermark(s.advanceClock(&s.watermark, to)))
}

// Clock advances processing time.
func (s *Isolated) Clock(to string) {
	s.t.Helper()
	s.beginStep("Clock(%q)", to)
	s.failOnError(s.transform.AdvanceProcessingTime(s.advanceClock(&s.now, to)))
}

// Want asserts that the last step emitted exactly these panes, in any order. A failure does not stop the test.
func (s *Isolated) Want(panes ...Traced) {
	s.t.Helper()
	got, want := sortedLines(s.output.panes), sortedLines(panes)
	if s.output.panes = nil; got != want {
		s.t.Errorf("%s: wrong panes after %s\ngot:\n\t%s\nwant:\n\t%s", s.output.node.Name, s.stepDescription, got, want)
	}
}

func sortedLines(panes []Traced) string {
	var lines []string
	for _, p := range panes {
		lines = append(lines, fmt.Sprintf("%+v", p))
	}
	slices.Sort(lines)
	return cmp.Or(strings.Join(lines, "\n\t"), "none")
}

// beginStep starts the next test step and records its description. It fails the test if the previous step emitted
// panes that were not checked with Want.
func (s *Isolated) beginStep(format string, args ...any) {
	s.t.Helper()
	s.Want()
	s.stepDescription = fmt.Sprintf(format, args...)
}

func (s *Isolated) add(e Traced) {
	s.t.Helper()
	if inputs := len(s.output.node.Inputs); e.Port < 0 || e.Port >= inputs {
		s.failOnError(fmt.Errorf("invalid Port; the transform's inputs are 0 to %d", inputs-1))
	}
	window, windowErr := trace.ParseWindow(e.Window)
	pane, paneErr := trace.ParsePane(e.Pane)
	element, err := s.output.ParseInput(e.Port, s.key, e.Value)
	s.failOnError(cmp.Or(windowErr, paneErr, err))
	s.failOnError(s.transform.Add(e.Port, model.Meta{Timestamp: s.parseTime(e.At), Window: window, Pane: pane}, element))
}

func (s *Isolated) advanceClock(clock *model.Timestamp, to string) model.Timestamp {
	s.t.Helper()
	at := s.parseTime(to)
	if at < *clock {
		s.failOnError(fmt.Errorf("time cannot move backward; the current time is already %v", *clock))
	}
	*clock = at
	return at
}

func (s *Isolated) parseTime(text string) model.Timestamp {
	s.t.Helper()
	at := model.NoTimestamp
	if text != "" {
		s.failOnError(at.UnmarshalText([]byte(text)))
	}
	return at
}

func (s *Isolated) failOnError(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%s: %s: %v", s.output.node.Name, s.stepDescription, err)
	}
}

// An isolatedOutput is an [engine.Tracer] that collects panes.
type isolatedOutput struct {
	*inspect.ValueConverter
	node  *model.Node
	key   *engine.SelectedKey
	panes []Traced
}

func (o *isolatedOutput) Key() *engine.SelectedKey { return o.key }

func (o *isolatedOutput) Record(_ *engine.SelectedKey, from engine.TraceEvent) {
	if from.Kind != engine.TracePane {
		return
	}
	e := inspect.ToTraceEvent(o.node, from)
	pane := Traced{Port: e.Port, Window: e.Window, Pane: e.Pane, Value: cmp.Or(e.Literal, e.Text)}
	if e.At != model.NoTimestamp {
		pane.At = trace.FormatTime(e.At)
	}
	o.panes = append(o.panes, pane)
}
