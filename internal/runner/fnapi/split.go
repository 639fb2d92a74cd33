package fnapi

import (
	"math"
	"slices"
	"sync"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// A Splitter splits off part of the element being processed. It is called from a goroutine other than the bundle's,
// and Next blocks during the call. A Splitter must not call the bundle's methods.
type Splitter interface {
	// Progress returns the completed fraction of the element, from 0 to 1.
	Progress() float64
	// Split keeps the given fraction of the remaining work as the primary and returns the rest as the residual. It
	// may decline by returning false.
	Split(fraction float64) (primary, residual []*BundleApplication, ok bool)
}

// readPosition tracks a bundle's current element and the point at which its input was split.
type readPosition struct {
	splittable bool // there is only one port, so its elements can be numbered

	mu                 sync.Mutex
	index              int64 // index of the current element, from 0
	started            bool
	wasSplit           bool
	firstResidualIndex int64 // index of the first element that was split off, if wasSplit
	notProcessing      bool  // no element is being processed
	splitter           Splitter
}

// SetSplitter registers a Splitter for the element that Next has just returned. It applies until the next call to
// Next.
func (b *Bundle) SetSplitter(s Splitter) {
	b.readPos.mu.Lock()
	defer b.readPos.mu.Unlock()
	b.readPos.splitter = s
}

// advance moves to the next element. It returns false if that element was split off.
func (r *readPosition) advance() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.splitter, r.notProcessing = nil, false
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
	r.splitter, r.notProcessing = nil, true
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

// split keeps the requested fraction of the remaining work. If the split point is within the current element,
// the element is split if possible, or else kept whole.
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
	allowed := func(at int64) bool {
		p := d.GetAllowedSplitPoints()
		return len(p) == 0 || slices.Contains(p, at)
	}
	var left float64 // unprocessed fraction of the current element
	if r.started && !r.notProcessing {
		left = 1
		if r.splitter != nil {
			left = 1 - min(max(r.splitter.Progress(), 0), 1)
		}
	}
	keepSize := fraction * (left + float64(size-next))
	if keepSize < left && r.splitter != nil && allowed(r.index) && allowed(r.index+1) {
		if primary, residual, ok := r.splitter.Split(keepSize / left); ok {
			return r.splitElement(primary, residual)
		}
	}
	at := next + int64(math.Round(max(keepSize-left, 0)))
	if at = nextAllowedSplitPoint(d.GetAllowedSplitPoints(), max(at, next)); at < next || at >= size {
		return nil
	}
	r.wasSplit, r.firstResidualIndex = true, at
	return &fnpb.ProcessBundleSplitResponse{ChannelSplits: []*fnpb.ProcessBundleSplitResponse_ChannelSplit{{
		LastPrimaryElement: at - 1, FirstResidualElement: at,
	}}}
}

func (r *readPosition) splitElement(primary, residual []*BundleApplication) *fnpb.ProcessBundleSplitResponse {
	r.wasSplit, r.firstResidualIndex = true, r.index+1
	out := &fnpb.ProcessBundleSplitResponse{ChannelSplits: []*fnpb.ProcessBundleSplitResponse_ChannelSplit{{
		LastPrimaryElement: r.index - 1, FirstResidualElement: r.index + 1,
	}}}
	for _, a := range primary {
		out.PrimaryRoots = append(out.PrimaryRoots, a.toProto())
	}
	for _, a := range residual {
		out.ResidualRoots = append(out.ResidualRoots, a.toDelayedProto())
	}
	return out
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
