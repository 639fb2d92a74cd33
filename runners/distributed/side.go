package distributed

import (
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
)

// watermarkMarker is the first byte of a block that carries the watermark of a side input instead of encoded elements.
// A block of elements starts with the index of the stage input that it is for.
const watermarkMarker = 0xff

func appendWatermark(b []byte, port int, watermark model.Timestamp) []byte {
	return binary.AppendVarint(append(b, watermarkMarker, byte(port)), int64(watermark))
}

func decodeWatermark(b []byte) (port int, watermark model.Timestamp, err error) {
	if len(b) > 2 {
		if v, n := binary.Varint(b[2:]); n > 0 {
			return int(b[1]), model.Timestamp(v), nil
		}
	}
	return 0, 0, errors.New("distributed: corrupt watermark from the portable runner")
}

// sideInputStep forwards the blocks (batches of encoded elements) of a side input, and sends the side input's watermark
// in separate blocks. This is needed because the portable runner tracks only the minimum watermark over all inputs of a
// stage. An element that waits for a side input would otherwise wait until the main input ended.
//
// Elements and watermarks are sent through the same collection, so a watermark never overtakes an element.
type sideInputStep struct {
	w           *worker
	payload     transformPayload
	transformID string // transform ID
	outs        outputCollections
}

func (s *sideInputStep) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[s.transformID].processElement(at, value)
}

func (s *sideInputStep) begin(r *bundleContext) stepBundle {
	return &sideInputBundle{sideInputStep: s, bundle: r, firedTimers: map[int]firedSideInputTimers{}}
}

// A sideInputBundle is the per-bundle state of a sideInputStep.
type sideInputBundle struct {
	*sideInputStep
	bundle       *bundleContext
	newKeyGroups []int // key groups for which this is the first bundle
	firedTimers  map[int]firedSideInputTimers
}

// firedSideInputTimers records the timers of a key group that fired in a bundle.
type firedSideInputTimers struct {
	watermark int64
	tags      []string
}

func (b *sideInputBundle) processElement(_ int64, value []byte) error {
	g, data, err := decodeKeyedBlock(value)
	if err != nil {
		return err
	}
	if len(data) == 0 {
		b.newKeyGroups = append(b.newKeyGroups, g)
		return nil
	}
	if data[0] == resumeMarker {
		notes, err := b.bundle.readNotes(b.transformID, g)
		if err != nil {
			return err
		}
		if len(notes) == 0 { // the step may be new; setting its timers again only delays the watermark
			b.bundle.addNote(b.transformID, g, "started")
			b.newKeyGroups = append(b.newKeyGroups, g)
		}
	}
	return b.bundle.send(b.outs.soleCollection(), g, data)
}

func (b *sideInputBundle) onTimer(timer *fnapi.Timer, _ string) error {
	g, err := keyGroupOfTimer(timer)
	if err != nil {
		return err
	}
	f, ok := b.firedTimers[g]
	if !ok {
		f.watermark = fnapi.MinTime
	}
	f.watermark = max(f.watermark, b.payload.watermarkImpliedBy(timer))
	f.tags = append(f.tags, string(timer.Tag))
	b.firedTimers[g] = f
	return nil
}

func (b *sideInputBundle) finish() error {
	l := newWatermarkTimerSet(b.w.watermarkResolution)
	for _, g := range b.newKeyGroups {
		l.setInitialTimers(b.timerSetter(g))
		b.bundle.Set(b.transformID, eventTimeFamily, b.w.endOfInputTimer(b.bundle.encodedKey(g), beforeEndOfInput))
	}
	for _, g := range sortedKeys(b.firedTimers) {
		f := b.firedTimers[g]
		watermark := timestampFromMillis(f.watermark)
		if f.watermark >= fnapi.EndOfGlobalWindow {
			watermark = model.MaxTimestamp
		}
		for _, tag := range f.tags {
			l.rescheduleTimer(tag, f.watermark, b.timerSetter(g))
		}
		if err := b.bundle.send(b.outs.soleCollection(), g, appendWatermark(nil, b.payload.Port, watermark)); err != nil {
			return err
		}
	}
	return nil
}

// timerSetter returns a function that sets timers of a key group.
func (b *sideInputBundle) timerSetter(g int) func(tag string, fire int64) {
	key := b.bundle.encodedKey(g)
	return func(tag string, watermark int64) {
		b.bundle.Set(b.transformID, eventTimeFamily, b.payload.watermarkTimer(key, tag, watermark))
	}
}
