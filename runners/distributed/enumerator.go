package distributed

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model/source"
)

// An unbounded source is translated to two stateful transforms: a split enumerator discovers its splits, and a reader reads
// them. It is not a splittable DoFn, because Flink permanently keeps state for every restriction that such a DoFn
// has read.
//
// Portable runners stop firing processing-time timers once the input has ended, so a keepAliveStep keeps the input open.

// keepAliveHold is the keepAliveStep's watermark hold. It is earlier than the firing times of all end-of-input timers.
const keepAliveHold = beforeEndOfInput - 1000

// saltedKeysMarker is the input element of a keepAliveStep in a job whose keys end with a salt (see keys.go). In a job
// with unsalted keys, that element is empty.
const saltedKeysMarker = "spread"

// A keepAliveStep is a splittable DoFn that keeps the input of an unbounded source open. It emits one empty block, which
// starts the split enumerator, and never finishes.
type keepAliveStep struct {
	transformID, inputName string
	outs                   outputCollections
	isOnFlink              bool
}

func newKeepAliveStep(w *worker, p transformPayload, id string, t *pipepb.PTransform) step {
	outs := outputCollections(t.GetOutputs())
	switch t.GetSpec().GetUrn() {
	case urnPairWithRestriction:
		if w.unsaltedKeys {
			return pairWithRestrictionStep{nil, outs}
		}
		return pairWithRestrictionStep{[]byte(saltedKeysMarker), outs}
	case urnSplitRestrictions:
		return initialRestrictionStep{outs}
	}
	return &keepAliveStep{id, soleInputName(t), outs, p.Flink}
}

// initialRestrictionStep pairs an element with the restriction "first", from which a splittable DoFn recognizes that it
// is called for the first time.
type initialRestrictionStep struct{ outs outputCollections }

func (s initialRestrictionStep) processElement(r *bundleContext, at int64, value []byte) error {
	element, _, err := decodeRestriction(value)
	if err != nil {
		return err
	}
	return r.emit(s.outs.soleCollection(), at, encodeSizedRestriction(element, []byte("first")))
}

func (s *keepAliveStep) processElement(r *bundleContext, at int64, value []byte) error {
	element, restriction, err := decodeRestriction(value)
	if err != nil {
		return err
	}
	next := []byte(keepAlivePrefix)
	if s.isOnFlink {
		next, err = renewKeepAlive(restriction, r.w.now())
		if err != nil {
			return err
		}
	}

	r.unsaltedKeys = len(element) == 0
	if string(restriction) == "first" {
		err = r.send(s.outs.soleCollection(), 0, nil)
	}
	r.Resume(&fnapi.BundleApplication{
		Transform: s.transformID, Input: s.inputName, Time: at, Value: encodeSizedRestriction(element, next),
		After: keepAliveInterval, Watermarks: s.outs.outputWatermarks(timestampFromMillis(keepAliveHold)),
	})
	return err
}

// A splitEnumeratorStep assigns the splits of a source to split groups, which the reader transform reads. It has one
// key, whose state holds the IDs of all splits ever assigned. It periodically polls a [source.Growing] for new splits,
// such as new Kafka partitions, so a restored job also finds splits that were added while it was stopped.
//
// A split group is a set of splits under one key of the reader, so the portable runner moves it only as a whole. No
// group starts empty, because Flink's watermark ignores tasks that have no split, and cannot move back when they get
// one. If splits may become idle, the watermark depends on all of them, so they form a single group.
type splitEnumeratorStep struct {
	w                          *worker
	stage                      int
	identity                   sourceIdentity
	transformID                string // transform ID
	outs                       outputCollections
	warnedAboutSplitAssignment atomic.Bool
	payload                    transformPayload
	sendsMarks                 bool         // the source's readers send marks
	isAwaited                  bool         // a side input waits for the source's load
	nextListing                atomic.Int64 // a model.Timestamp; used only if the timer fires more often
}

func newSplitEnumeratorStep(w *worker, p transformPayload, id string, outs outputCollections) *splitEnumeratorStep {
	marks := newMarkPlan(w.job)
	s := &splitEnumeratorStep{w: w, payload: p, stage: p.Stage, identity: w.sourceIdentityOf(p), transformID: id, outs: outs}
	s.sendsMarks = marks.sendsMarks(p.Stage)
	s.isAwaited = s.sendsMarks && marks.isAwaited[p.Stage]
	return s
}

func (s *splitEnumeratorStep) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[s.transformID].processElement(at, value)
}

func (s *splitEnumeratorStep) begin(r *bundleContext) stepBundle {
	return &splitEnumeratorBundle{splitEnumeratorStep: s, bundle: r}
}

// A splitEnumeratorBundle is the per-bundle state of a splitEnumeratorStep.
type splitEnumeratorBundle struct {
	*splitEnumeratorStep
	bundle                              *bundleContext
	isFirstBundle, processingTimerFired bool
}

func (b *splitEnumeratorBundle) processElement(int64, []byte) error {
	b.isFirstBundle = true
	return nil
}

func (b *splitEnumeratorBundle) onTimer(_ *fnapi.Timer, family string) error {
	b.processingTimerFired = b.processingTimerFired || family == processingTimeFamily
	return nil
}

const (
	// splitListingTimeout limits how long a source may take to list new splits. Listing blocks checkpoints.
	splitListingTimeout = 10 * time.Second
	// staticListInterval is the enumerator's timer interval for a source with a fixed set of splits. The timer keeps
	// running because the source may discover splits after an upgrade of the program.
	staticListInterval = time.Minute
	// minListingInterval is the minimum interval between the split listings that release held watermarks (see discovery.go).
	// Each listing costs the reader a bundle.
	minListingInterval = time.Second
)

// splitEnumeratorState is the decoded state of a splitEnumeratorStep.
type splitEnumeratorState struct {
	splitGroupCount int // number of split groups; 0 until there are splits
	knownSplitIDs   map[string]bool
}

func (b *splitEnumeratorBundle) finish() error {
	if !b.isFirstBundle && !b.processingTimerFired {
		return nil
	}
	spec := b.identity.sourceNode.Spec.(engine.SourceSpec)
	growing := engine.GrowingSourceOf(spec)
	key := b.bundle.encodedKey(0)
	bag := fnapi.Bag{Transform: b.transformID, Cell: logStateID, Key: key}
	state, err := b.readState(bag)
	if err != nil {
		return err
	}
	var list []source.Split
	startedAt, complete := b.w.now(), true
	isEarly := int64(startedAt) < b.nextListing.Load()
	switch {
	case b.isFirstBundle && len(state.knownSplitIDs) > 0:
		return errNotRestored
	case b.isFirstBundle:
		if list, err = b.w.listSplits(b.bundle, b.stage); err != nil {
			return err
		}
		b.bundle.AppendToBag(bag, fnapi.AppendBytes(nil, b.identity.appendPrefix(nil)))
	case isEarly:
		complete = false
	case growing != nil:
		list, complete = b.discoverSplits(growing, state.knownSplitIDs)
	}
	needsSingleGroup := engine.IdleTimeout(spec) > 0 || engine.MaxWatermarkDrift(spec) > 0
	if needsSingleGroup && state.splitGroupCount > 1 && !b.warnedAboutSplitAssignment.Swap(true) {
		b.bundle.Logger(b.transformID).Warn("IdleAfter or MaxDrift was added to a source whose splits are already assigned to several tasks. Each task considers only its own splits, so windows may wait for idle splits; start a new job to fix this", "source", b.identity.sourceNode.Name, "tasks", state.splitGroupCount)
	}
	if len(list) > 0 && state.splitGroupCount == 0 {
		if state.splitGroupCount = min(len(list), b.w.job.Groups); needsSingleGroup {
			state.splitGroupCount = 1
		}
		b.bundle.AppendToBag(bag, fnapi.AppendBytes(nil, binary.AppendUvarint(nil, uint64(state.splitGroupCount))))
	}
	if err := b.assignSplits(bag, list, state); err != nil {
		return err
	}
	if err := b.requestMarks(state.splitGroupCount, growing != nil); err != nil {
		return err
	}
	if b.isFirstBundle || len(list) > 0 && len(state.knownSplitIDs) == 0 {
		hold := int64(beforeEndOfInput) // once there are splits, their readers hold back the watermark instead
		if growing != nil && len(list) == 0 {
			hold = fnapi.MinTime
		}
		b.bundle.Set(b.transformID, eventTimeFamily, b.w.endOfInputTimer(key, hold))
	}
	every := staticListInterval
	if growing != nil {
		every = growing.RefreshEvery()
	}
	if interval := engine.DiscoveryInterval(spec); interval > 0 {
		every = min(every, max(interval, minListingInterval))
		for g := 0; g < state.splitGroupCount && complete; g++ {
			if err := b.bundle.send(b.outs.soleCollection(), g, appendSplit(nil, listingConfirmationSplit(startedAt))); err != nil {
				return err
			}
		}
	}
	if b.isAwaited && every > restartCheckInterval {
		if !isEarly {
			b.nextListing.Store(int64(startedAt.Add(every)))
		}
		every = restartCheckInterval
	}
	b.bundle.Set(b.transformID, processingTimeFamily, b.w.processingTimeTimer(key, every))
	return nil
}

// assignSplits sends splits to their groups. A group's splits are sent in one block, so that none is read before the
// others arrive.
func (b *splitEnumeratorBundle) assignSplits(bag fnapi.Bag, list []source.Split, state splitEnumeratorState) error {
	groups := map[int][]byte{}
	for i, split := range list {
		g := (len(state.knownSplitIDs) + i) % state.splitGroupCount
		groups[g] = appendSplit(groups[g], split)
		b.bundle.AppendToBag(bag, fnapi.AppendBytes(nil, []byte(split.ID)))
	}
	for _, g := range sortedKeys(groups) {
		if err := b.bundle.send(b.outs.soleCollection(), g, groups[g]); err != nil {
			return err
		}
	}
	return nil
}

// readState reads the enumerator's state.
func (b *splitEnumeratorBundle) readState(bag fnapi.Bag) (splitEnumeratorState, error) {
	state := splitEnumeratorState{knownSplitIDs: map[string]bool{}}
	data, err := b.bundle.Get(bag).Bytes()
	for i := 0; err == nil && len(data) > 0; i++ {
		var entry []byte
		if entry, data, err = fnapi.CutBytes(data); err != nil {
			return state, fmt.Errorf("distributed: corrupt split IDs from the portable runner: %w", err)
		}
		switch i {
		case 0:
			_, err = b.identity.checkAndStripPrefix(entry)
		case 1:
			groups, _ := binary.Uvarint(entry)
			state.splitGroupCount = max(1, int(groups))
		default:
			state.knownSplitIDs[string(entry)] = true
		}
	}
	return state, err
}

// discoverSplits polls a source for new splits. A failure is logged and retried at the next interval.
func (b *splitEnumeratorBundle) discoverSplits(growing source.Growing, known map[string]bool) (newSplits []source.Split, complete bool) {
	ctx, cancel := context.WithTimeout(b.bundle.Context(), splitListingTimeout)
	defer cancel()
	var list []source.Split
	err := engine.CallWithRecover(func() (err error) {
		list, err = growing.NewSplits(ctx, func(id string) bool { return known[id] })
		return err
	})
	b.w.outages.Observe(b.identity.sourceNode.Name, err)
	if err != nil {
		b.bundle.Logger(b.transformID).Warn("listing new splits failed; they are not read until a retry succeeds", "source", b.identity.sourceNode.Name, "error", err, "in", growing.RefreshEvery())
		return nil, false
	}
	added := map[string]bool{}
	for _, split := range list {
		if !known[split.ID] && !added[split.ID] {
			added[split.ID] = true
			newSplits = append(newSplits, split)
			b.bundle.Logger(b.transformID).Info("discovered a new split", "source", b.identity.sourceNode.Name, "split", split.ID)
		}
	}
	return newSplits, true
}
