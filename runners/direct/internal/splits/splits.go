// Package splits assigns the splits of a source to its tasks.
//
// If a source is unbounded or [source.Concurrent], all its splits are read at once, and each split stays with its task.
// The tasks of other sources take one split at a time, in event-time order (order.go). When no split is left, busy
// tasks share their splits with idle tasks (share.go).
//
// An [Assigner] has its own lock, and makes no outside calls while holding it, so the scheduler may call it under
// the scheduler's lock.
//
// Invariant: a checkpoint contains every split that was assigned to a task before the barrier, either with its position
// or marked as ended. All other splits are read from the start after a restart, and nothing in the checkpoint derives
// from them.
package splits

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// An Assigner assigns the splits of one source to its tasks, which are identified by index.
type Assigner struct {
	source           *model.Node
	isScriptedSource bool
	notReplayable    bool           // the source loses elements if a split is reopened
	assignsOnDemand  bool           // tasks take one split at a time
	growingSource    source.Growing // nil if the source gets no more splits
	firstListedAt    time.Time      // when the source first listed its splits; zero if unknown

	mu sync.Mutex
	// These fields are used if tasks take one split at a time.
	unstartedSplits    []source.Split   // not read by any task so far
	splitRanges        []SplitRange     // the unstarted splits as compact split ranges, in order
	unassignedSize     int64            // total size of all unassigned splits, started or not
	startedSplits      startedSplitHeap // unassigned splits that a task has already started
	seq                int              // sequence number of the last started split
	readers            []readerState    // by task
	requestedResiduals int              // residual splits requested from tasks
	// These fields are used if all splits are read at once, so that each split stays with its task.
	assignedByTask [][]source.Split // by task, until the task takes them
	assignedCount  int              // total splits assigned
	nextTask       int              // the task that gets the next split
	// knownSplitIDs has the IDs of all splits that an unbounded source ever had. It is nil for a bounded source.
	knownSplitIDs map[string]bool
	// taskWatermarks holds each task's last engine.Source.SlowestWatermark. MinTimestamp means unknown.
	taskWatermarks []model.Timestamp
}

// NewAssignerFromListing lists the splits of the source node n, and returns an Assigner that distributes them among the
// source's tasks.
func NewAssignerFromListing(ctx context.Context, n *model.Node, tasks int, now time.Time) (*Assigner, error) {
	d := newAssigner(n, tasks, now)
	hint := tasks
	if d.assignsOnDemand {
		const perTask = 4 // several splits per task balance the load
		hint *= perTask
	}
	var list []source.Split
	err := engine.CallWithRecover(func() (err error) {
		list, err = n.Spec.(engine.SourceSpec).Splits(ctx, hint)
		return err
	})
	if err != nil {
		return nil, &model.SourceError{Transform: n.Name, Site: n.Site, Err: fmt.Errorf("listing its splits: %w", err)}
	}
	d.assignAll(list)
	return d, nil
}

// CheckpointedSplits is the checkpointed state of a source's splits.
type CheckpointedSplits struct {
	Splits []source.Split
	// Folds are the split ranges that [ExpandSplitRanges] returned with Splits.
	Folds []SplitRange
	// Tasks holds the index of the task that was reading each split, or is empty if tasks take one split at a time. Of is
	// the number of tasks.
	Tasks []int
	Of    int
	// Ended are the IDs of the splits that were read to their end.
	Ended []string
	// Listed is when the source first listed its splits.
	Listed time.Time
}

// NewAssignerFromCheckpoint returns an Assigner for the checkpointed splits of the source node n.
func NewAssignerFromCheckpoint(n *model.Node, tasks int, from CheckpointedSplits) *Assigner {
	d := newAssigner(n, tasks, from.Listed)
	d.splitRanges = from.Folds
	if !d.restoreAssignments(from) {
		d.assignAll(from.Splits)
	}
	if d.knownSplitIDs != nil {
		for _, id := range from.Ended {
			d.knownSplitIDs[id] = true
		}
	}
	return d
}

func newAssigner(n *model.Node, tasks int, listed time.Time) *Assigner {
	spec := n.Spec.(engine.SourceSpec)
	d := &Assigner{
		source: n, isScriptedSource: spec.Lockstep(), notReplayable: engine.NotReplayableReason(spec) != "", assignsOnDemand: !engine.ReadsSplitsConcurrently(spec),
		growingSource: engine.GrowingSourceOf(spec), firstListedAt: listed,
		assignedByTask: make([][]source.Split, tasks), taskWatermarks: slices.Repeat([]model.Timestamp{model.MinTimestamp}, tasks),
	}
	if !spec.Bounded() {
		d.knownSplitIDs = map[string]bool{}
	}
	if d.assignsOnDemand {
		d.readers = make([]readerState, tasks)
	}
	return d
}

func (d *Assigner) assignAll(list []source.Split) {
	if d.assignsOnDemand {
		d.unstartedSplits = list
		for _, x := range list {
			d.unassignedSize += x.Size
		}
		return
	}
	for _, x := range list {
		d.assignRoundRobin(x)
	}
}

// assignRoundRobin assigns a split of a concurrent source, round-robin.
func (d *Assigner) assignRoundRobin(x source.Split) {
	if d.knownSplitIDs != nil {
		d.knownSplitIDs[x.ID] = true
	}
	d.assignedByTask[d.nextTask] = append(d.assignedByTask[d.nextTask], x)
	d.nextTask = (d.nextTask + 1) % len(d.assignedByTask)
	d.assignedCount++
}

// AssignedCount returns how many splits of a concurrent source have been assigned to tasks.
func (d *Assigner) AssignedCount() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.assignedCount
}

// restoreAssignments assigns each checkpointed split to its previous task, so that the split's later elements do not
// overtake elements that are still buffered in that task. It returns false if the parallelism has changed.
func (d *Assigner) restoreAssignments(from CheckpointedSplits) bool {
	if d.assignsOnDemand || from.Of != len(d.assignedByTask) || len(from.Tasks) != len(from.Splits) {
		return false
	}
	for i, x := range from.Splits {
		d.nextTask = from.Tasks[i]
		d.assignRoundRobin(x)
	}
	d.nextTask = len(from.Splits) % len(d.assignedByTask)
	return true
}

// GrowingSource returns the source if it discovers splits while being read, or nil.
func (d *Assigner) GrowingSource() source.Growing { return d.growingSource }

// AssignNewSplits assigns the new splits of a growing source, and returns their IDs.
func (d *Assigner) AssignNewSplits(ctx context.Context) (added []string, err error) {
	var list []source.Split
	err = engine.CallWithRecover(func() (err error) {
		list, err = d.growingSource.NewSplits(ctx, d.isSplitKnown)
		return err
	})
	if err != nil {
		return nil, &model.SourceError{Transform: d.source.Name, Site: d.source.Site, Err: fmt.Errorf("listing its new splits: %w", err)}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, x := range list {
		if !d.knownSplitIDs[x.ID] {
			d.assignRoundRobin(x)
			added = append(added, x.ID)
		}
	}
	return added, nil
}

func (d *Assigner) isSplitKnown(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.knownSplitIDs[id]
}

// HasNewSplits reports whether a task of a growing source has newly assigned splits.
func (d *Assigner) HasNewSplits(task int) bool {
	return d.growingSource != nil && d.HasMoreSplits(task)
}

// An Assignment is the next work of a task. An assignment without splits ends the task, unless Wait is set.
type Assignment struct {
	Splits []source.Split
	Floor  model.Timestamp // upper bound for the task's watermark
	Wait   bool            // wait for another task to share its split, or for new splits
	Probe  bool            // read the split's first elements to learn its event times
	Again  bool            // the split was probed before, and the elements read then are already counted
}

// NextAssignment returns the next assignment of a task.
func (d *Assigner) NextAssignment(task int) Assignment {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.assignsOnDemand {
		list := d.assignedByTask[task]
		d.assignedByTask[task] = nil
		return Assignment{Splits: list, Floor: model.MaxTimestamp, Wait: len(list) == 0 && d.growingSource != nil}
	}
	r := &d.readers[task]
	*r = readerState{}
	var next Assignment
	switch {
	case len(d.unstartedSplits) > 0:
		next.Splits = d.unstartedSplits[:1:1]
		d.unstartedSplits, d.unassignedSize = d.unstartedSplits[1:], d.unassignedSize-d.unstartedSplits[0].Size
		next.Probe = !d.isScriptedSource && !d.notReplayable && d.unassignedCount() > d.idleTaskCount(task)
		*r = readerState{reading: true, maybeSplittable: !d.isScriptedSource, watermark: model.MinTimestamp, initialWatermark: model.MinTimestamp}
	case len(d.startedSplits) > 0:
		x := d.popLowestWatermarkSplit()
		d.unassignedSize -= x.Size
		next.Splits, next.Again = []source.Split{x.Split}, x.alreadyCounted
		*r = readerState{reading: true, maybeSplittable: true, watermark: x.watermark, initialWatermark: x.watermark}
	default:
		r.needsWork = d.canAnyTaskShareSplit()
		next.Wait = r.needsWork
	}
	next.Floor = d.minPendingWatermark(task)
	return next
}

// unassignedCount returns the number of unassigned splits.
func (d *Assigner) unassignedCount() int { return len(d.unstartedSplits) + len(d.startedSplits) }

// HasMoreSplits reports whether there is a split left for a task to read.
func (d *Assigner) HasMoreSplits(task int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unassignedCount()+len(d.assignedByTask[task]) > 0
}

// MinPendingWatermark returns the lowest watermark of the splits that the task may still receive: unassigned ones, and
// those that other tasks may share.
func (d *Assigner) MinPendingWatermark(task int) model.Timestamp {
	if !d.assignsOnDemand {
		return model.MaxTimestamp
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.minPendingWatermark(task)
}

func (d *Assigner) minPendingWatermark(task int) model.Timestamp {
	low := d.minUnassignedWatermark()
	for i := range d.readers {
		if r := &d.readers[i]; i != task && r.maybeSplittable {
			low = min(low, r.watermark)
		}
	}
	return low
}

// UnassignedSize returns the total size and the number of the unassigned splits.
func (d *Assigner) UnassignedSize() (size int64, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unassignedSize, d.unassignedCount()
}

// UnreadSplits is the checkpointed state of a source, apart from the splits being read.
type UnreadSplits struct {
	Splits   []source.Split
	Assigned [][]source.Split // by task; used only if splits are permanently assigned to tasks
	Known    []string         // the IDs of all splits that an unbounded source ever had
	Listed   time.Time
}

// UnreadSplits returns the splits that no task is reading.
func (d *Assigner) UnreadSplits() UnreadSplits {
	d.mu.Lock()
	defer d.mu.Unlock()
	u := UnreadSplits{Splits: d.compactedUnreadSplits(), Known: slices.Sorted(maps.Keys(d.knownSplitIDs)), Listed: d.firstListedAt}
	for _, x := range d.startedSplits {
		u.Splits = append(u.Splits, x.Split)
	}
	if !d.assignsOnDemand {
		u.Assigned = slices.Clone(d.assignedByTask)
	}
	return u
}

// RecordTaskWatermark records the lowest watermark of a task's splits, for watermark alignment.
func (d *Assigner) RecordTaskWatermark(task int, watermark model.Timestamp) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.taskWatermarks[task] = watermark
}

// MinWatermarkOfOtherTasks returns the lowest watermark of the other tasks' splits.
func (d *Assigner) MinWatermarkOfOtherTasks(task int) model.Timestamp {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := model.MaxTimestamp
	for i, b := range d.taskWatermarks {
		if i != task {
			w = min(w, b)
		}
	}
	return w
}
