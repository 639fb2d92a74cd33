package distributed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
)

// A worker executes the stages of a pipeline. It implements [fnapi.Handler]. One worker serves all connections of a
// process.
type worker struct {
	ctx   context.Context // canceled when the process stops serving
	job   *blocks.Job
	spill *spillStore
	// dataWarnings is also in ctx.
	dataWarnings *datawarning.Registry
	// watermarkResolution is the resolution of the tasks' watermark estimate; see watermarkTimerSet.
	watermarkResolution time.Duration
	now                 func() model.Timestamp
	unbounded           bool // the input is unbounded
	// The numbers of blocks sent and of end-of-input timers set.
	sentBlockCount, endTimerCount atomic.Int64
	inTransit                     blocksInTransit // empty except on Prism
	failures                      bundleFailures
	// outages lists the servers for which this worker's connectors and commits wait.
	outages *outage.Registry
	// onFailure, if set, receives the errors of failed bundles.
	onFailure func(error)
	// localLogger, if set, writes to the log of this process. A bundle's logger writes to that of the portable runner.
	localLogger *slog.Logger
	// scriptedTime is set if processing time comes from scripted sources instead of the clock.
	scriptedTime bool
	// maxPendingBytes limits the total size of a sink's committables whose commit has failed.
	maxPendingBytes int
	sinkBufferBytes int
	// program identifies the code of this worker; see [digests.ProgramOf].
	program    func() string
	unverified *unverifiedResults
	// encodedKeys holds the encoded key of each key group, computed lazily.
	encodedKeys     [][]byte
	encodedKeysOnce sync.Once
	unsaltedKeys    bool // for tests: start jobs with plain keys, as older versions did
}

// earliestTimerOffset is the distance in milliseconds from the minimum timestamp to the earliest timers. Earlier
// timestamps are reserved for the Beam elements that carry data; see bundleContext.send.
const earliestTimerOffset = 1 << 40

// endOfInputTag is the tag of the timer that fires when all input has ended.
const endOfInputTag = "last"

// beforeEndOfInput is a timestamp that precedes the firing times of all end-of-input timers. Each such timer holds the
// watermark at or before this timestamp. A stage's end-of-input timers therefore fire only after the end-of-input
// timers of upstream stages have fired and their output has arrived.
const beforeEndOfInput = fnapi.EndOfGlobalWindow - 1<<36

// endOfInputTimer returns an end-of-input timer. Each one has a different firing time, because Prism confuses a timer with
// its replacement if they have the same firing time and different holds.
func (w *worker) endOfInputTimer(key []byte, hold int64) *fnapi.Timer {
	return &fnapi.Timer{Key: key, Tag: []byte(endOfInputTag), Fire: fnapi.EndOfGlobalWindow - w.endTimerCount.Add(1)%(1<<36), Hold: min(hold, beforeEndOfInput)}
}

// processingTimeTimer returns a processing-time timer. It has no watermark hold, because the end-of-input timer has one.
func (w *worker) processingTimeTimer(key []byte, after time.Duration) *fnapi.Timer {
	return &fnapi.Timer{Key: key, Tag: []byte("clock"), Fire: floorMillis(w.now().Add(after)), Hold: fnapi.EndOfGlobalWindow}
}

// watermarkTimer returns a timer that fires when the input watermark reaches watermark.
func (p transformPayload) watermarkTimer(key []byte, tag string, watermark int64) *fnapi.Timer {
	fire := watermark - p.timerFiringLagMillis()
	return &fnapi.Timer{Key: key, Tag: []byte(tag), Fire: fire, Hold: fire}
}

// watermarkImpliedBy returns the lower bound on the watermark implied by the firing of t.
func (p transformPayload) watermarkImpliedBy(t *fnapi.Timer) int64 {
	if string(t.Tag) == endOfInputTag {
		return fnapi.EndOfGlobalWindow
	}
	return t.Fire + p.timerFiringLagMillis()
}

// timerFiringLagMillis returns how many milliseconds the watermark must be past a timer for the timer to fire.
func (p transformPayload) timerFiringLagMillis() int64 {
	if p.Flink {
		return 1
	}
	return 0
}

// A step is a worker's implementation of one transform in a fused stage.
type step interface {
	// processElement processes an element. The value is valid only during the call.
	processElement(r *bundleContext, at int64, value []byte) error
}

// A statefulStep is a step with state or timers.
type statefulStep interface {
	step
	// begin starts a bundle.
	begin(r *bundleContext) stepBundle
}

// A stepBundle is the per-bundle state of a statefulStep.
type stepBundle interface {
	processElement(at int64, value []byte) error
	onTimer(timer *fnapi.Timer, family string) error
	finish() error
}

// A stage is a group of transforms fused by the portable runner. It implements [fnapi.Processor].
type stage struct {
	w                     *worker
	collectionByInputPort map[string]string       // maps each input port to its collection
	consumers             map[string][]step       // by collection
	statefulSteps         map[string]statefulStep // by transform
	closers               []io.Closer
	storedLosses          lossCache
	isOnPrism             bool
}

// Compile implements [fnapi.Handler]. It creates the steps of a fused stage.
func (w *worker) Compile(d *fnapi.Descriptor) (fnapi.Processor, error) {
	s := &stage{w: w, collectionByInputPort: map[string]string{}, consumers: map[string][]step{}, statefulSteps: map[string]statefulStep{}}
	s.isOnPrism = isPrismStage(d)
	for id, p := range d.In {
		s.collectionByInputPort[id] = p.PCollection
	}
	transforms := d.Proto.GetTransforms()
	for _, id := range sortedKeys(transforms) {
		t := transforms[id]
		if d.In[id] != nil {
			continue
		}
		compiled, err := w.newStep(d, id, t)
		if err != nil {
			w.recordFailure(w.ctx, err)
			return nil, err
		}
		for _, c := range t.GetInputs() {
			s.consumers[c] = append(s.consumers[c], compiled)
		}
		if k, ok := compiled.(statefulStep); ok {
			s.statefulSteps[id] = k
		}
		if c, ok := compiled.(io.Closer); ok {
			s.closers = append(s.closers, c)
		}
	}
	return s, nil
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// newStep creates the step for a transform.
func (w *worker) newStep(d *fnapi.Descriptor, id string, t *pipepb.PTransform) (step, error) {
	urn := t.GetSpec().GetUrn()
	switch {
	case d.Out[id] != nil:
		return dataPortStep(id), nil
	case urn == "beam:transform:flatten:v1":
		return flattenStep{t.GetOutputs()}, nil
	}
	var f pipepb.ParDoPayload
	if err := proto.Unmarshal(t.GetSpec().GetPayload(), &f); err != nil {
		return nil, fmt.Errorf("distributed: corrupt payload for transform %s from the portable runner: %w", id, err)
	}
	p, err := decodeTransformPayload(f.GetDoFn().GetPayload())
	if err != nil {
		return nil, err
	}
	if p.Plan != planFingerprint(w.job) {
		return nil, errors.New("distributed: the job was submitted by a different program than this worker: run the same binary for both, with the same arguments and the same number of key groups")
	}
	if err := p.Settings.checkWorker(w.job.Plan.Pipeline); err != nil {
		return nil, err
	}

	s, err := w.newParDoStep(f.GetDoFn().GetUrn(), p, id, t)
	if err == nil && p.Spark && len(f.GetStateSpecs()) > 0 {
		s = newSparkInput(w, s, id, t.GetOutputs())
	}
	return s, err
}

func (w *worker) newParDoStep(doFnURN string, p transformPayload, id string, t *pipepb.PTransform) (step, error) {
	outs := outputCollections(t.GetOutputs())
	switch doFnURN {
	case urnKeyGroupInit:
		return &keyGroupInitStep{w, outs, p.Restored}, nil
	case urnSource:
		return newBoundedReadStep(w, p, id, t)
	case urnAssignSplits:
		return splitAssignerStep{p.Stage, outs}, nil
	case urnReadWholeSplit:
		return newWholeSplitReadStep(w, p, id, outs), nil
	case urnCheckAttempts: // its sparkInput does the check
		return flattenStep{}, nil
	case urnKeepAlive:
		return newKeepAliveStep(w, p, id, t), nil
	case urnSplitEnumerator:
		return newSplitEnumeratorStep(w, p, id, outs), nil
	case urnUnboundedRead:
		return newUnboundedReadStep(w, p, id, outs), nil
	case urnStage:
		return newKeyedStep(w, p, id, outs), nil
	case urnScriptDriver:
		return &scriptedSourceDriver{w: w, transformID: id, outs: outs}, nil
	case urnPrismWorkaround:
		return newPrismFlushWorkaroundStep(id, t), nil
	case urnScriptEmitter:
		return &scriptedSourceEmitter{w, id, outs}, nil
	case urnWrite:
		return &sinkWriterStep{w: w, payload: p, transformID: id, outs: outs, shards: map[int]*boundedShard{}}, nil
	case urnCommit:
		return newSinkCommitter(w, p, id), nil
	case urnLoadRelay:
		return newLoadRelayStep(w, p, id, outs), nil
	case urnSideInput:
		return &sideInputStep{w, p, id, outs}, nil
	default:
		return nil, fmt.Errorf("distributed: the portable runner requested the unknown transform %q", doFnURN)
	}
}

// outputCollections maps each output name of a transform to its Beam collection.
type outputCollections map[string]string

// soleCollection returns the collection of a transform with a single output, whose name the runner may have changed.
func (o outputCollections) soleCollection() string {
	for _, c := range o {
		return c
	}
	return ""
}

// outputWatermarks maps every output to the same watermark.
func (o outputCollections) outputWatermarks(watermark model.Timestamp) map[string]int64 {
	m := map[string]int64{}
	for name := range o {
		m[name] = floorMillis(watermark)
	}
	return m
}

// soleInputName returns the input name of a transform with a single input.
func soleInputName(t *pipepb.PTransform) string {
	for name := range t.GetInputs() {
		return name
	}
	return ""
}

// A bundleContext holds the state for processing one bundle.
type bundleContext struct {
	*stage
	*fnapi.Bundle
	stepBundles         map[string]stepBundle // by transform
	buf                 []byte
	boundedSplitsRead   int // number of bounded splits read
	unconfirmedLogBytes int // see stateLog.awaitRunner
	// unsaltedKeys is set if the job has unsalted keys; see evenlySpreadKeys.
	unsaltedKeys bool
	// warningTransform is the transform whose metrics carry the worker's data warnings, or "" if the bundle carries none.
	warningTransform string
}

// Process implements [fnapi.Processor]. It processes one bundle.
func (s *stage) Process(b *fnapi.Bundle) error {
	err := s.w.spill.addCause(s.process(b))
	if err != nil {
		err = s.w.nameOutage(err)
		s.w.recordFailure(b.Context(), err)
	}
	return err
}

func (s *stage) process(b *fnapi.Bundle) error {
	r := &bundleContext{stage: s, Bundle: b, stepBundles: map[string]stepBundle{}, unsaltedKeys: s.w.unsaltedKeys}
	for id, k := range s.statefulSteps {
		r.stepBundles[id] = k.begin(r)
	}
	for {
		in, err := b.Next()
		switch {
		case errors.Is(err, io.EOF):
			return r.finish()
		case err != nil:
			return err
		case in.Family != "":
			r.unsaltedKeys = hasUnsaltedKey(in.Timer.Key)
			err = r.stepBundles[in.Transform].onTimer(&in.Timer, in.Family)
		default:
			if len(s.statefulSteps) > 0 { // only stateful stages receive keyed blocks of elements
				r.unsaltedKeys = hasUnsaltedKey(in.Value)
			}
			err = r.receive(s.collectionByInputPort[in.Transform], in.Time, in.Value)
		}
		if err != nil {
			return err
		}
	}
}

func (r *bundleContext) finish() error {
	for _, id := range sortedKeys(r.stepBundles) {
		if err := r.stepBundles[id].finish(); err != nil {
			return err
		}
	}
	r.addDataWarnings()
	return nil
}

// Close implements [fnapi.Processor]. It releases the resources of the stage's steps.
func (s *stage) Close() error {
	var errs []error
	for _, c := range s.closers {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// emit passes an element to the consumers of a collection.
func (r *bundleContext) emit(collection string, at int64, value []byte) error {
	for _, s := range r.consumers[collection] {
		if err := s.processElement(r, at, value); err != nil {
			return err
		}
	}
	return nil
}

// send sends data to a key group as one Beam element. These elements get increasing timestamps near the minimum, before
// all timers. Otherwise a runner that sorts by time, such as Prism, would delay an element until earlier timers have
// fired. The real event times are encoded in the data, and timers carry the watermark holds.
func (r *bundleContext) send(collection string, group int, data []byte) error {
	r.buf = fnapi.AppendBytes(append(r.buf[:0], r.encodedKey(group)...), data)
	at := fnapi.MinTime + r.w.sentBlockCount.Add(1)%earliestTimerOffset
	if r.isOnPrism {
		r.w.inTransit.add(blockChannel{collection, group}, at, r.buf)
	}
	return r.emit(collection, at, r.buf)
}

// broadcast sends data to all key groups.
func (r *bundleContext) broadcast(collection string, data []byte) error {
	for group := range r.w.job.Groups {
		if err := r.send(collection, group, data); err != nil {
			return err
		}
	}
	return nil
}

// sendBlocks sends each block of encoded elements to its destination stage and key group.
func (r *bundleContext) sendBlocks(job *blocks.Job, outs outputCollections, list []blocks.Block) error {
	for _, b := range list {
		collection, ok := outs[stageOutputName(job, b.Stage, int(b.Data[0]))]
		if !ok {
			return fmt.Errorf("distributed: cannot send elements to stage %d: the transform has no output for that stage", b.Stage)
		}
		if err := r.send(collection, b.Group, b.Data); err != nil {
			return err
		}
	}
	return nil
}

// encodedKey returns the encoded key of a key group. The caller must not modify it.
func (r *bundleContext) encodedKey(group int) []byte {
	if r.unsaltedKeys {
		return fnapi.AppendBytes(nil, unsaltedKey(group))
	}
	r.w.encodedKeysOnce.Do(func() { r.w.encodedKeys = evenlySpreadKeys(r.w.job.Groups) })
	return r.w.encodedKeys[group]
}

// decodeKeyedBlock splits an element into its key group and its data.
func decodeKeyedBlock(value []byte) (group int, data []byte, err error) {
	key, data, err := decodeBytesPair(value)
	if err != nil {
		return 0, nil, fmt.Errorf("distributed: corrupt block of elements from the portable runner: %w", err)
	}
	group, err = keyGroupOf(key)
	return group, data, err
}

// decodeBytesPair splits a pair of byte strings.
func decodeBytesPair(b []byte) (first, second []byte, err error) {
	first, rest, err := fnapi.CutBytes(b)
	if err == nil {
		second, _, err = fnapi.CutBytes(rest)
	}
	return first, second, err
}

// Beam timestamps are in milliseconds. Element times are rounded down, so that the watermark does not pass them, and
// timers are rounded up, so that they never fire early.

func floorMillis(t model.Timestamp) int64 {
	ms := int64(t) / 1000
	if int64(t)%1000 < 0 {
		ms--
	}
	return min(max(ms, fnapi.MinTime), fnapi.EndOfGlobalWindow)
}

func ceilMillis(t model.Timestamp) int64 {
	ms := int64(t) / 1000
	if int64(t)%1000 > 0 {
		ms++
	}
	return min(max(ms, fnapi.MinTime), fnapi.EndOfGlobalWindow)
}

func timestampFromMillis(ms int64) model.Timestamp { return model.Timestamp(ms * 1000) }

// A dataPortStep sends elements to the portable runner.
type dataPortStep string

func (p dataPortStep) processElement(r *bundleContext, at int64, value []byte) error {
	return r.Output(string(p)).Write(at, value)
}

// flattenStep implements Beam's Flatten.
type flattenStep struct{ outs map[string]string }

func (p flattenStep) processElement(r *bundleContext, at int64, value []byte) error {
	return r.emit(outputCollections(p.outs).soleCollection(), at, value)
}
