package rebuild

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// Records holds the digests and ledgers of a pipeline's consumers of tables. One goroutine uses it at a time.
type Records struct {
	store   *checkpoint.Store
	upgrade *compat.Upgrade
	replay  *compat.Replay // nil if the tables were not verified in full
	// See Options.
	maxBytes        int
	program         string
	log             *slog.Logger
	canAwaitSources bool

	inputs     map[*describe.Input]*checkpoint.TableInput // without their taps
	taps       []*engine.Tap
	byTap      map[*engine.Tap]*record
	nextLedger ledger
	// zonedTables holds the tables that have stored a time without its zone in this attempt.
	zonedTables map[*model.Node]bool

	alsoDeferred []*describe.Input
	withheldRows []engine.RowFailure
}

// A record holds what one tap has observed.
type record struct {
	digest engine.Digest
	ledger ledger // 0 unless the tap keeps rows
	// rows and latest hold the changes that are not in the ledger yet; see [engine.TapChange].
	rows   engine.RowCounts
	latest engine.LatestRows
	// moreRows holds large tables of changes, which cost less to combine once they are sorted.
	moreRows []engine.RowCounts
	// saved is the record in the restored checkpoint. Its schema is "" if there is none.
	saved upgrade.SavedTap
	// isUnreliable is set once the ledger was discarded because of an unmatched retraction.
	isUnreliable bool
}

// Options configure [Records].
type Options struct {
	// MaxBytes is the memory for the changes to ledgers that are not in the database yet.
	MaxBytes int
	// Program identifies the executable and its arguments in new checkpoints.
	Program string
	Log     *slog.Logger
	// CanAwaitSources is set if the job starts another attempt once its sources have loaded; see deferred.go.
	CanAwaitSources bool
}

// Open returns the records of the checkpoint that u restores, and deletes the ledgers that no consumer has any more. The
// replay is the result of [Verify].
func Open(store *checkpoint.Store, u *compat.Upgrade, replay *compat.Replay, o Options) (*Records, error) {
	r := &Records{
		store: store, upgrade: u, replay: replay, maxBytes: o.MaxBytes, program: o.Program, log: o.Log, nextLedger: checkpoint.FirstLedgerID,
		canAwaitSources: o.CanAwaitSources,
		inputs:          map[*describe.Input]*checkpoint.TableInput{}, byTap: map[*engine.Tap]*record{}, zonedTables: map[*model.Node]bool{},
	}
	for _, in := range u.Inputs {
		if in.IsFromTable() {
			r.restore(in)
		}
	}

	// New ledgers get their IDs only now, when the IDs of all saved ones are known.
	var kept []ledger
	for _, tap := range r.taps {
		if rec := r.byTap[tap]; rec.ledger == 0 {
			rec.ledger = r.newRecord(tap).ledger
		} else {
			kept = append(kept, rec.ledger)
		}
	}
	if u.Diff.Checkpoint == 0 || len(r.taps) == 0 && u.Manifest().Program == "" {
		return r, nil
	}
	stored, err := storedLedgers(store)
	for _, l := range stored {
		if err == nil && !slices.Contains(kept, l) {
			err = l.drop(store)
		}
	}
	return r, err
}

// restore creates the records of an input from the checkpoint and the replay.
func (r *Records) restore(in *describe.Input) {
	r.inputs[in] = new(r.upgrade.Describe(in))
	taps := in.TapsAndChecks()
	r.taps = append(r.taps, taps...)
	for _, tap := range taps {
		r.byTap[tap] = new(record)
	}

	restored := map[*engine.Tap]bool{}
	load := func(tap *engine.Tap, saved upgrade.SavedTap) {
		restored[tap] = true
		r.byTap[tap] = &record{saved: saved, ledger: ledger(saved.Ledger), digest: engine.Digest{Rows: saved.Rows, Sum: saved.Sum, Sample: saved.Sample}}
		r.nextLedger = max(r.nextLedger, ledger(saved.Ledger)+1)
	}
	if saved := r.upgrade.Work(in).Saved; saved != nil {
		for i, tap := range in.Taps {
			if hadLedger := saved.Taps[i].Ledger != 0; hadLedger == tap.KeepsRows {
				load(tap, saved.Taps[i])
			}
		}
		for i, tap := range in.Checks[:min(len(in.Checks), len(saved.Checks))] {
			load(tap, saved.Checks[i])
		}
	}

	if r.replay == nil {
		return
	}
	for _, tap := range taps {
		digest, replayed := r.replay.Digests[tap]
		if replayed && !(restored[tap] && r.upgrade.Work(in).KeepsRecord) {
			r.byTap[tap].digest = digest
		}
	}
}

// newRecord returns an empty record for a tap.
func (r *Records) newRecord(tap *engine.Tap) *record {
	if !tap.KeepsRows {
		return new(record)
	}
	r.nextLedger++
	return &record{ledger: r.nextLedger - 1}
}

// Add records what the taps of a task have observed. It may modify the changes.
func (r *Records) Add(changes []engine.TapChange) {
	for _, c := range changes {
		rec := r.byTap[c.Tap]
		rec.digest.Add(c.Digest)

		rec.addRows(c.Rows)

		if rec.latest.Len() == 0 {
			rec.latest = c.Latest
			continue
		}
		for record, count := range c.Latest.All() {
			rec.latest.Set(record, count)
		}
	}
}

const (
	maxCopiedRows = 1024
	// maxMoreRows bounds the memory for changes that cancel out, if checkpoints are postponed or fail.
	maxMoreRows = 16
)

func (rec *record) addRows(rows engine.RowCounts) {
	// Counts can be added in any order, so the smaller table is copied into the larger one.
	if rec.rows.Len() < rows.Len() {
		rec.rows, rows = rows, rec.rows
	}
	if rows.Len() > maxCopiedRows && len(rec.moreRows) < maxMoreRows {
		rec.moreRows = append(rec.moreRows, rows)
		return
	}
	for record, count := range rows.All() {
		rec.rows.Add(record, count)
	}
}

// AddSnapshot records what a task has observed. The node is the first transform of the task's stage.
func (r *Records) AddSnapshot(head *model.Node, s *engine.Snapshot) {
	r.Add(s.Taps)
	s.Taps = nil // the snapshot outlasts the next Flush
	if s.StoresZonedTimes {
		r.zonedTables[head] = true
	}
}

// Flush adds the changes to the ledgers to the store's next checkpoint. After an error, the next call continues.
func (r *Records) Flush() error {
	for _, tap := range r.taps {
		if err := r.flush(tap, r.byTap[tap]); err != nil {
			return fmt.Errorf("recording the rows that reach %s: %w", tap.Edge.Node.Name, err)
		}
	}
	return nil
}

func (r *Records) flush(tap *engine.Tap, rec *record) error {
	if rec.rows.Len() > 0 || len(rec.moreRows) > 0 {
		if err := r.flushCounts(tap, rec); err != nil {
			return err
		}
	}
	if rec.latest.Len() == 0 {
		return nil
	}
	if err := rec.ledger.mergeLog(r.store, r.maxBytes); err != nil {
		return err
	}
	changes, err := rec.ledger.replaceKeys(r.store, &rec.latest)
	if err != nil {
		return err
	}
	rec.latest = engine.LatestRows{} // Apply keeps the changes even if it fails
	return r.store.Apply(changes)
}

func (r *Records) flushCounts(tap *engine.Tap, rec *record) error {
	rows := append(rec.moreRows, rec.rows)
	if usesLog(tap, rows) {
		additions, err := rec.ledger.addToLog(r.store, rows)
		if err != nil {
			return err
		}
		rec.forgetCounts()
		return r.store.Apply(additions)
	}

	if err := rec.ledger.mergeLog(r.store, r.maxBytes); err != nil {
		return err
	}
	changes, err := rec.ledger.addCounts(r.store, rows)
	if err != nil {
		return err
	}
	unmatched := changes.hasUnmatched()
	if unmatched && tap.Destination != engine.CountsRows {
		if err := changes.matchByKey(r.store); err != nil {
			return err
		}
	}
	rec.forgetCounts()
	if unmatched && tap.Destination == engine.CountsRows {
		return r.discardLedger(tap, rec)
	}
	return r.store.Apply(changes)
}

// forgetCounts precedes the call of Apply, which keeps the changes even if it fails.
func (rec *record) forgetCounts() {
	rec.rows = engine.RowCounts{}
	rec.moreRows = nil
}

// discardLedger empties a ledger that can no longer follow its consumer, and would otherwise grow with every update. The
// ledger then differs from its digest, so no later start uses it; see hasExactLedgers.
func (r *Records) discardLedger(tap *engine.Tap, rec *record) error {
	if !rec.isUnreliable {
		rec.isUnreliable = true
		r.log.Warn("a retraction differs from every row that its consumer has received, so upgrades cannot correct that consumer",
			"transform", tap.Edge.Node.Name, "at", tap.Edge.Node.Site.String(),
			"to do", "make the functions between the table and this transform deterministic; see docs/guide/tables.md")
	}
	return rec.ledger.drop(r.store)
}

// Describe adds the records to m, whose transforms must be those of the pipeline.
func (r *Records) Describe(m *checkpoint.Manifest) {
	m.Program = r.program
	for i, outcome := range r.upgrade.Decision.Outcomes {
		m.Transforms[i].Retains = outcome.RetainsRows
	}
	for _, in := range r.upgrade.Inputs {
		if r.inputs[in] == nil {
			continue
		}
		for _, c := range in.Origins {
			table := c.Producer
			m.Transforms[table.ID].ZonedTimes = r.zonedTables[table] || r.upgrade.Decision.Outcomes[table.ID].HasZonedTimes
			m.Transforms[table.ID].ZonesChecked = describe.StoresTimes(table)
		}
		described := *r.inputs[in]
		for _, tap := range in.Taps {
			saved := r.describeDigest(tap)
			saved.From = describe.TableNames(tap)
			saved.Schema = describe.SchemaText(tap)
			saved.Ledger = uint32(r.byTap[tap].ledger)
			saved.UnhashedKeys = tap.UnhashedKeys
			saved.IsAbridged = tap.IsAbridged()
			described.Taps = append(described.Taps, saved)
		}
		for _, tap := range in.Checks {
			described.Checks = append(described.Checks, r.describeDigest(tap))
		}
		t := &m.Transforms[in.Node.ID]
		t.Tables = append(t.Tables, described)
	}
}

func (r *Records) describeDigest(tap *engine.Tap) checkpoint.Tap {
	d := r.byTap[tap].digest
	return checkpoint.Tap{Rows: d.Rows, Sum: d.Sum, Sample: d.Sample}
}
