package fnengine

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// The protocol's minimum and maximum timestamps.
const (
	minTime = math.MinInt64 / 1000
	maxTime = math.MaxInt64 / 1000
)

// An executableStage is a stage that workers run: a transform, possibly fused with flattens. It holds the stage's pending
// elements, timers and watermarks.
type executableStage struct {
	id               string
	transform        string // the transform that owns the state, timers and outputs
	desc             *fnpb.ProcessBundleDescriptor
	encodedValueSize func([]byte) int // length of the first encoded value
	keyed            bool
	timerFamilies    map[string]bool               // timer families; true for processing time
	sinkCollections  map[string]string             // output collection by sink port
	sinkConsumers    map[string][]*executableStage // consumers by sink port
	producers        []*executableStage

	pending []*element
	timers  map[timerID]*pendingTimer
	// inputWatermark and outputWatermark are the input and output watermarks.
	inputWatermark, outputWatermark int64
	// workerByKey maps each key to its worker. cacheTokens maps each worker to its cache token, which may be nil.
	workerByKey map[string]int
	cacheTokens map[int][]byte
}

// An element is a pending input element. Elements with the same key and producer stay in order, as on every real
// runner; others may be reordered.
type element struct {
	producer  *executableStage
	timestamp int64
	value     []byte
	// watermarkHold is a lower bound on the element's output timestamps. earliestDeliveryTime is the earliest
	// processing time at which the element may be delivered.
	watermarkHold, earliestDeliveryTime int64
}

type timerID struct{ key, family, tag string }

// A pendingTimer is a timer that has been set and has not fired.
type pendingTimer struct {
	timerID
	fireTime, watermarkHold int64
}

// firingWatermark returns the watermark at which an event-time timer fires.
func (t *pendingTimer) firingWatermark(flink bool) int64 {
	if flink {
		return t.fireTime + 1
	}
	return t.fireTime
}

// keyOf returns an element's key, or "" if the stage is not keyed.
func (e *executableStage) keyOf(x *element) string {
	if !e.keyed {
		return ""
	}
	n, k := binary.Uvarint(x.value)
	return string(x.value[k : k+int(n)])
}

// hasInputEnded reports whether the input is exhausted.
func (e *executableStage) hasInputEnded() bool {
	return e.inputWatermark == maxTime && len(e.pending) == 0
}

// firableTimers returns the timers that may fire, grouped by key and sorted by time.
func (e *executableStage) firableTimers(now int64, flink bool) map[string][]*pendingTimer {
	due := map[string][]*pendingTimer{}
	for _, t := range e.timers {
		ready := t.firingWatermark(flink) <= e.inputWatermark
		if e.timerFamilies[t.family] {
			ready = t.fireTime <= now && !(flink && e.hasInputEnded())
		}
		if ready {
			due[t.key] = append(due[t.key], t)
		}
	}
	for _, list := range due {
		slices.SortFunc(list, func(a, b *pendingTimer) int {
			return cmp.Or(cmp.Compare(a.fireTime, b.fireTime), cmp.Compare(a.family, b.family), cmp.Compare(a.tag, b.tag))
		})
	}
	return due
}

// maxInputWatermark returns how far the input watermark may advance: to the minimum of the upstream watermarks and the
// pending elements' holds.
func (e *executableStage) maxInputWatermark() int64 {
	at := int64(maxTime)
	for _, u := range e.producers {
		at = min(at, u.outputWatermark)
	}
	for _, x := range e.pending {
		at = min(at, x.watermarkHold)
	}
	return at
}

// advanceOutputWatermark advances the output watermark, subject to timer holds, and reports whether it moved.
func (e *executableStage) advanceOutputWatermark() bool {
	at := e.inputWatermark
	for _, t := range e.timers {
		at = min(at, t.watermarkHold)
	}
	before := e.outputWatermark
	e.outputWatermark = max(e.outputWatermark, at)
	return e.outputWatermark > before
}

// enqueueElement enqueues the first encoded element in b and returns the remaining bytes.
func (e *executableStage) enqueueElement(from *executableStage, b []byte, hold, clock int64) (rest []byte) {
	d := &decoder{b}
	at := d.readTime()
	d.expectBytes("windows and pane", 0, 0, 0, 1, 0x0f)
	value := d.readBytes(e.encodedValueSize(d.b))
	e.pending = append(e.pending, &element{producer: from, timestamp: at, value: slices.Clone(value), watermarkHold: max(at, hold), earliestDeliveryTime: clock})
	return d.b
}
