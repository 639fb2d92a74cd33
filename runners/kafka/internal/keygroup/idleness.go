package keygroup

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file tells idle splits which watermark to confirm, and encodes their answers; see [engine.IdlePeers].

func (p *Plan) hasIdleTimeout() bool {
	return slices.ContainsFunc(p.Plan.Stages, func(s *plan.Stage) bool {
		spec, isSource := s.Head.Spec.(engine.SourceSpec)
		return isSource && engine.IdleTimeout(spec) > 0
	})
}

// updateIdleTarget is called before each poll of a source.
func (g *Group) updateIdleTarget(s *stage) {
	if s.reader.idlePeers != nil {
		s.task.EngineTask().Source().RaiseIdleTarget(s.reader.idlePeers.Target(g.sourceWatermarks))
	}
}

func (g *Group) sourceWatermarks(source *plan.Stage) iter.Seq2[model.Timestamp, bool] {
	return func(yield func(model.Timestamp, bool) bool) {
		for _, m := range g.stages[source.ID].watermarksByKeyGroup {
			if !yield(m.Watermark, m.Idle) {
				return
			}
		}
	}
}

// appendIdleLimits appends the limit of each idle status. The limits come last in a frame or stored value, and only in a
// pipeline with an idle timeout. In other pipelines, only key groups without splits are idle, and they have no limit.
func (g *Group) appendIdleLimits(b []byte, statuses ...watermarkStatus) []byte {
	if !g.hasIdleTimeout {
		return b
	}
	for _, m := range statuses {
		if m.Idle {
			b = binary.AppendVarint(b, int64(m.IdleUntil))
		}
	}
	return b
}

// decodeIdleLimits completes decoded statuses. A status may lack its limit, because an earlier release or pipeline version has
// written it. It then holds the watermark until its key group reports again.
func (g *Group) decodeIdleLimits(b []byte, into []watermarkStatus) {
	for i := range into {
		m := &into[i]
		if !m.Idle {
			continue
		}
		limit, n := binary.Varint(b)
		switch {
		case n > 0:
			m.IdleUntil = model.Timestamp(limit)
			b = b[n:]
		case g.hasIdleTimeout:
			m.IdleUntil = m.Watermark
		default:
			m.IdleUntil = model.MaxTimestamp
		}
	}
}

// encodeSavedStatuses returns the stored form of the statuses that a stage has received.
func (g *Group) encodeSavedStatuses(s *stage) []byte {
	return g.appendIdleLimits(appendWatermarkStatuses(nil, s.watermarksByKeyGroup...), s.watermarksByKeyGroup...)
}
