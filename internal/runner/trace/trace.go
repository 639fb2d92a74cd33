// Package trace defines the samples and key traces of a job as plain data, and renders a trace as text or as a Go test.
// Package inspect records them; the status page and the millrace command read them.
//
// Invariant: user data is only ever text here, and is escaped or quoted wherever it is printed.
package trace

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

// A Source is a job that can be sampled and traced. Inspect may be called concurrently, also after the job has ended.
type Source interface {
	Inspect(Request) (Response, error)
}

// ErrSamplingOff is returned if samples are requested while sampling is disabled.
var ErrSamplingOff = errors.New("sampling is off, because samples contain your data; start the job with -sample")

// A Request asks for samples or for the trace. The zero Request asks only what is enabled.
type Request struct {
	// Samples names the transform whose input is requested.
	Samples string
	Trace   bool
	// Key restricts the returned samples to one key. If Select is set, the job starts to sample or trace Key instead of
	// the previously selected key.
	Key    string
	Select bool
}

// A Response answers a Request.
type Response struct {
	// Sampled lists the transforms whose input is sampled. It is empty if sampling is off.
	Sampled []string `json:"sampled,omitempty"`
	Tracing bool     `json:"tracing"`
	Samples *Samples `json:"samples,omitempty"`
	Trace   *Trace   `json:"trace,omitempty"`
}

// Samples are recent input elements of a transform, oldest first.
type Samples struct {
	Transform string   `json:"transform"`
	Key       string   `json:"key,omitempty"`
	Elements  []Sample `json:"elements"`
	// Discarded is the number of older samples that are no longer kept.
	Discarded int64 `json:"discarded"`
}

// A Sample is one element.
type Sample struct {
	// Number counts the samples of the transform and key, from 1.
	Number  int64           `json:"number"`
	From    string          `json:"from"`
	At      model.Timestamp `json:"at"`
	Windows string          `json:"windows"`
	Pane    string          `json:"pane,omitempty"`
	Key     string          `json:"key,omitempty"`
	Value   string          `json:"value"`
}

// A Trace is the history of one key in each keyed transform that has seen it.
type Trace struct {
	// Key is "" if none has been chosen.
	Key        string           `json:"key"`
	Transforms []TransformTrace `json:"transforms"`
}

// A TransformTrace is the history of a key in one transform.
type TransformTrace struct {
	Name      string `json:"name"`
	Site      string `json:"site"`
	Windowing string `json:"windowing"`
	// Inputs and Outputs are the numbers of ports.
	Inputs  int `json:"inputs"`
	Outputs int `json:"outputs"`
	// Partial is set if the key may have had state before the first event. Truncated is set if recording stopped at a limit.
	Partial   bool    `json:"partial,omitempty"`
	Truncated bool    `json:"truncated,omitempty"`
	Events    []Event `json:"events"`
}

// A Kind is the kind of an Event.
type Kind string

// The kinds of events. Element, Watermark and Clock events are inputs of the transform, called causes. Every other
// event is an effect of the most recent cause.
const (
	Element   Kind = "element"
	Watermark Kind = "watermark"
	Clock     Kind = "clock"
	Dropped   Kind = "dropped"
	Timer     Kind = "timer"
	Pane      Kind = "pane"
)

// An Event is one step in the history of a key.
type Event struct {
	Kind Kind `json:"kind"`
	// Now is the processing time, and Watermark the transform's input watermark.
	Now       model.Timestamp `json:"now"`
	Watermark model.Timestamp `json:"watermark"`
	// At is the timestamp of an element or pane, or the time of a timer.
	At model.Timestamp `json:"at"`
	// Window and Pane are in the formats of [FormatWindow] and [FormatPane]. An input element has a window only if it
	// was assigned upstream.
	Window string `json:"window,omitempty"`
	Pane   string `json:"pane,omitempty"`
	Port   int    `json:"port,omitempty"`
	// Text is the human-readable value, and may be shortened. Literal encodes the value exactly; it is "" if that is impossible.
	Text    string `json:"text,omitempty"`
	Literal string `json:"literal,omitempty"`
	// Update is an element's position in an atomic update, from 1, or 0. UpdateAt is the update's event time.
	Update   int             `json:"update,omitempty"`
	UpdateAt model.Timestamp `json:"updateAt,omitempty"`
}

// IsInput reports whether e is an input whose effects follow it in the trace: a time advance or an element. In an
// atomic update, only the first element counts.
func (e *Event) IsInput() bool {
	return e.Kind == Watermark || e.Kind == Clock || e.Kind == Element && e.Update <= 1
}

// Find returns the named transform. The name may be "" if there is only one.
func (t *Trace) Find(name string) (*TransformTrace, error) {
	var names []string
	for i, x := range t.Transforms {
		if x.Name == name || name == "" && len(t.Transforms) == 1 {
			return &t.Transforms[i], nil
		}
		names = append(names, x.Name)
	}
	if names == nil {
		return nil, fmt.Errorf("no keyed transform has seen the key %q", t.Key)
	}
	return nil, fmt.Errorf("name one of the transforms that have seen the key %q: %s", t.Key, strings.Join(names, ", "))
}

// FormatWindow returns "[start, end)", or "" for the global window.
func FormatWindow(w model.Window) string {
	if w == model.GlobalWindow {
		return ""
	}
	return "[" + FormatTime(w.Start) + ", " + FormatTime(w.End) + ")"
}

// ParseWindow is the inverse of FormatWindow.
func ParseWindow(s string) (w model.Window, err error) {
	if s == "" {
		return model.GlobalWindow, nil
	}
	start, end, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(s, "["), ")"), ", ")
	if w.Start.UnmarshalText([]byte(start)) != nil || w.End.UnmarshalText([]byte(end)) != nil || w.Start >= w.End {
		return w, fmt.Errorf("invalid window %q; write it as [2026-01-05T12:00:00Z, 2026-01-05T12:01:00Z)", s)
	}
	return w, nil
}

// FormatTime returns the text that [model.Timestamp.UnmarshalText] accepts.
func FormatTime(t model.Timestamp) string {
	text, _ := t.MarshalText() // never fails
	return string(text)
}

// FormatPane returns text such as "late #2 non-speculative=1 last", or "" for [model.NoPane]. It omits properties that
// follow from the timing and the index.
func FormatPane(p model.Pane) string {
	if p == model.NoPane {
		return ""
	}
	s, defaults := fmt.Sprintf("%v #%d", p.Timing, p.Index), defaultPane(p.Timing, p.Index)
	if p.NonSpeculativeIndex != defaults.NonSpeculativeIndex {
		s += fmt.Sprintf(" non-speculative=%d", p.NonSpeculativeIndex)
	}
	if p.First != defaults.First {
		s += fmt.Sprintf(" first=%t", p.First)
	}
	if p.Last {
		s += " last"
	}
	if p.Retraction {
		s += " retraction"
	}
	return s
}

func defaultPane(timing model.Timing, index int64) model.Pane {
	p := model.Pane{Timing: timing, Index: index, NonSpeculativeIndex: index, First: index == 0}
	if timing == model.Early {
		p.NonSpeculativeIndex = -1
	}
	return p
}

// ParsePane is the inverse of FormatPane.
func ParsePane(s string) (model.Pane, error) {
	if s == "" {
		return model.NoPane, nil
	}
	var name string
	var index int64
	_, _ = fmt.Sscanf(s, "%s #%d", &name, &index) // the comparison below detects all errors
	timing := slices.IndexFunc([]model.Timing{model.Unknown, model.Early, model.OnTime, model.Late}, func(t model.Timing) bool { return t.String() == name })
	p := defaultPane(model.Timing(max(timing, 0)), index)
	for word := range strings.FieldsSeq(s) {
		_, _ = fmt.Sscanf(word, "non-speculative=%d", &p.NonSpeculativeIndex)
		_, _ = fmt.Sscanf(word, "first=%t", &p.First)
		p.Last, p.Retraction = p.Last || word == "last", p.Retraction || word == "retraction"
	}
	if FormatPane(p) != s {
		return p, fmt.Errorf(`invalid pane %q; write it as "early #0" or "late #2 non-speculative=1 last retraction"`, s)
	}
	return p, nil
}
