package inspect

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/trace"
	"github.com/millrace/millrace/model"
)

// maxSamples is the number of samples that are kept per transform. If the user has selected a key, the transform keeps
// another maxSamples samples of that key.
const maxSamples = 100

// A sampler keeps the latest samples of a transform's inputs.
type sampler struct {
	node   *model.Node
	inputs []*inputSampler

	mu                                sync.Mutex
	key                               string
	allKeySamples, selectedKeySamples sampleRing
}

// An inputSampler implements [engine.Sampler] for one port.
type inputSampler struct {
	parent      *sampler
	input       *model.Collection
	selectedKey atomic.Pointer[engine.SelectedKey]
}

func newSampler(n *model.Node) *sampler {
	s := &sampler{node: n}
	for _, c := range n.Inputs {
		s.inputs = append(s.inputs, &inputSampler{parent: s, input: c})
	}
	return s
}

func (in *inputSampler) Key() *engine.SelectedKey { return in.selectedKey.Load() }

func (in *inputSampler) Sample(key *engine.SelectedKey, m *model.Meta, v reflect.Value) {
	sample := trace.Sample{From: in.input.Producer.Name, At: m.Timestamp, Windows: windowsOf(in.input.Windowing, m), Pane: trace.FormatPane(m.Pane)}
	whole := v
	if engine.KeyTypeOf(v.Type()) != nil {
		sample.Key, v = keyText(v.Field(0)), v.Field(1)
	}
	keyColumns, columns := plan.ColumnsOf(in.input)
	if sample.Value = labelledText(v, nil, columns); len(keyColumns) > 0 {
		sample.Value = labelledText(whole, keyColumns, columns)
	}
	s := in.parent
	s.mu.Lock()
	defer s.mu.Unlock()
	if key == nil {
		s.allKeySamples.add(sample)
	} else if key == in.selectedKey.Load() {
		s.selectedKeySamples.add(sample)
	}
}

// windowsOf describes the windows of an element. Window assignment is often deferred to a later transform, in which
// case windowsOf computes the windows itself.
func windowsOf(w *model.Windowing, m *model.Meta) string {
	windows := []model.Window{m.Window}
	switch {
	case w.Assigned:
	case w.Strategy.Windows == nil:
		windows[0] = model.GlobalWindow
	case engine.CallWithRecover(func() error { windows = w.Strategy.Windows.AssignWindows(nil, m.Timestamp); return nil }) != nil:
		return "unknown" // the WindowFn panicked; the transform that assigns the windows reports the panic
	}
	const listed = 2
	var names []string
	for _, window := range windows[:min(len(windows), listed)] {
		names = append(names, window.String())
	}
	if len(windows) > listed {
		names = append(names, fmt.Sprintf("and %d more", len(windows)-listed))
	}
	return cmp.Or(strings.Join(names, " "), "no window")
}

// read returns the samples of the given key, or of all keys if the key is "". If the boolean argument is true, read
// first makes that key the one being sampled.
func (s *sampler) read(key string, selects bool) (*trace.Samples, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ring := &s.selectedKeySamples
	switch {
	case key == "":
		ring = &s.allKeySamples
	case key == s.key:
	case !selects:
		return nil, fmt.Errorf("the key %q of %s is not selected; a transform samples one key at a time, the one chosen last", key, s.node.Name)
	default:
		if err := s.selectKey(key); err != nil {
			return nil, err
		}
	}
	oldest := ring.totalAdded % maxSamples
	if len(ring.samples) < maxSamples {
		oldest = 0
	}
	return &trace.Samples{
		Transform: s.node.Name, Key: key, Discarded: ring.totalAdded - int64(len(ring.samples)),
		Elements: append(slices.Clone(ring.samples[oldest:]), ring.samples[:oldest]...),
	}, nil
}

func (s *sampler) selectKey(text string) error {
	if _, err := parseKey(s.node, 0, text); err != nil {
		return err
	}
	s.key, s.selectedKeySamples = text, sampleRing{}
	for port, in := range s.inputs {
		in.selectedKey.Store(nil)
		if p, err := parseKey(s.node, port, text); err == nil { // a side input may have other keys, or none
			in.selectedKey.Store(engine.SelectKey(in.input.Type, p))
		}
	}
	return nil
}

type sampleRing struct {
	samples    []trace.Sample
	totalAdded int64
}

func (r *sampleRing) add(s trace.Sample) {
	if s.Number = r.totalAdded + 1; len(r.samples) < maxSamples {
		r.samples = append(r.samples, s)
	} else {
		r.samples[r.totalAdded%maxSamples] = s
	}
	r.totalAdded++
}
