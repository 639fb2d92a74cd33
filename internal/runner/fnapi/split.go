package fnapi

import (
	"math"
	"sync"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// readPosition tracks a bundle's current element and the point at which its input was split.
type readPosition struct {
	splittable bool // the stage is stateless, and has only one port, so its elements can be numbered

	mu                 sync.Mutex
	index              int64 // index of the current element, from 0
	started            bool
	wasSplit           bool
	firstResidualIndex int64 // index of the first element that was split off, if wasSplit
	notProcessing      bool  // no element is being processed
}

// advance moves to the next element. It returns false if that element was split off.
func (r *readPosition) advance() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notProcessing = false
	if next := r.nextIndex(); r.wasSplit && next >= r.firstResidualIndex {
		r.notProcessing = true
		return false
	}
	if r.started {
		r.index++
	}
	r.started = true
	return true
}

func (r *readPosition) nextIndex() int64 {
	if !r.started {
		return 0
	}
	return r.index + 1
}

func (r *readPosition) finishElement() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notProcessing = true
}

// elementsRead returns the number of elements read.
func (r *readPosition) elementsRead() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nextIndex()
}

// handleSplitRequest handles a split request. The response is empty if the input cannot be split.
func (b *Bundle) handleSplitRequest(want *fnpb.ProcessBundleSplitRequest) *fnpb.ProcessBundleSplitResponse {
	empty := &fnpb.ProcessBundleSplitResponse{}
	if !b.readPos.splittable || len(want.GetDesiredSplits()) != 1 {
		return empty
	}
	for port, d := range want.GetDesiredSplits() {
		if b.desc.In[port] == nil {
			break
		}
		b.readPos.mu.Lock()
		defer b.readPos.mu.Unlock()
		if got := b.readPos.split(d); got != nil {
			got.ChannelSplits[0].TransformId = port
			return got
		}
	}
	return empty
}

// split keeps the requested fraction of the remaining work. The current element is kept whole.
func (r *readPosition) split(d *fnpb.ProcessBundleSplitRequest_DesiredSplit) *fnpb.ProcessBundleSplitResponse {
	fraction := d.GetFractionOfRemainder()
	if math.IsNaN(fraction) {
		return nil
	}
	fraction = min(max(fraction, 0), 1)
	next := r.nextIndex()
	size := max(d.GetEstimatedInputElements(), next)
	if r.wasSplit {
		size = min(size, r.firstResidualIndex)
	}
	var left float64 // unprocessed fraction of the current element
	if r.started && !r.notProcessing {
		left = 1
	}
	keepSize := fraction * (left + float64(size-next))
	at := next + int64(math.Round(max(keepSize-left, 0)))
	if at = nextAllowedSplitPoint(d.GetAllowedSplitPoints(), max(at, next)); at < next || at >= size {
		return nil
	}
	r.wasSplit, r.firstResidualIndex = true, at
	return &fnpb.ProcessBundleSplitResponse{ChannelSplits: []*fnpb.ProcessBundleSplitResponse_ChannelSplit{{
		LastPrimaryElement: at - 1, FirstResidualElement: at,
	}}}
}

// nextAllowedSplitPoint returns the first allowed point that is not before at, or -1. An empty list
// allows all points.
func nextAllowedSplitPoint(allowed []int64, at int64) int64 {
	if len(allowed) == 0 {
		return at
	}
	best := int64(-1)
	for _, p := range allowed {
		if p >= at && (best < 0 || p < best) {
			best = p
		}
	}
	return best
}
