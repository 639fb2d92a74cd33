package distributed

import (
	"fmt"
	"math"
)

// Spark gets no splittable DoFn, because it would read all splits in one task. A source is instead a splitAssignerStep,
// a shuffle, and a wholeSplitReadStep.

const (
	urnAssignSplits   = "millrace:assign:v1"
	urnReadWholeSplit = "millrace:whole:v1"
)

func (t *translator) addSparkSource(stage int) {
	p := t.sourcePayload(stage)
	assigner := fmt.Sprint("assign", stage)
	splits := t.addCollection(assigner, "block", true)
	t.addParDo(assigner, urnAssignSplits, p, t.addImpulse(assigner), map[string]string{"out": splits}, nil)

	// The reader has no state, but declaring some makes Spark shuffle its input.
	t.addParDo(fmt.Sprint("source", stage), urnReadWholeSplit, p, splits, t.addOutputCollections(stage), makeStateful)
}

// A splitAssignerStep distributes the splits of a bounded source over the key groups.
type splitAssignerStep struct {
	stage int
	outs  outputCollections
}

func (s splitAssignerStep) processElement(r *bundleContext, _ int64, _ []byte) error {
	splits, err := r.w.listSplits(r, s.stage)
	if err != nil {
		return err
	}
	for i, split := range splits {
		if err := r.send(s.outs.soleCollection(), i%r.w.job.Groups, appendSplit(nil, split)); err != nil {
			return err
		}
	}
	return r.sendStamp(s.outs, r.w.job.Groups, newAttemptStamp(fmt.Sprint("assign", s.stage)))
}

// A wholeSplitReadStep reads each split to its end.
type wholeSplitReadStep struct{ *splitReaderCache }

func newWholeSplitReadStep(w *worker, p transformPayload, id string, outs outputCollections) wholeSplitReadStep {
	readers := newSplitReaderCache(w, p, id, outs)
	readers.waitsForInput = true
	return wholeSplitReadStep{readers}
}

func (s wholeSplitReadStep) processElement(r *bundleContext, _ int64, value []byte) error {
	_, split, err := decodeKeyedBlock(value)
	if err != nil {
		return err
	}
	_, err = s.readWithinBudget(r, split, nil, math.MaxInt64, math.MaxInt64)
	return err
}
