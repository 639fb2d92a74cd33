// Package outagewait decides which failures a job waits out, and how often it restarts meanwhile. All runners share
// the decision, but Flink restarts by its own rules.
//
// Invariants: a job waits only for a server that has worked at its current address (see [History]). A failure that an
// element may have caused is never waited out, so that the element can be quarantined.
package outagewait

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/sinkwriter"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/restart"
)

// A Policy restarts one job during outages. A nil Policy waits for no outage.
type Policy struct {
	pipeline *model.Pipeline
	registry *outage.Registry
	history  *History
	decide   restart.Decider
}

// New returns nil unless p is unbounded and the strategy, which must be valid, waits for outages.
func New(p *model.Pipeline, s restart.Strategy, registry *outage.Registry, history *History) *Policy {
	strategy, _ := s.(restart.ExponentialDelay)
	if !strategy.AwaitOutages || !diagnostics.HasUnboundedSource(p) {
		return nil
	}
	strategy.Attempts = 0
	decide, _ := restart.NewDecider(strategy)
	return &Policy{pipeline: p, registry: registry, history: history, decide: decide}
}

// Refuse returns the error with which the job must end, if the failure err comes from an unavailable server that has never
// worked. Otherwise it returns nil.
func (p *Policy) Refuse(err error) error {
	if p == nil {
		return nil
	}
	transform, cause := Find(p.pipeline, err)
	if cause == nil || p.history.HasWorked(transform, cause) {
		return nil
	}
	return p.history.explain(transform, cause, err)
}

// Awaits reports whether the job waits for a transform whose call has failed with the given error.
func (p *Policy) Awaits(transform string, cause error) bool {
	return p != nil && outage.Is(cause) && p.history.HasWorked(transform, cause)
}

// Await handles the failure of an attempt that has run for uptime. If the job waits for its cause, Await records it, and
// returns the affected transform and the delay of the restart. Otherwise the transform is "".
func (p *Policy) Await(err error, uptime time.Duration) (transform string, delay time.Duration) {
	if p == nil {
		return "", 0
	}
	transform, cause := Find(p.pipeline, err)
	if !p.Awaits(transform, cause) {
		return "", 0
	}
	delay, _ = p.decide(time.Now(), uptime)
	p.registry.Record(transform, cause, delay)
	return transform, delay
}

// Find returns the transform of p whose unavailable server has caused the failure err, and the transform's error. The
// error is nil if the failure has another cause.
func Find(p *model.Pipeline, err error) (transform string, cause error) {
	transform, cause = attribute(p, err)
	if restart.IsPermanent(err) || !outage.Is(cause) {
		return "", nil
	}
	return transform, cause
}

// attribute returns the connector that has caused err and its error, or nil.
func attribute(p *model.Pipeline, err error) (transform string, cause error) {
	switch e := err.(type) {
	case *model.SourceError:
		return e.Transform, e.Err
	case *sinkwriter.Error:
		return e.Sink.Name, e.Err
	case *model.UserError:
		if !e.Panic && (isSink(p, e.Transform) || errors.As(e.Err, new(interface{ NotCausedByElement() }))) {
			return e.Transform, e.Err
		}
	case interface{ Unwrap() error }:
		return attribute(p, e.Unwrap())
	case interface{ Unwrap() []error }: // the later errors come from the shutdown
		if all := e.Unwrap(); len(all) > 0 {
			return attribute(p, all[0])
		}
	}
	return "", nil
}

func isSink(p *model.Pipeline, name string) bool {
	return slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool {
		_, isSink := n.Spec.(engine.SinkSpec)
		return isSink && n.Name == name
	})
}

// CommitContext returns the context for a commit of a sink.
func (p *Policy) CommitContext(ctx context.Context, sink string) context.Context {
	isUnproven := func() bool { return p != nil && !p.history.HasWorked(sink, nil) }
	return outage.WithCommit(ctx, outage.Commit{Sink: sink, IsUnproven: isUnproven})
}
