// Package keygroup implements a key group with its tasks for all stages. It processes the records of its partition,
// reads its splits, and periodically produces a commit batch ([CommitBatch]): all its writes since the previous batch.
//
// It has no goroutines, clock or Kafka client. Key groups communicate only through committed records. A transaction may
// therefore contain the commit batches of any subset of the key groups, and a slow key group does not keep other key
// groups from committing.
//
// Invariant: a key group that is discarded and reopened from its committed batches continues as if it had paused after
// the last one.
package keygroup

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// A Plan is the immutable configuration that all key groups of a worker share.
type Plan struct {
	*blocks.Job
	// Fingerprint identifies this pipeline version. Versions lists all versions of the application, ending with this
	// one.
	Fingerprint uint64
	Versions    []*versions.Version
	// Tables lists the tables whose rows the key groups observe. Accept returns an error if a key group must not start
	// with the given results of comparing its digests.
	Tables []*digests.Table
	Accept func([]upgrade.Finding) error
	// CommitEvery is the commit interval of two-phase sinks.
	CommitEvery time.Duration
	// FailingRowGrace is how long a row of an updating input may fail after that input has loaded.
	FailingRowGrace time.Duration
	// AllowLost lets a key group continue if prepared sink output is missing.
	AllowLost bool
	// Spills is set if the worker has a memory budget. The other workers are assumed to have one too.
	Spills bool
	Log    *slog.Logger
}

// NewJob plans p. Each sink that does not write in the runner's Kafka transaction gets its own stage, which buffers the
// sink's elements. Without the buffer, such a sink would have to prepare and commit its output in every transaction.
func NewJob(p *model.Pipeline, groups int, inStep func(*model.Node) bool) (*blocks.Job, error) {
	declared := p
	metrics := p.Metrics()
	p = p.Spread(func(n *model.Node) any {
		if s, ok := n.Spec.(shardableSink); ok && !inStep(n) {
			return s.Spread(1) // one batch at a time keeps the order
		}
		return nil
	})
	for _, m := range metrics { // Spread copies the graph but not the metrics
		p.AddMetric(m)
	}
	// A sharded sink already has its own stage, whose generated name contains a number. Name the stage after the sink
	// instead, so that reordering two sinks does not swap their state.
	numbered := map[string]string{}
	for _, n := range p.Nodes() {
		if s, ok := n.Spec.(shardableSink); ok && s.Spread(1) == nil {
			producer := n.Inputs[0].Producer
			numbered[n.Name+versions.SinkStageSuffix], producer.Name = producer.Name, n.Name+versions.SinkStageSuffix
		}
	}
	job, err := blocks.NewJob(p, groups)
	if err != nil {
		return nil, err
	}
	job.Declared = declared
	job.EndsByWatermark = true
	job.SignalsEveryLoad = true
	job.OwnsSplits = true
	job.OriginalNames = numbered
	job.AllowDropped = true // already checked by package versions
	// Do not signal the end of the initial input if a test script drives the job, because the script determines the order
	// of the inputs.
	job.Loads = !slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool {
		spec, reads := n.Spec.(engine.SourceSpec)
		return reads && spec.Lockstep()
	})
	return job, nil
}

type shardableSink interface{ Spread(tasks int) any }

// bufferedSinkOf returns the sink for which a stage buffers elements, or nil. The local result is true if the elements
// stay in the key group that produced them, because the sink lets the runner choose the number of shards.
func bufferedSinkOf(s *plan.Stage) (n *model.Node, local bool) {
	if !engine.IsRedistributionOnly(s.Head) || len(s.Body) != 1 {
		return nil, false
	}
	spec, ok := s.Body[0].Spec.(shardableSink)
	if !ok {
		return nil, false
	}
	local = spec.Spread(1) != nil
	if local && s.Head.Name != s.Body[0].Name+versions.SinkStageSuffix { // the user's own Reshuffle precedes a sink that writes within the transaction
		return nil, false
	}
	return s.Body[0], local
}

// A stageTranslation maps the stages of an earlier version to the current ones.
type stageTranslation []translatedStage

type translatedStage struct {
	stage  int                 // -1 if the stage was removed
	coders []engine.BatchCoder // nil if the block encoding is unchanged
	err    error               // set if the stage's blocks cannot be decoded
}

// translationFrom returns the translation from the given version, which may be the current one.
func (p *Plan) translationFrom(fingerprint uint64) (t stageTranslation, err error) {
	if fingerprint == p.Fingerprint {
		for _, s := range p.Plan.Stages {
			t = append(t, translatedStage{stage: s.ID})
		}
		return t, nil
	}
	i := len(p.Versions) - 1
	for i >= 0 && p.Versions[i].Fingerprint != fingerprint {
		i--
	}
	if i < 0 {
		return nil, MarkPermanent(errors.New("a record comes from a pipeline version that is not in the plans topic"))
	}
	for _, oldStage := range p.Versions[i].Stages {
		name := versions.LatestStageName(p.Versions, i, oldStage.Name)
		x := translatedStage{stage: slices.IndexFunc(p.Plan.Stages, func(s *plan.Stage) bool { return s.Head.Name == name })}
		if x.stage >= 0 {
			oldStage = versions.WithColumns(p.Versions, i, oldStage)
			if x.coders, err = versions.CodersForEarlierVersion(p.Job, x.stage, oldStage); err != nil {
				x.err = MarkPermanent(fmt.Errorf("%s: in-flight elements of an earlier version cannot be read: %w; run that version until they have been processed", oldStage.Name, err))
			}
		}
		t = append(t, x)
	}
	return t, nil
}

// current returns the version that the key groups run.
func (p *Plan) current() *versions.Version { return p.Versions[len(p.Versions)-1] }

// isDrained reports whether the input is treated as ended.
func (p *Plan) isDrained() bool { return p.current().Drained }

// MarkPermanent marks an error that a restart cannot fix.
func MarkPermanent(err error) error { return permanentError{err} }

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }
func (permanentError) Permanent() bool { return true }
