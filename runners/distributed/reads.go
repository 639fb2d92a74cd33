package distributed

import (
	"encoding/binary"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"

	"github.com/millrace/millrace/internal/runner/fnapi"
)

// A bounded source is a splittable DoFn, which the portable runner expands into three transforms: pairWithRestrictionStep,
// splitRestrictionStep and boundedReadStep. The element is a byte string, and the restriction is one split, or empty for all splits.

const (
	urnPairWithRestriction      = "beam:transform:sdf_pair_with_restriction:v1"
	urnSplitRestrictions        = "beam:transform:sdf_split_and_size_restrictions:v1"
	urnProcessSizedRestrictions = "beam:transform:sdf_process_sized_element_and_restrictions:v1"
)

// pairWithRestrictionStep pairs an element with the empty restriction, which stands for all splits. The element
// identifies the source, including in savepoints.
type pairWithRestrictionStep struct {
	element []byte
	outs    outputCollections
}

func (s pairWithRestrictionStep) processElement(r *bundleContext, at int64, _ []byte) error {
	r.buf = fnapi.AppendBytes(fnapi.AppendBytes(r.buf[:0], s.element), nil)
	return r.emit(s.outs.soleCollection(), at, r.buf)
}

// splitRestrictionStep divides a source's initial restriction into one restriction per split. Each restriction is
// paired with a distinct element, because Flink keys residual state by element, and splits could otherwise overwrite
// each other after a restart. The element ends with a salt, because Flink also assigns splits to tasks by the element's
// hash.
type splitRestrictionStep struct {
	w     *worker
	stage int
	outs  outputCollections
}

func (s *splitRestrictionStep) processElement(r *bundleContext, at int64, value []byte) error {
	element, restriction, err := decodeRestriction(value)
	if err != nil {
		return err
	}
	if len(restriction) > 0 {
		return r.emit(s.outs.soleCollection(), at, encodeSizedRestriction(element, restriction))
	}
	splits, err := s.w.listSplits(r, s.stage)
	if err != nil {
		return err
	}
	for i, split := range splits {
		splitElement := fnapi.AppendBytes(element[:len(element):len(element)], []byte(split.ID))
		if !r.unsaltedKeys {
			splitElement = appendSalt(append(splitElement, saltSize), targetFlinkKeyHash(i))
		}
		if err := r.emit(s.outs.soleCollection(), at, encodeSizedRestriction(splitElement, appendSplit(nil, split))); err != nil {
			return err
		}
	}
	return nil
}

// hasSaltAfterSplitID reports whether an encoded split ID is followed by a salt, which steers Flink's assignment of the
// split to a task. Jobs with unsalted keys have none.
func hasSaltAfterSplitID(id []byte) bool {
	_, salt, err := fnapi.CutBytes(id)
	return err == nil && len(salt) > 0
}

// encodeSizedRestriction encodes an element with a restriction and its size. The size is always 1, because not every source can
// estimate it.
func encodeSizedRestriction(element, restriction []byte) []byte {
	b := fnapi.AppendBytes(fnapi.AppendBytes(nil, element), restriction)
	return binary.BigEndian.AppendUint64(b, math.Float64bits(1))
}

func decodeRestriction(value []byte) (element, restriction []byte, err error) {
	element, restriction, err = decodeBytesPair(value)
	if err != nil {
		return nil, nil, fmt.Errorf("distributed: corrupt restriction from the portable runner: %w", err)
	}
	return element, restriction, nil
}

// boundedReadStep reads splits incrementally, returning the residual to the runner after each read.
type boundedReadStep struct {
	*splitReaderCache
	inputName            string       // input name
	lastBundleSplitCount atomic.Int64 // number of splits in the last bundle
}

func newBoundedReadStep(w *worker, p transformPayload, id string, t *pipepb.PTransform) (step, error) {
	outs := outputCollections(t.GetOutputs())
	switch urn := t.GetSpec().GetUrn(); urn {
	case urnPairWithRestriction:
		return pairWithRestrictionStep{w.sourceIdentityOf(p).appendPrefix(nil), outs}, nil
	case urnSplitRestrictions:
		return &splitRestrictionStep{w, p.Stage, outs}, nil
	case urnProcessSizedRestrictions:
		return &boundedReadStep{splitReaderCache: newSplitReaderCache(w, p, id, outs), inputName: soleInputName(t)}, nil
	default:
		return nil, fmt.Errorf("distributed: the portable runner requested the unsupported source transform %s", urn)
	}
}

// boundedReadTime is how long a bundle reads a bounded source, shared among its splits. Watermark latency does not
// matter for bounded input.
const boundedReadTime = time.Second

func (s *boundedReadStep) processElement(r *bundleContext, at int64, value []byte) error {
	element, restriction, err := decodeRestriction(value)
	if err != nil {
		return err
	}
	id, err := s.identity.checkAndStripPrefix(element)
	if err != nil {
		return err
	}
	r.unsaltedKeys = !hasSaltAfterSplitID(id)
	r.boundedSplitsRead++
	r.OnEnd(func(error) { s.lastBundleSplitCount.Store(int64(r.boundedSplitsRead)) })
	left, err := s.readWithinBudget(r, restriction, nil, boundedReadTime/time.Duration(max(1, s.lastBundleSplitCount.Load())), maxBundleBytes)
	if err == nil && len(left.splits) > 0 {
		r.Resume(&fnapi.BundleApplication{
			Transform: s.transformID, Input: s.inputName, Time: at, Value: encodeSizedRestriction(element, left.splits), Bounded: true,
			After: left.resumeDelay, Watermarks: s.outs.outputWatermarks(left.watermark),
		})
	}
	return err
}
