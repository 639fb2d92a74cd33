package keygroup

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// This file tracks the failing rows of updating inputs that the tasks withhold; see [engine.RowFailures].
//
// Key groups have no common commit point, and the retraction of such a row may depend on the commits of other key groups.
// A key group therefore keeps committing, and fails only if a row stays for Plan.FailingRowGrace. Each owner starts that
// time anew, so a restarted job reads on to the correction.
//
// Invariant: the transaction that withholds a row, or its retraction, also saves the transform's count.

// failingValueName names an optional value in the changelog, which maps the names of transforms to their failingRows.
const failingValueName = "failing"

const (
	// maxNamedRows bounds the size of that value if all rows of a large table fail. Further rows are only counted.
	maxNamedRows         = 100
	failingCheckInterval = time.Second
	// failingWarningDelay keeps the rows that fail for only a few transactions out of the log.
	failingWarningDelay = 2 * time.Second
)

// failingRows describes the withheld rows of one transform. The JSON keys are a stored format.
type failingRows struct {
	// Named has an entry for each error, which shows the row. Others counts the remaining rows, and has the error of one
	// of them, which may have been retracted.
	Named  []failingRow `json:"named,omitempty"`
	Others failingRow   `json:"others,omitzero"`

	restoredCount int64
	wasLogged     bool
}

type failingRow struct {
	Error string `json:"error"`
	Count int64  `json:"count"`
	// checks is the number of checks at which the row has failed, since its input has loaded.
	checks int
}

func (f *failingRows) count() int64 {
	total := f.Others.Count
	for _, r := range f.Named {
		total += r.Count
	}
	return total
}

// add counts a row, or with a count of -1 its retraction.
func (f *failingRows) add(text string, count int64) {
	i := slices.IndexFunc(f.Named, func(r failingRow) bool { return r.Error == text })
	switch {
	case i >= 0:
		f.Named[i].Count += count
		f.Named = slices.DeleteFunc(f.Named, func(r failingRow) bool { return r.Count == 0 })
	case count > 0 && len(f.Named) < maxNamedRows:
		f.Named = append(f.Named, failingRow{Error: text, Count: count})
	default:
		f.Others.Count += count
		f.Others.Error = text
	}

	// The texts of a row and its retraction differ if a column was renamed between them.
	if f.count() == 0 {
		f.Named = nil
	}
	if f.Others.Count == 0 || f.count() == 0 {
		f.Others = failingRow{}
	}
}

// oldest returns the row that has failed for the longest time. The count of f must not be zero.
func (f *failingRows) oldest() failingRow {
	if len(f.Named) > 0 && f.Named[0].checks >= f.Others.checks {
		return f.Named[0]
	}
	others := f.Others
	others.Error = fmt.Sprintf("%d rows fail that were too many to record; one such error was: %s", others.Count, others.Error)
	return others
}

// A withholder is a transform that may withhold rows in this key group.
type withholder struct {
	failingRows
	node  *model.Node
	stage int
}

func (w *withholder) errorWith(text, advice string) error {
	return &model.UserError{Transform: w.node.Name, Label: w.node.Label, Site: w.node.Site, Err: fmt.Errorf("%s; %s", text, advice)}
}

// restoreFailingRows sets g.withholders.
func (g *Group) restoreFailingRows() error {
	var saved map[string]failingRows
	if err := g.changelog.readValue(failingValueName, &saved); err != nil {
		return err
	}
	renamed := map[string]failingRows{}
	for oldName, now := range lineage.CurrentNames(slices.Sorted(maps.Keys(saved)), g.plan.Plan.Pipeline) {
		renamed[now] = saved[oldName]
	}

	for _, s := range g.plan.Plan.Stages {
		if !g.receivesRowsByKey(s) {
			continue
		}
		for _, n := range s.Body {
			if !plan.HasWithholdsFailures(n) {
				continue
			}
			w := &withholder{failingRows: renamed[n.Name], node: n, stage: s.ID}
			w.restoredCount = w.count()
			g.withholders = append(g.withholders, w)
			delete(renamed, n.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(renamed)) {
		rows := renamed[name]
		g.plan.Log.Warn("a removed transform had failing rows, which its results lack", "transform", name, "rows", rows.count(), "failure", rows.oldest().Error)
	}
	return nil
}

// receivesRowsByKey reports whether a row of the stage is retracted in the key group that has emitted it.
func (g *Group) receivesRowsByKey(s *plan.Stage) bool {
	return s.Head.Class == model.Exchange && !engine.IsRedistributionOnly(s.Head) && g.plan.InputWatermarkCount(s.ID) == 1
}

func (g *Group) withholderOf(n *model.Node) *withholder {
	for _, w := range g.withholders {
		if w.node == n {
			return w
		}
	}
	return nil
}

// hasRestoredFailingRows reports whether n withheld rows when the key group was opened.
func (g *Group) hasRestoredFailingRows(n *model.Node) bool {
	w := g.withholderOf(n)
	return w != nil && w.restoredCount > 0
}

// mayWithhold implements engine.Config.MayWithhold. Quarantine takes precedence, except that it has no record of the
// rows that are withheld already, and would fail on their retractions.
func (g *Group) mayWithhold(n *model.Node) bool {
	if g.plan.NewPoisonFilter != nil {
		return g.hasRestoredFailingRows(n)
	}
	return g.withholderOf(n) != nil
}

func (g *Group) countFailingRow(f engine.RowFailure) {
	g.withholderOf(f.Node).add(f.Err.Err.Error(), f.Count)
}

// nextFailingRowCheck returns the time at which checkFailingRows has work, or MaxTimestamp.
func (g *Group) nextFailingRowCheck() model.Timestamp {
	if !slices.ContainsFunc(g.withholders, func(w *withholder) bool { return w.wasLogged || w.count() > 0 }) {
		return model.MaxTimestamp
	}
	return g.failingRowsCheckedAt.Add(failingCheckInterval)
}

// checkFailingRows logs the rows that keep failing, and returns the error of one whose time is up.
func (g *Group) checkFailingRows() error {
	if g.now < g.nextFailingRowCheck() {
		return nil
	}
	g.failingRowsCheckedAt = g.now
	for _, w := range g.withholders {
		if w.wasLogged && w.count() == 0 {
			w.wasLogged = false
			g.plan.Log.Info("the failing rows were retracted", "transform", w.node.Name, "group", g.index)
		}
		if w.count() <= 0 || !g.stages[w.stage].task.OutputWatermarkStatus().Loaded {
			continue
		}

		for i := range w.Named {
			w.Named[i].checks++
		}
		if w.Others.Count > 0 {
			w.Others.checks++
		}
		row := w.oldest()
		age := time.Duration(row.checks-1) * failingCheckInterval
		if age >= g.plan.FailingRowGrace {
			return w.errorWith(row.Error, fmt.Sprintf("the results have lacked this row for %v; to continue, correct the row in its source and restart, or edit the query and run millrace upgrade", age))
		}
		if age >= failingWarningDelay && !w.wasLogged {
			w.wasLogged = true
			g.plan.Log.Warn("a row fails, and the results lack it until it changes", "transform", w.node.Name, "group", g.index, "rows", w.count(), "failure", row.Error,
				"to do", fmt.Sprintf("correct the row in its source; the job fails if the row stays for %v", g.plan.FailingRowGrace))
		}
	}
	return nil
}

// saveFailingRows adds the failing rows to the commit batch. It returns an error if no retraction can correct the results.
func (g *Group) saveFailingRows() error {
	for _, w := range g.withholders {
		switch count := w.count(); {
		case count < 0:
			return w.errorWith(w.Others.Error, "the query fails on the retraction of a row that it has accepted before an edit; undo the edit, or make the query handle the row")
		case count > 0 && g.stages[w.stage].outputWatermark.hasEnded():
			return w.errorWith(w.oldest().Error, "the input has ended, and the results lack this row; edit the query and run millrace upgrade, or correct the row in its source and use a new -app")
		}
	}
	all := g.failingRowsByName()
	if len(all) > 0 || g.changelog.lastLoggedValues[failingValueName] != nil {
		g.changelog.writeValue(failingValueName, all)
	}
	return nil
}

func (g *Group) failingRowsByName() map[string]failingRows {
	all := map[string]failingRows{}
	for _, w := range g.withholders {
		if w.count() > 0 {
			all[w.node.Name] = w.failingRows
		}
	}
	return all
}

// ExportFailingRows returns the failing rows for [Snapshot.SetFailingRows], or nil if there are none. A savepoint cannot
// hold them, so it returns an error unless an upgrade recomputes the results of their transforms.
func (g *Group) ExportFailingRows(isRecomputed func(*model.Node) bool) (json.RawMessage, error) {
	for _, w := range g.withholders {
		if w.count() > 0 && !isRecomputed(w.node) {
			return nil, w.errorWith(w.oldest().Error, "the saved results would lack this row; correct the row in its source, and run the workers until they have read the correction")
		}
	}
	all := g.failingRowsByName()
	if len(all) == 0 {
		return nil, nil
	}
	return mustEncodeJSON(all), nil
}

// SetFailingRows adds a result of [Group.ExportFailingRows] to the initial snapshot of the same key group.
func (s *Snapshot) SetFailingRows(rows json.RawMessage) { s.Values.Set(failingValueName, rows) }
