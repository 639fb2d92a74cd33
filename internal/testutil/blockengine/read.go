package blockengine

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// A sourceReader reads all splits of a source.
type sourceReader struct {
	task *blocks.Task
	// isScriptedTestSource is set for a scripted source, which is read only when the rest of the pipeline is idle.
	isScriptedTestSource, bounded bool
	done, idle                    bool // idle: the last poll found no elements
}

func (r *execution) openReader(s *stage, spec engine.SourceSpec) error {
	splits, err := spec.Splits(r.ctx, r.Groups)
	if err != nil {
		return err
	}
	s.reader = &sourceReader{isScriptedTestSource: spec.Lockstep(), bounded: spec.Bounded()}
	if s.reader.task, err = r.job.Read(r.ctx, s.ID, 0); err != nil {
		return err
	}
	for _, split := range splits {
		if err := s.reader.task.Add(split); err != nil {
			return err
		}
	}
	return nil
}

// run creates the tasks and reads all sources to their end, scripted sources last.
func (r *execution) run() error {
	for _, s := range r.job.Plan.Stages {
		if err := r.openStage(s); err != nil {
			return err
		}
	}
	if err := r.runUntilIdle(); err != nil {
		return err
	}
	for _, lockstep := range []bool{false, true} {
		for more := true; more; {
			more = false
			for _, s := range r.stages {
				if s.reader == nil || s.reader.done || s.reader.isScriptedTestSource != lockstep {
					continue
				}
				if err := r.pollSource(s); err != nil {
					return err
				}
				more = more || !s.reader.done && (!s.reader.idle || lockstep)
			}
		}
	}
	return nil
}

// pollSource polls a source once and processes the result.
func (r *execution) pollSource(s *stage) error {
	if err := r.ctx.Err(); err != nil {
		return err
	}
	limit := 1024
	if !s.reader.isScriptedTestSource {
		limit = 1 + r.rng.IntN(50)
	}
	if r.now > model.MinTimestamp {
		if err := s.reader.task.AdvanceProcessingTime(r.now); err != nil {
			return err
		}
	}
	status, err := s.reader.task.Poll(limit)
	if err != nil {
		return err
	}
	s.reader.done, s.reader.idle = status.Done, status.ResumeAfter > 0
	if now, scripted := s.reader.task.ScriptedProcessingTime(); scripted {
		if err := r.advanceProcessingTime(now); err != nil {
			return err
		}
	}
	result, err := s.reader.task.FinishBundle()
	if err != nil {
		return err
	}
	if err := r.routeOutput(result); err != nil {
		return err
	}
	s.outputWatermark = max(s.outputWatermark, result.Watermark)
	if err := r.runUntilIdle(); err != nil {
		return err
	}
	if r.Settled != nil {
		r.Settled(r.stages[len(r.stages)-1].outputWatermark)
	}
	return nil
}
