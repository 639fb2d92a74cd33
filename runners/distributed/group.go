package distributed

import (
	"math"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
)

// A keyGroupTask is the engine task of a key group, plus a record of the state and timers that the portable runner
// stores for the key group.
type keyGroupTask struct {
	*blocks.Task
	failing        *failingrows.Tracker
	cacheToken     string // the runner's state cache token for which this cached task is valid
	log            *stateLog
	reportedCounts map[*model.Node]engine.Counts // counts already reported

	record      tableRecord
	savedRecord []byte // the encoding in the portable runner's state

	marks      *taskMarks // nil if the task neither receives nor sends marks
	isNew      bool       // the task was opened without saved state
	hasResumed bool       // the task has received a resume block

	isFirstBundle bool     // this is the key group's first bundle
	firedTags     []string // tags of the timers that have fired in this bundle
	watermark     int64    // the highest watermark implied by a fired timer
	// These fields cache the timers that are set on the portable runner: the next event-time firing, the next
	// processing-time firing, and the watermark hold. Each may be unknownTime.
	nextEventTimer, nextProcessingTimer, watermarkHold int64
}

const unknownTime = math.MinInt64

func newKeyGroupTask(task *blocks.Task, token string, log *stateLog) *keyGroupTask {
	t := &keyGroupTask{Task: task, isNew: log.restoredBytes == 0, cacheToken: token, log: log, reportedCounts: map[*model.Node]engine.Counts{}, watermark: fnapi.MinTime, nextEventTimer: unknownTime, nextProcessingTimer: unknownTime, watermarkHold: unknownTime}
	task.VisitCounts(func(n *model.Node, c engine.Counts) { t.reportedCounts[n] = c })
	return t
}

// Close closes the task, and deletes its local copy of the state.
func (t *keyGroupTask) Close() error {
	defer t.log.dropTable()
	return t.Task.Close()
}

// reportCounts adds the task's counts since the last report to the bundle's metrics.
func (t *keyGroupTask) reportCounts(r *bundleContext, transform string, n *model.Node, now engine.Counts) {
	addCountMetrics(r, transform, n, t.reportedCounts[n], now)
	t.reportedCounts[n] = now
}

// hasInputEnded reports whether the key group's input has ended, in this bundle or an earlier one. A task with side inputs
// does not save its input watermark, so after it is reopened only its output watermark shows the end.
func (t *keyGroupTask) hasInputEnded(result *blocks.BundleResult) bool {
	return t.watermark >= fnapi.EndOfGlobalWindow || max(result.Reached, result.Watermark) >= model.EndOfGlobalWindow
}

// setTimers updates the timers that have changed. The end-of-input timer also carries the watermark hold for output
// that the task has yet to emit.
func (t *keyGroupTask) setTimers(b *keyedBundle, g int, result *blocks.BundleResult) {
	key := b.bundle.encodedKey(g)
	setClock := func(at int64) { // this timer needs no watermark hold, because the end-of-input timer carries the hold
		b.bundle.Set(b.transformID, processingTimeFamily, &fnapi.Timer{Key: key, Tag: []byte("clock"), Fire: at, Hold: fnapi.EndOfGlobalWindow})
	}
	setTimer := func(tag string, watermark int64) {
		b.bundle.Set(b.transformID, eventTimeFamily, b.watermarkTimer(key, tag, watermark))
	}
	l := newWatermarkTimerSet(b.w.watermarkResolution)
	if t.isFirstBundle {
		l.setInitialTimers(setTimer)
	}
	for _, tag := range t.firedTags {
		l.rescheduleTimer(tag, t.watermark, setTimer)
	}
	ended := len(t.firedTags) > 0 && t.watermark >= fnapi.EndOfGlobalWindow
	t.isFirstBundle, t.firedTags = false, nil
	if clock := ceilMillis(result.NextNow); result.NextNow < model.MaxTimestamp && clock != t.nextProcessingTimer && !b.w.scriptedTime {
		t.nextProcessingTimer = clock
		b.hasProcessingTimer.Store(true)
		setClock(clock)
	}
	if t.hasInputEnded(result) {
		// Runners wait for pending timers even after the input ends. If the stage has never set a processing-time timer, it
		// must not set one now, because Flink would never fire the timer and the job would hang.
		switch {
		case !ended || b.w.scriptedTime || !b.hasProcessingTimer.Load():
		case b.Flink:
			b.bundle.Set(b.transformID, processingTimeFamily, &fnapi.Timer{Key: key, Tag: []byte("clock"), Clear: true})
		default:
			setClock(ceilMillis(b.w.now()))
		}
		return
	}
	// If the watermark has already reached the time of the task's next work, that work is waiting for something other
	// than the watermark, and needs no timer.
	if next := ceilMillis(result.Next); result.Next < model.EndOfGlobalWindow && next != t.nextEventTimer && next > max(t.watermark, floorMillis(result.Reached)) {
		t.nextEventTimer = next
		timer := b.watermarkTimer(key, "next", next)
		timer.Hold = next - 1 // a pane's timestamp is the last instant of its window
		b.bundle.Set(b.transformID, eventTimeFamily, timer)
	}
	if hold := floorMillis(result.Hold); hold != t.watermarkHold {
		t.watermarkHold = hold
		b.bundle.Set(b.transformID, eventTimeFamily, b.w.endOfInputTimer(key, hold))
	}
}
