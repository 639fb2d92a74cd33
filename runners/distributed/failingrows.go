package distributed

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/failingrows"
	"github.com/millrace/millrace/model"
)

// This file saves the rows of a [failingrows.Tracker] in the state log of their task.

// failingRowGrace is how long a row may fail that an earlier release has stored. The job has committed results without that row,
// and reads on to its correction.
const failingRowGrace = 10 * time.Minute

// trackerOf returns the failing rows of a key group. The step keeps them even if it cannot cache the task, because their
// ages are not saved.
func (k *keyedStep) trackerOf(g int) *failingrows.Tracker {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.trackers[g] == nil {
		policy := failingrows.Policy{
			Grace: failingRowGrace,
			AfterGrace: "this runner cannot wait for its correction, so make the expression accept the row, as with nullif or try_cast, " +
				"or add SET on_error = 'skip'; then restore the job from its latest checkpoint",
			AfterInput: "correct the row in its source, or edit the query, and run the job again",
		}
		k.trackers[g] = failingrows.NewTracker(k.w.job.Plan.Pipeline, k.w.job, g, policy, k.w.job.Plan.Stages[k.Stage])
	}
	return k.trackers[g]
}

// withholdingJob returns a copy of job whose tasks report their failing rows to a tracker.
func withholdingJob(job *blocks.Job, failing *failingrows.Tracker) *blocks.Job {
	withholding := *job
	withholding.OnRowFailure = failing.Add
	withholding.MayWithhold = failing.MayWithhold
	return &withholding
}

// restoreFailingRows reads the failing rows from the log of a task, and makes the task save their changes.
func (b *keyedBundle) restoreFailingRows(task *blocks.Task, failing *failingrows.Tracker) error {
	restored := task.SaveRunnerValue(func() []byte {
		rows := failing.Saved()
		if len(rows) == 0 {
			return nil
		}
		encoded, _ := json.Marshal(rows) // strings and integers always have an encoding
		return encoded
	})

	var saved failingrows.Saved
	if len(restored) > 0 {
		if err := json.Unmarshal(restored, &saved); err != nil {
			return fmt.Errorf("distributed: the state of %s has a corrupt list of failing rows: %w", b.w.job.Plan.Stages[b.Stage].Head.Name, err)
		}
	}
	failing.Restore(saved, b.bundle.Logger(b.transformID))
	return nil
}

// checkFailingRows returns an error if a checkpoint after this bundle could commit results that lack a row. Otherwise it adds the time of the next check to result.
func (b *keyedBundle) checkFailingRows(t *keyGroupTask, result *blocks.BundleResult) error {
	hasEnded := func(int) bool { return result.Reached >= model.EndOfGlobalWindow }
	if err := t.failing.CheckCommit(hasEnded); err != nil {
		return err
	}

	// Bounded input ends anyway, and its results are committed only then.
	if !b.w.unbounded || b.w.scriptedTime {
		return nil
	}
	if err := t.failing.CheckNoNewRows(); err != nil || t.failing.NextCheck() == model.MaxTimestamp {
		return err
	}
	hasLoaded := func(int) bool { return true }
	if err := t.failing.Check(b.w.now(), hasLoaded, b.bundle.Logger(b.transformID)); err != nil {
		return err
	}
	result.NextNow = min(result.NextNow, t.failing.NextCheck())
	return nil
}
