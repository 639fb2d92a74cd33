package distributed

import (
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
)

// A loadRelayStep forwards the bounded feeds of a tracked input, and sends their marks when they end. The receiving
// stage cannot observe that end, because it has one watermark for its bounded and unbounded feeds.
type loadRelayStep struct {
	transformID string
	outs        outputCollections
	marks       []mark
}

func newLoadRelayStep(w *worker, p transformPayload, id string, outs outputCollections) *loadRelayStep {
	step := &loadRelayStep{transformID: id, outs: outs}
	marks := newMarkPlan(w.job)
	s := w.job.Plan.Stages[p.Stage]
	for feed, f := range s.Feeds {
		if marks.relayOf(s, f) != "" && stageOutputName(w.job, s.ID, f.Port) == stageOutputName(w.job, s.ID, p.Port) {
			step.marks = append(step.marks, mark{feed, allGroups, markStatus{int64(model.MaxTimestamp), true}})
		}
	}
	return step
}

func (s *loadRelayStep) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[s.transformID].processElement(at, value)
}

func (s *loadRelayStep) begin(r *bundleContext) stepBundle {
	return &loadRelayBundle{loadRelayStep: s, bundle: r}
}

// A loadRelayBundle is the per-bundle state of a loadRelayStep.
type loadRelayBundle struct {
	*loadRelayStep
	bundle      *bundleContext
	endedGroups []int
}

func (b *loadRelayBundle) processElement(_ int64, value []byte) error {
	g, data, err := decodeKeyedBlock(value)
	if err != nil {
		return err
	}
	if len(data) == 0 {
		b.bundle.Set(b.transformID, eventTimeFamily, b.bundle.w.endOfInputTimer(b.bundle.encodedKey(g), beforeEndOfInput))
		return nil
	}
	return b.bundle.send(b.outs.soleCollection(), g, data)
}

func (b *loadRelayBundle) onTimer(timer *fnapi.Timer, _ string) error {
	g, err := keyGroupOfTimer(timer)
	b.endedGroups = append(b.endedGroups, g)
	return err
}

func (b *loadRelayBundle) finish() error {
	for _, g := range b.endedGroups {
		for _, m := range b.marks {
			if err := b.bundle.send(b.outs.soleCollection(), g, m.encode()); err != nil {
				return err
			}
		}
	}
	return nil
}
