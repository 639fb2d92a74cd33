package rebuild

import (
	"errors"
	"iter"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// maxRowsAlwaysVerified is the number of rows up to which even an unchanged program is verified in full. Its functions
// may depend on the environment or on files.
const maxRowsAlwaysVerified = 100_000

// A Depth selects the rows that [Verify] replays if neither the program nor its graph has changed.
type Depth uint8

// The depths. With Sampled, large tables are replayed in full only if one key group shows a change.
const (
	Trusted Depth = iota
	Sampled
	Complete
)

// Verify replays the tables of u's checkpoint, and classifies u with the result. The result is nil if the digests in the
// checkpoint are still valid.
func Verify(from Source, u *compat.Upgrade, depth Depth, log *slog.Logger) (*compat.Replay, error) {
	for _, m := range from.Plan.Pipeline.Metrics() { // a replay is not input
		defer m.Restore(m.Snapshot())
	}
	if err := u.FindWaitingElements(from.State); err != nil {
		return nil, err
	}
	replay, err := replayIfNeeded(from, u, depth, log)
	if IsUserError(err) && !u.Decision.IsUnchanged {
		replay, err = replayWithoutRebuiltTables(from, u)
	}
	if err != nil {
		return nil, err
	}
	if replay != nil {
		u.Classify(replay)
	}
	return replay, examineSuspects(from, u, replay)
}

// replayIfNeeded returns the digests of all verifiable inputs, or nil if the saved ones can be trusted.
func replayIfNeeded(from Source, u *compat.Upgrade, depth Depth, log *slog.Logger) (*compat.Replay, error) {
	inputs, _, required := u.Verifiable()
	unchanged := !required && u.Decision.IsUnchanged
	if len(inputs) == 0 || unchanged && depth == Trusted {
		return nil, nil
	}
	replay, err := compareDigests(from, u, unchanged, depth)
	if unchanged && IsUserError(err) { // the failure may be transient
		replay, err = compareDigests(from, u, unchanged, depth)
	}
	if unchanged && depth != Complete && IsUserError(err) { // an unchanged program must be able to restart
		log.Warn("a function fails on a stored row, so the results computed from tables were not checked for changes", "failure", err)
		return nil, nil
	}
	if replay == nil && err == nil {
		log.Info("only a sample of the large tables was checked; if a function reads an environment variable or a file that now differs, declare that with model.Revision")
	}
	return replay, err
}

// replayWithoutRebuiltTables omits the tables on whose rows a function fails, provided that the upgrade rebuilds them. The
// function then never receives those rows. For example, an edit may divide by the key of an aggregation, and also filter out
// the zeros before that aggregation.
func replayWithoutRebuiltTables(from Source, u *compat.Upgrade) (*compat.Replay, error) {
	inputs, tables, _ := u.Verifiable()
	failures := map[*model.Node]error{}
	for _, table := range tables {
		_, err := replayDigests(from, inputs, []*model.Node{table}, allRows)
		if err != nil && !IsUserError(err) {
			return nil, err
		}
		failures[table] = err
	}

	failed, accepted := lists.Partition(tables, func(table *model.Node) bool { return failures[table] != nil })
	inputs = slices.DeleteFunc(inputs, func(in *describe.Input) bool {
		return slices.ContainsFunc(in.Origins, func(c *model.Collection) bool { return failures[c.Producer] != nil })
	})
	replay, err := replayDigests(from, inputs, accepted, allRows)
	if err != nil {
		return nil, err
	}

	u.Classify(replay)
	for _, table := range failed {
		if !slices.ContainsFunc(u.Rebuilt, func(in *describe.Input) bool { return in.Node == table }) {
			return nil, failures[table]
		}
	}
	return replay, nil
}

// compareDigests replays the tables. The result is nil if a sample shows that an unchanged program gives the same rows.
func compareDigests(from Source, u *compat.Upgrade, unchanged bool, depth Depth) (*compat.Replay, error) {
	inputs, tables, _ := u.Verifiable()
	if !unchanged || depth != Sampled {
		return replayDigests(from, inputs, tables, allRows)
	}
	isLarge := savedRows(u, inputs) > maxRowsAlwaysVerified

	// A selective filter leaves few saved rows, however large its table is. Only a Go function justifies a scan of that table.
	isSQL := !slices.ContainsFunc(tables, func(n *model.Node) bool { return plan.OperatorOf(n) == nil })
	if isLarge || isSQL {
		sample, err := replayDigests(from, inputs, tables, sampledRows)
		if err != nil {
			return nil, err
		}
		if (isLarge || estimatedRows(sample) > maxRowsAlwaysVerified) && !sampleShowsChange(u, inputs, sample) {
			return nil, nil
		}
	}
	return replayDigests(from, inputs, tables, allRows)
}

// estimatedRows returns the rows of all tables, given those of one key group.
func estimatedRows(sample *compat.Replay) (rows int64) {
	for _, table := range sample.Tables {
		rows += table.Rows * backend.DefaultKeyGroups
	}
	return rows
}

func savedRows(u *compat.Upgrade, inputs []*describe.Input) (rows int64) {
	for _, in := range inputs {
		for _, tap := range u.Work(in).Saved.Taps {
			rows = max(rows, tap.Rows)
		}
	}
	return rows
}

// sampleShowsChange reports whether a replay of the sampled key group differs from the checkpoint's records.
func sampleShowsChange(u *compat.Upgrade, inputs []*describe.Input, sample *compat.Replay) bool {
	return slices.ContainsFunc(inputs, func(in *describe.Input) bool {
		if !in.Mirror && sample.Tables[in.Node].Outdated {
			return true
		}

		// A row's key group is unknown after a reshuffle.
		if slices.ContainsFunc(in.EdgesToTaps(), func(e model.Consumer) bool { return e.Node.Class == model.Exchange }) {
			return false
		}
		return !u.SamplesMatch(in, sample)
	})
}

// A replayScope selects the key groups [first, end) of a table, and the form in which their rows are emitted.
type replayScope struct {
	first, end int
	retracts   bool
}

var (
	allRows        = replayScope{end: backend.DefaultKeyGroups}
	allRetractions = replayScope{end: backend.DefaultKeyGroups, retracts: true}
	sampledRows    = replayScope{first: engine.SampledKeyGroup, end: engine.SampledKeyGroup + 1}
)

func (s replayScope) newQuarantineLedger(saved totals.ByTransform) *poison.Ledger {
	if s.retracts {
		return poison.NewLedger(saved) // withholds retractions, as in a job
	}
	return poison.NewReplayLedger(saved)
}

// replayKeyGroups is like replayDigests, in the caller's goroutine.
func replayKeyGroups(from Source, inputs []*describe.Input, tables []*model.Node, scope replayScope, quarantined *poison.Ledger) (_ *compat.Replay, err error) {
	j := newJob(from)
	j.graph.Retracts = scope.retracts
	j.quarantined = quarantined
	j.addTables(tables)
	replay := &compat.Replay{Tables: map[*model.Node]engine.Replayed{}, Digests: map[*engine.Tap]engine.Digest{}}
	original := map[*engine.Tap]*engine.Tap{}
	for _, in := range inputs {
		j.addEdges(in.EdgesToTaps())
		for _, tap := range in.TapsAndChecks() {
			digestOnly := *tap
			digestOnly.KeepsRows = false
			j.taps, original[&digestOnly], replay.Digests[tap] = append(j.taps, &digestOnly), tap, engine.Digest{}
		}
	}
	defer func() { err = errors.Join(err, j.close()) }()
	if err = j.build(engine.NewTask); err == nil {
		err = j.begin()
	}
	for i := 0; i < len(tables) && err == nil; i++ {
		replay.Tables[tables[i]], err = j.replay(tables[i], scope.first, scope.end, runners.RebuildReport{Phase: "verifying"})
	}
	if err != nil {
		return nil, err
	}
	snapshots, err := j.snapshot(1)
	for _, s := range snapshots {
		for _, c := range s.Taps {
			d := replay.Digests[original[c.Tap]]
			d.Add(c.Digest)
			replay.Digests[original[c.Tap]] = d
		}
	}
	return replay, err
}

// StateOf returns the state of a checkpoint that is not open in a store, for Source.State.
func StateOf(r *checkpoint.Reader) backend.SpillStore { return readerState{r} }

type readerState struct{ reader *checkpoint.Reader }

func (s readerState) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	var failed error
	return func(yield func(key, value []byte) bool) {
		e := s.reader.Entries(start, end)
		defer func() { failed = e.Close() }()
		for e.Next() && yield(e.Key(), e.Value()) {
		}
	}, func() error { return failed }
}

func (s readerState) Get(key, dst []byte) (_ []byte, found bool, _ error) {
	seq, failed := s.Scan(key, append(slices.Clip(key), 0))
	for _, value := range seq {
		dst, found = append(dst, value...), true
	}
	return dst, found, failed()
}

func (readerState) Write(*backend.Changes) error { return errors.New("the checkpoint is read-only") }
