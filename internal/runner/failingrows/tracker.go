// Package failingrows tracks the failing rows of updating inputs that tasks withhold, for all runners; see
// [engine.RowFailures]. A [Tracker] holds the rows and their ages. The runners differ in what they do while a row fails.
//
// The direct runner has one Tracker for the job, and postpones its checkpoints, so it never stores such a row (job.go).
//
// On the Kafka runner, key groups have no common commit point, and the retraction of such a row may depend on the commits of
// other key groups. A key group therefore keeps committing its state while the sinks wait, and fails only if a row stays for
// a while. Each new Tracker starts that time anew, so a restarted job reads on to the correction.
//
// On Flink, a task can delay neither checkpoints nor sinks, so a row of an unbounded job may not outlast its bundle.
//
// Invariant: state that has withheld a row, or its retraction, becomes durable only together with [Tracker.Saved].
package failingrows

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

const (
	// MinGrace is how long a row may fail after its input has loaded. The change that retracts it may come from another
	// source, which lags behind.
	MinGrace = 10 * time.Second

	checkInterval = time.Second
	// warningDelay keeps the rows that fail for only a few commits out of the log.
	warningDelay = 2 * time.Second
)

// A Policy has the settings of a runner.
type Policy struct {
	// Grace is how long a row may fail.
	Grace time.Duration
	// MaxPostponement limits the wait of a checkpoint, because the prepared transactions of sinks could expire.
	MaxPostponement time.Duration
	// AfterGrace and AfterInput say what to do if a row still fails after that time, or when the input has ended.
	AfterGrace, AfterInput string
	// Quarantine, if set, receives those rows, and the job continues. The runner must commit their records with [Tracker.Saved].
	Quarantine func(engine.QuarantinedElement)
}

// Saved has the failing rows of a key group by the names of their transforms. Its JSON encoding is a stored format.
type Saved map[string]Rows

// A Tracker has the failing rows of one key group, or of a whole job. It is not safe for concurrent use.
type Tracker struct {
	pipeline    *model.Pipeline
	group       int
	policy      Policy
	withholders []*withholder
	checkedAt   model.Timestamp
	postponed   postponement
}

// A withholder is a transform that may withhold rows.
type withholder struct {
	Rows
	node            *model.Node
	stage           int
	hasRestoredRows bool
	restoredCount   int64 // see CheckNoNewRows
	wasLogged       bool
}

func (w *withholder) errorWith(text, advice string) error {
	return &model.UserError{Transform: w.node.Name, Label: w.node.Label, Site: w.node.Site, Err: fmt.Errorf("%s; %s", text, advice)}
}

// A Job is the part of blocks.Job that a Tracker needs. The direct runner must not depend on that package.
type Job interface{ InputWatermarkCount(stage int) int }

// NewTracker returns a Tracker without rows for some stages of a job.
func NewTracker(p *model.Pipeline, job Job, group int, policy Policy, stages ...*plan.Stage) *Tracker {
	t := &Tracker{pipeline: p, group: group, policy: policy, checkedAt: model.MinTimestamp}
	for _, s := range stages {
		if !receivesRowsByKey(job, s) {
			continue
		}
		for _, n := range s.Body {
			if plan.HasWithholdsFailures(n) {
				t.withholders = append(t.withholders, &withholder{node: n, stage: s.ID})
			}
		}
	}
	return t
}

// receivesRowsByKey reports whether a row of the stage is retracted in the key group that has emitted it.
func receivesRowsByKey(job Job, s *plan.Stage) bool {
	return s.Head.Class == model.Exchange && !engine.IsRedistributionOnly(s.Head) && job.InputWatermarkCount(s.ID) == 1
}

// Restore replaces the rows. A row that the Tracker has already keeps its age.
func (t *Tracker) Restore(saved Saved, log *slog.Logger) {
	renamed := Saved{}
	for oldName, now := range lineage.CurrentNames(slices.Sorted(maps.Keys(saved)), t.pipeline) {
		renamed[now] = saved[oldName]
	}

	for _, w := range t.withholders {
		rows := renamed[w.node.Name]
		rows.keepAges(w.Rows)
		w.Rows = rows
		w.hasRestoredRows = !w.isEmpty()
		w.restoredCount = w.count()
		delete(renamed, w.node.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(renamed)) {
		rows := renamed[name]
		if rows.count() == 0 { // its rows are in quarantine
			continue
		}
		log.Warn("a removed transform had failing rows, which its results lack", "transform", name, "rows", rows.count(), "failure", rows.oldest().Error)
	}
}

// Saved returns the rows for Restore. The result is valid until the next call of Add.
func (t *Tracker) Saved() Saved {
	var all Saved
	for _, w := range t.withholders {
		rows := w.outsideLedger()
		if rows.isEmpty() {
			continue
		}
		if all == nil {
			all = Saved{}
		}
		all[w.node.Name] = rows
	}
	return all
}

func (t *Tracker) withholderOf(n *model.Node) *withholder {
	for _, w := range t.withholders {
		if w.node == n {
			return w
		}
	}
	return nil
}

// HasRestoredRows reports whether n withheld rows at the time of Restore.
func (t *Tracker) HasRestoredRows(n *model.Node) bool {
	w := t.withholderOf(n)
	return w != nil && w.hasRestoredRows
}

// HasRows reports whether a row of a stage fails.
func (t *Tracker) HasRows(stage int) bool {
	return slices.ContainsFunc(t.withholders, func(w *withholder) bool { return w.stage == stage && w.count() > 0 })
}

// MayWithhold implements engine.Config.MayWithhold.
func (t *Tracker) MayWithhold(n *model.Node) bool { return t.withholderOf(n) != nil }

// Add implements engine.Config.OnRowFailure.
func (t *Tracker) Add(f engine.RowFailure) {
	t.withholderOf(f.Node).add(f.Err.Err.Error(), poison.LedgerKeyOf(f.Element), f.Count)
}

// VisitCounts calls visit with the number of failing rows of each transform that may withhold rows.
func (t *Tracker) VisitCounts(visit func(stage int, n *model.Node, rows int64)) {
	for _, w := range t.withholders {
		visit(w.stage, w.node, w.count())
	}
}

// NextCheck returns the time at which Check has work, or MaxTimestamp.
func (t *Tracker) NextCheck() model.Timestamp {
	if !slices.ContainsFunc(t.withholders, func(w *withholder) bool { return w.wasLogged || w.count() > 0 }) {
		return model.MaxTimestamp
	}
	return t.checkedAt.Add(checkInterval)
}

// Check logs the rows that keep failing, and returns the error of one whose time is up. That time passes only after the
// input of the row's stage has loaded.
func (t *Tracker) Check(now model.Timestamp, hasLoaded func(stage int) bool, log *slog.Logger) error {
	if now < t.NextCheck() {
		return nil
	}
	t.checkedAt = now
	for _, w := range t.withholders {
		if w.wasLogged && w.count() == 0 {
			w.wasLogged = false
			log.Info("the failing rows were retracted", "transform", w.node.Name, "group", t.group)
		}
		if w.count() <= 0 || !hasLoaded(w.stage) {
			continue
		}

		// A pause between checks does not count, because the key group may have been unable to read the correction.
		w.advance(checkInterval)
		t.quarantine(w, t.policy.Grace.Truncate(checkInterval))
		if w.count() <= 0 {
			continue
		}

		oldest := w.oldest()
		age := oldest.age
		if age >= t.policy.Grace {
			return w.errorWith(oldest.Error, fmt.Sprintf("this row has failed for %v; %s", age, t.policy.AfterGrace))
		}
		if age >= warningDelay && !w.wasLogged {
			w.wasLogged = true
			effect := "the job fails"
			if t.policy.Quarantine != nil {
				effect = "it is quarantined"
			}
			log.Warn("a row fails, and no results are committed until it changes", "transform", w.node.Name, "group", t.group, "rows", w.count(), "failure", oldest.Error,
				"to do", fmt.Sprintf("correct the row in its source; %s if the row stays for %v", effect, t.policy.Grace))
		}
	}
	return nil
}

// CheckCommit returns an error if no retraction can correct the results.
func (t *Tracker) CheckCommit(hasEnded func(stage int) bool) error {
	for _, w := range t.withholders {
		if hasEnded(w.stage) {
			t.quarantine(w, 0)
		}
		switch count := w.count(); {
		case count < 0:
			return w.errorWith(w.Others.Error, "the query fails on the retraction of a row that it has accepted before an edit; undo the edit, or make the query handle the row")
		case count > 0 && hasEnded(w.stage):
			return w.errorWith(w.oldest().Error, "the input has ended, and the results lack this row; "+t.policy.AfterInput)
		}
	}
	return nil
}

// CheckNoNewRows returns an error if more rows fail than were restored and have not been retracted.
func (t *Tracker) CheckNoNewRows() error {
	for _, w := range t.withholders {
		w.restoredCount = min(w.restoredCount, w.count())
		if w.count() > w.restoredCount {
			return w.errorWith(w.oldest().Error, t.policy.AfterGrace)
		}
	}
	return nil
}

// CheckExport returns an error if a row fails, or if results that are saved without the Tracker would lack a quarantined row for
// good.
func (t *Tracker) CheckExport(isRecomputed func(*model.Node) bool) error {
	for _, w := range t.withholders {
		if w.count() > 0 {
			return w.errorWith(w.oldest().Error, "the saved results would lack this row; correct the row in its source, and run the workers until they have read the correction; "+
				"or pass -quarantine-after 1 to this program, which first commits the results without the row")
		}
		if rows := w.outsideLedger(); !rows.isEmpty() && !isRecomputed(w.node) {
			return w.errorWith(rows.example(), "the saved results would lack this row; correct the row in its source, and run the workers until they have read the correction")
		}
	}
	return nil
}
