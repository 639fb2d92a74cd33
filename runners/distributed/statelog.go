package distributed

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/fnapi"
)

const (
	// minCompactionBytes is the minimum size at which a state log is compacted, provided that it has doubled since the last
	// compaction.
	minCompactionBytes = 64 << 10
	// maxGrowthBeforeCompaction is the number of bytes by which a large state log may grow between compactions.
	maxGrowthBeforeCompaction = 256 << 20
	// maxStateBytes limits the size of a compacted state log, so that the log can still grow without exceeding the
	// runner's limit for bag state.
	maxStateBytes = fnapi.MaxBagBytes - 2*maxGrowthBeforeCompaction
)

// A stateLog is the state of one task, as a bag of the portable runner. Each value of the bag has whole log entries.
type stateLog struct {
	bundle *bundleContext // the bundle that is using the task
	bag    fnapi.Bag
	stage  *plan.Stage
	group  int

	bytes          int // the current length
	restoredBytes  int // the length before the task was opened
	compactedBytes int // the last known length after compaction

	// These fields are set only under a memory budget; see spill.go.
	table         scratchTable
	isOnlyInTable bool // the bag only marks the state as unsaved
}

// A savedTaskReader returns the state that a task has just restored.
type savedTaskReader func() (*blocks.SavedTask, error)

// open restores the task. If mayStayUnsaved is set, a new task keeps its state in the worker.
func (l *stateLog) open(job *blocks.Job, mayStayUnsaved bool) (task *blocks.Task, _ savedTaskReader, _ error) {
	w := l.bundle.w
	if w.spill != nil {
		return l.openSpilling(job, mayStayUnsaved)
	}
	log, err := l.read()
	if err != nil {
		return nil, nil, err
	}
	if mayStayUnsaved && l.bytes == 0 {
		task, err = job.OpenInMemory(w.ctx, l.stage.ID, l.group)
	} else {
		task, err = job.Open(w.ctx, l.stage.ID, l.group, log...)
	}
	if err != nil {
		return nil, nil, err
	}
	l.compactedBytes = task.Live
	return task, func() (*blocks.SavedTask, error) { return blocks.ReadSavedTask(l.stage, l.group, log, nil) }, nil
}

func (l *stateLog) read() ([][]byte, error) {
	chunks, err := readChunks(l.bundle, l.bag)
	for _, chunk := range chunks {
		l.restoredBytes += len(chunk)
	}
	l.bytes = l.restoredBytes
	return chunks, err
}

// finishBundle ends the task's bundle, and saves its changes.
func (l *stateLog) finishBundle(task *blocks.Task) (blocks.BundleResult, error) {
	if l.table != nil {
		return l.finishSpillingBundle(task)
	}
	compacts := l.needsCompaction()
	if compacts {
		task.RequestFullSnapshot()
	}
	result, err := task.FinishBundle()
	if err != nil || len(result.Log) == 0 {
		return result, err
	}
	if !compacts {
		l.append(result.Log)
		return result, nil
	}
	l.clear()
	return result, l.appendSnapshot(result.Log)
}

func (l *stateLog) needsCompaction() bool {
	return l.bytes >= max(minCompactionBytes, min(2*l.compactedBytes, l.compactedBytes+maxGrowthBeforeCompaction))
}

func (l *stateLog) clear() {
	l.bundle.Clear(l.bag)
	l.bytes = 0
	l.compactedBytes = 0
}

func (l *stateLog) append(entries []byte) {
	l.bytes += len(entries)
	l.bundle.AppendToBag(l.bag, fnapi.AppendBytes(nil, entries))
	if l.table != nil {
		l.awaitRunner(len(entries))
	}
}

// appendSnapshot appends a part of the snapshot that replaces a cleared log.
func (l *stateLog) appendSnapshot(entries []byte) error {
	l.compactedBytes += len(entries)
	if l.compactedBytes > maxStateBytes {
		head := l.stage.Head
		return fmt.Errorf("%v: %s: the state of key group %d would exceed %d bytes and could not be read back: start a new job with more key groups (-key-groups, or distributed.Runner.KeyGroups), or store less state per key", head.Site, head.Name, l.group, maxStateBytes)
	}
	l.append(entries)
	return nil
}

// readChunks returns the values of a bag.
func readChunks(r *bundleContext, bag fnapi.Bag) (chunks [][]byte, err error) {
	data, err := r.Get(bag).Bytes()
	for err == nil && len(data) > 0 {
		var chunk []byte
		chunk, data, err = fnapi.CutBytes(data)
		chunks = append(chunks, chunk)
	}
	return chunks, err
}

// readStateLog returns the concatenated values of a bag.
func readStateLog(r *bundleContext, bag fnapi.Bag) ([]byte, error) {
	chunks, err := readChunks(r, bag)
	return slices.Concat(chunks...), err
}
