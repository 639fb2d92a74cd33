package distributed

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
)

// Scripted sources, from package streamtest, are read only while the rest of the pipeline is idle. That requires a
// runner with TestStream support, such as Prism, which emits the next event only when the pipeline is quiescent.
//
// The TestStream emits ticks. On each tick, a scriptedSourceDriver polls each source once and sends the result to that
// source's scriptedSourceEmitter. The emitter sets a watermark hold at the time that the script specifies. The
// TestStream's own watermark is later than all such holds.

const (
	urnScriptDriver    = "millrace:conduct:v1"
	urnScriptEmitter   = "millrace:play:v1"
	urnPrismWorkaround = "millrace:stir:v1"
	// testStreamWatermark is the watermark of the TestStream. emitterHoldTimerTime is the firing time of the timers that
	// carry the watermark hold of a scriptedSourceEmitter.
	testStreamWatermark  = fnapi.EndOfGlobalWindow + 3600_000
	emitterHoldTimerTime = testStreamWatermark + 3600_000
)

func isScriptedSource(job *blocks.Job, stage int) bool {
	s, ok := job.Plan.Stages[stage].Head.Spec.(engine.SourceSpec)
	return ok && s.Lockstep()
}

func scriptedStages(job *blocks.Job) (stages []int) {
	for _, s := range job.Plan.Stages {
		if isScriptedSource(job, s.ID) {
			stages = append(stages, s.ID)
		}
	}
	return stages
}

// scriptTickCount returns the number of ticks needed to play the scripts. Each script step takes at most two: one to
// advance processing time, and one to emit its elements.
func scriptTickCount(ctx context.Context, job *blocks.Job) (n int, err error) {
	for _, stage := range scriptedStages(job) {
		splits, err := job.Plan.Stages[stage].Head.Spec.(engine.SourceSpec).Splits(ctx, 1)
		if err != nil {
			return 0, err
		}
		t, err := job.Read(ctx, stage, 0)
		if err != nil {
			return 0, err
		}
		for _, s := range splits {
			if err := t.Add(s); err != nil {
				return 0, errors.Join(err, t.Close())
			}
		}
		p, err := t.Progress()
		if err = errors.Join(err, t.Close()); err != nil {
			return 0, err
		}
		n += 2*int(p.Total) + 2
	}
	return n, nil
}

// addScriptedSources adds the transforms that play the scripts of streamtest sources: a TestStream of ticks, the driver,
// and an emitter for each source.
func (t *translator) addScriptedSources(stages []int) {
	element := fnapi.AppendBytes(fnapi.AppendBytes(nil, unsaltedKey(0)), nil)
	tick := &pipepb.TestStreamPayload_Event{Event: &pipepb.TestStreamPayload_Event_ElementEvent{ElementEvent: &pipepb.TestStreamPayload_Event_AddElements{
		Elements: []*pipepb.TestStreamPayload_TimestampedElement{{EncodedElement: element[:len(element)-1], Timestamp: testStreamWatermark}},
	}}}
	payload := &pipepb.TestStreamPayload{CoderId: "block", Events: []*pipepb.TestStreamPayload_Event{tick, {
		Event: &pipepb.TestStreamPayload_Event_WatermarkEvent{WatermarkEvent: &pipepb.TestStreamPayload_Event_AdvanceWatermark{NewWatermark: testStreamWatermark}},
	}}}
	for range t.testStreamTicks {
		payload.Events = append(payload.Events, tick)
	}
	data, err := proto.Marshal(payload)
	if err != nil {
		panic(err) // unreachable: the message has no invalid strings
	}
	sent := t.addCollection("ticks", "block", true)
	t.addTransform("ticks", &pipepb.FunctionSpec{Urn: "beam:transform:teststream:v1", Payload: data}, nil, map[string]string{"out": sent})
	outs := map[string]string{}
	for _, s := range t.job.Plan.Stages {
		if s.Head.Class == model.Exchange {
			name := stageOutputName(t.job, s.ID, 0)
			outs[name] = t.addCollection("clock."+name, "block", true)
			t.collectionsByStageInput[name] = append(t.collectionsByStageInput[name], outs[name])
		}
	}
	for _, s := range stages {
		name := scriptedSourceEmitterName(s)
		outs[name] = t.addCollection(name, "block", true)
		t.addParDo(name, urnScriptEmitter, transformPayload{Stage: s}, outs[name], t.addOutputCollections(s), makeStateful)
	}
	t.addParDo("conduct", urnScriptDriver, transformPayload{}, sent, outs, nil)
	t.addParDo("stir", urnPrismWorkaround, transformPayload{}, t.addImpulse("stir"), nil, func(f *pipepb.ParDoPayload) { f.RestrictionCoderId = "bytes" })
}

// A prismFlushWorkaroundStep is a splittable DoFn that resumes once. Without such a DoFn in the pipeline, Prism delays
// elements until the watermark advances.
type prismFlushWorkaroundStep struct{ transformID, inputName string }

func newPrismFlushWorkaroundStep(id string, t *pipepb.PTransform) step {
	outs := outputCollections(t.GetOutputs())
	switch t.GetSpec().GetUrn() {
	case urnPairWithRestriction:
		return pairWithRestrictionStep{nil, outs}
	case urnSplitRestrictions:
		return initialRestrictionStep{outs}
	}
	return prismFlushWorkaroundStep{id, soleInputName(t)}
}

func (s prismFlushWorkaroundStep) processElement(r *bundleContext, at int64, value []byte) error {
	element, restriction, err := decodeRestriction(value)
	if err == nil && string(restriction) == "first" {
		r.Resume(&fnapi.BundleApplication{Transform: s.transformID, Input: s.inputName, Time: at, Value: encodeSizedRestriction(element, []byte("second"))})
	}
	return err
}

func scriptedSourceEmitterName(stage int) string { return fmt.Sprint("script", stage) }

// processingTimeMarker is the first byte of a block that carries the current processing time instead of encoded
// elements.
const processingTimeMarker = 0xfe

// A scriptedSourceDriver reads the scripted test sources, one script step at a time.
type scriptedSourceDriver struct {
	w            *worker
	transformID  string // transform ID
	outs         outputCollections
	opened       bool
	sources      []*scriptedSource
	now          model.Timestamp
	deferredWork func(*bundleContext) error // work deferred to the next TestStream tick
}

// A scriptedSource is a source that the scriptedSourceDriver reads.
type scriptedSource struct {
	*blocks.Task
	stage          int
	lastProgress   int64
	reportedCounts map[*model.Node]engine.Counts
	done           bool
}

func (c *scriptedSourceDriver) processElement(r *bundleContext, _ int64, _ []byte) error {
	if next := c.deferredWork; next != nil {
		c.deferredWork = nil
		return next(r)
	}
	if !c.opened {
		return c.open(r)
	}
	for _, s := range c.sources {
		if s.done {
			continue
		}
		status, err := s.Poll(math.MaxInt32)
		if err != nil {
			return err
		}
		s.done = status.Done
		p, err := s.Progress()
		if err != nil {
			return err
		}
		if p.Done == s.lastProgress && !s.done {
			continue // the test script's next step belongs to another source
		}
		s.lastProgress = p.Done
		send := func(r *bundleContext) error { return c.sendToEmitter(r, s) }
		if now, ok := s.ScriptedProcessingTime(); ok && now > c.now {
			c.now, c.deferredWork = now, send
			return c.broadcastTime(r, now)
		}
		return send(r)
	}
	return nil
}

// open opens the sources, with watermarks at the minimum timestamp.
func (c *scriptedSourceDriver) open(r *bundleContext) error {
	c.opened, c.now = true, model.MinTimestamp
	for _, stage := range scriptedStages(c.w.job) {
		t, err := c.w.job.Read(c.w.ctx, stage, 0)
		if err != nil {
			return err
		}
		s := &scriptedSource{Task: t, stage: stage, reportedCounts: map[*model.Node]engine.Counts{}}
		c.sources = append(c.sources, s)
		splits, err := c.w.listSplits(r, stage)
		if err != nil {
			return err
		}
		for _, split := range splits {
			if err := t.Add(split); err != nil {
				return err
			}
		}
		if err := c.sendBlocksAndWatermark(r, stage, nil, model.MinTimestamp); err != nil {
			return err
		}
	}
	return nil
}

// broadcastTime sends the processing time to all key groups.
func (c *scriptedSourceDriver) broadcastTime(r *bundleContext, now model.Timestamp) error {
	data := binary.AppendVarint([]byte{processingTimeMarker}, int64(now))
	for _, s := range c.w.job.Plan.Stages {
		if s.Head.Class != model.Exchange {
			continue
		}
		for g := range c.w.job.Groups {
			if err := r.send(c.outs[stageOutputName(c.w.job, s.ID, 0)], g, data); err != nil {
				return err
			}
		}
	}
	return nil
}

func decodeProcessingTime(b []byte) (model.Timestamp, error) {
	v, n := binary.Varint(b[1:])
	if n <= 0 {
		return 0, errors.New("distributed: corrupt processing time from the portable runner")
	}
	return model.Timestamp(v), nil
}

// sendToEmitter forwards a scripted source's output to its scriptedSourceEmitter.
func (c *scriptedSourceDriver) sendToEmitter(r *bundleContext, s *scriptedSource) error {
	result, err := s.FinishBundle()
	if err != nil {
		return err
	}
	s.VisitCounts(func(n *model.Node, now engine.Counts) {
		addCountMetrics(r, c.transformID, n, s.reportedCounts[n], now)
		s.reportedCounts[n] = now
	})
	return c.sendBlocksAndWatermark(r, s.stage, result.Blocks, result.Watermark)
}

func (c *scriptedSourceDriver) sendBlocksAndWatermark(r *bundleContext, stage int, list []blocks.Block, watermark model.Timestamp) error {
	data := binary.AppendVarint(nil, int64(watermark))
	for _, b := range list {
		data = binary.AppendUvarint(binary.AppendUvarint(data, uint64(b.Stage)), uint64(b.Group))
		data = fnapi.AppendBytes(binary.AppendVarint(data, int64(b.At)), b.Data)
	}
	return r.send(c.outs[scriptedSourceEmitterName(stage)], 0, data)
}

// Close closes the sources. It returns an error if a script has not finished.
func (c *scriptedSourceDriver) Close() error {
	var errs []error
	for _, s := range c.sources {
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// A scriptedSourceEmitter sends the output of a scripted test source downstream, and holds the watermark at the scripted time.
type scriptedSourceEmitter struct {
	w           *worker
	transformID string // transform ID
	outs        outputCollections
}

func (p *scriptedSourceEmitter) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[p.transformID].processElement(at, value)
}

func (p *scriptedSourceEmitter) begin(r *bundleContext) stepBundle {
	return scriptedSourceEmitterBundle{p, r}
}

type scriptedSourceEmitterBundle struct {
	*scriptedSourceEmitter
	bundle *bundleContext
}

func (p scriptedSourceEmitterBundle) processElement(_ int64, value []byte) error {
	_, data, err := decodeKeyedBlock(value)
	if err != nil {
		return err
	}
	watermark, n := binary.Varint(data)
	timer := &fnapi.Timer{Key: p.bundle.encodedKey(0), Tag: []byte("hold"), Fire: emitterHoldTimerTime + p.w.endTimerCount.Add(1), Hold: min(max(watermark/1000, fnapi.MinTime), emitterHoldTimerTime)}
	if model.Timestamp(watermark) == model.MaxTimestamp {
		timer.Hold = emitterHoldTimerTime
	}
	p.bundle.Set(p.transformID, eventTimeFamily, timer)
	var list []blocks.Block
	for data = data[n:]; len(data) > 0; {
		var b blocks.Block
		stage, n := binary.Uvarint(data)
		group, k := binary.Uvarint(data[n:])
		at, l := binary.Varint(data[n+k:])
		if b.Data, data, err = fnapi.CutBytes(data[n+k+l:]); err != nil {
			return err
		}
		b.Stage, b.Group, b.At = int(stage), int(group), model.Timestamp(at)
		list = append(list, b)
	}
	return p.bundle.sendBlocks(p.w.job, p.outs, list)
}

func (p scriptedSourceEmitterBundle) onTimer(*fnapi.Timer, string) error { return nil }

func (p scriptedSourceEmitterBundle) finish() error { return nil }
