// Package inspect records samples of a job's elements and the trace of one key. It implements the engine's Inspector,
// and returns the data types of package trace.
//
// Invariants: memory is bounded per transform, and nothing that it keeps shares memory with an element.
package inspect

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/query"
	"github.com/millrace/millrace/internal/runner/trace"
	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/model"
)

// A Recorder observes one job, across its attempts. It is safe for concurrent use. A nil Recorder has everything disabled.
type Recorder struct {
	samplers []*sampler // in pipeline order; empty if sampling is off
	tracing  bool
	tracers  []*tracer

	mu        sync.Mutex // serializes the selection of the traced key
	tracedKey string
}

// New returns a Recorder for p. If key is not empty, it is traced from the start.
func New(p *model.Pipeline, sampling, tracing bool, key string) (*Recorder, error) {
	r := &Recorder{tracing: tracing}
	for _, n := range p.Nodes() {
		if sampling && engine.IsSampled(n) {
			r.samplers = append(r.samplers, newSampler(n))
		}
		if k, ok := engine.KeyedTransformOf(n); ok && tracing {
			r.tracers = append(r.tracers, &tracer{ValueConverter: NewValueConverter(n), node: n, usesClock: k.UsesClock})
		}
	}
	if key == "" {
		return r, nil
	}
	return r, r.selectTraceKey(key, false)
}

// BeginAttempt resets the trace, because a restarted job replays its input from the last checkpoint. It returns the
// Inspector for the tasks of the new attempt, or nil if r is nil.
func (r *Recorder) BeginAttempt() engine.Inspector {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.tracers {
		t.restart()
	}
	return r
}

// Sampler returns the sampler for a transform's input. It implements [engine.Inspector].
func (r *Recorder) Sampler(n *model.Node, port int) engine.Sampler {
	for _, s := range r.samplers {
		if s.node == n {
			return s.inputs[port]
		}
	}
	return nil
}

// Tracer returns the key tracer of a transform. It implements [engine.Inspector].
func (r *Recorder) Tracer(n *model.Node) engine.Tracer {
	for _, t := range r.tracers {
		if t.node == n {
			return t
		}
	}
	return nil
}

// Inspect answers a request for samples or for a key's trace. It implements [trace.Source].
func (r *Recorder) Inspect(q trace.Request) (a trace.Response, err error) {
	if r == nil {
		r = new(Recorder)
	}
	a.Tracing = r.tracing
	for _, s := range r.samplers {
		a.Sampled = append(a.Sampled, s.node.Name)
	}
	switch {
	case q.Trace && !r.tracing:
		err = errors.New("tracing is off, because traces contain your data; start the job with -trace or -trace-key KEY")
	case q.Trace:
		if q.Select {
			err = r.selectTraceKey(q.Key, true)
		}
		a.Trace = r.trace()
	case q.Samples != "" && r.samplers == nil:
		err = trace.ErrSamplingOff
	case q.Samples != "":
		for _, s := range r.samplers {
			if s.node.Name == q.Samples {
				a.Samples, err = s.read(q.Key, q.Select)
				return a, err
			}
		}
		err = fmt.Errorf("the input of %q is not sampled; name one of: %s", q.Samples, strings.Join(a.Sampled, ", "))
	}
	return a, err
}

// selectTraceKey starts tracing the key given as text, in every transform whose key type can parse it. An empty key
// stops tracing.
func (r *Recorder) selectTraceKey(text string, running bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if text == r.tracedKey {
		return nil
	}
	keys, accepted := make([]reflect.Value, len(r.tracers)), text == ""
	errs := []error{fmt.Errorf("the key %q cannot be traced in any transform", text)}
	if r.tracers == nil {
		errs = append(errs, errors.New("the pipeline has no aggregation, join or stateful DoFn"))
	}
	for i := 0; i < len(keys) && text != ""; i++ {
		var err error
		keys[i], err = parseKey(r.tracers[i].node, 0, text)
		accepted, errs = accepted || err == nil, append(errs, err)
	}
	if !accepted {
		return errors.Join(errs...)
	}
	r.tracedKey = text
	for i, t := range r.tracers {
		t.start(keys[i], running)
	}
	return nil
}

func (r *Recorder) trace() *trace.Trace {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := &trace.Trace{Key: r.tracedKey, Transforms: []trace.TransformTrace{}}
	for _, t := range r.tracers {
		if x, seen := t.read(); seen {
			out.Transforms = append(out.Transforms, x)
		}
	}
	return out
}

// parseKey parses text as a key of the given input port of n. It returns a pointer to the key, or the zero Value and an error.
func parseKey(n *model.Node, port int, text string) (p reflect.Value, err error) {
	t := engine.KeyTypeOf(n.Inputs[port].Type)
	if t == nil {
		return p, fmt.Errorf("%s reads %s, which has no key", n.Name, typename.Of(n.Inputs[port].Type))
	}
	err = engine.CallWithRecover(func() (err error) { // parsing may run user code
		p = reflect.New(t)
		if row, ok := p.Interface().(interface{ ParseKey(string, []string) error }); ok {
			columns, _ := plan.ColumnsOf(n.Inputs[port])
			return row.ParseKey(text, columns)
		}
		if p, err = query.ParseKey(text, t); err == nil && !p.Elem().Comparable() {
			err = errors.New("the value is not comparable")
		}
		return err
	})
	if err != nil {
		return reflect.Value{}, fmt.Errorf("invalid key: %s has keys of type %s; write the key as JSON or in the type's UnmarshalText format: %w", n.Name, typename.Of(t), err)
	}
	return p, nil
}
