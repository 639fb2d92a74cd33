package backend

import "github.com/millrace/millrace/internal/state/schema"

// A Store manages a task's checkpointed state. State lives in memory unless it is spilled ([SpillConfig]). The Store
// tracks which entries changed since the last checkpoint and writes only those.
//
// Snapshots are asynchronous: Freeze fixes a checkpoint's contents, and Save then writes them incrementally while
// the task continues. An unsaved entry is saved just before it is modified. The task therefore pauses only for
// Freeze, regardless of the state size.
//
// A Store belongs to one task and is not safe for concurrent use.
type Store struct {
	stateIDOf       func(cell string) uint32
	keyGroupCount   int
	lo, hi          int // the task's key group range
	sourceKeyGroups int // key group count of the state being converted, or 0

	epoch             checkpointEpoch // current checkpoint interval, with epochSavedBit set
	currentEntryEpoch entryEpoch      // entryEpoch of the current interval, with entrySavedBit set
	frozenEpoch       checkpointEpoch // interval being saved; 0 if none
	states            []storedState
	former            *FormerState // nil unless a state is converted
	stateIDs          []uint32     // state ID of each element of states
	schemas           [][]string   // schema history of each state, oldest first
	storedSchemasOf   func(cell string) []string
	dueTimesChanged   func(cell string) bool // set by SetDueTimesChanged
	upgrades          []schema.Upgrade
	saveCursor        int     // index in states at which Save resumes
	frozenChanges     Changes // changes of the frozen interval
	pendingChanges    Changes // pending changes of the current interval, such as deletions
	saveErr           error

	peers           Peers        // nil if the task saves its shared state itself
	pool            Pool         // see SaveOwnCopy
	sharedStates    []*TaskCells // the shared states
	spillableShared []*TaskCells // the shared states that can spill
	sharedBudget    sharedBudget
	committedEpoch  checkpointEpoch // last committed interval as of the last Freeze

	spillConfig   *SpillConfig // nil if spilling is disabled
	commitPending bool         // the last frozen checkpoint may not be committed yet
	spillErr      error        // first spill store error
	indexStateIDs []uint32     // state IDs of indexes
	sweepsKeys    bool         // the index of the spillable table is empty; see sweep.go
	budget        memoryBudget // memory accounting for spillable windows
	thrashing     thrashingGuard
}

// A checkpointEpoch is the number of the checkpoint interval in which a value last changed, or 0 if the value is clean.
// In addition, epochSavedBit is set if the stored state contains the value's key.
type checkpointEpoch uint32

const epochSavedBit checkpointEpoch = 1 << 31

// An entryEpoch is a one-byte checkpointEpoch for table entries, of which there may be millions. The interval number
// alternates between 1 and 2. Two numbers suffice, because Freeze first finishes saving the previous interval.
type entryEpoch uint8

const entrySavedBit entryEpoch = 1 << 7

// storedState is implemented by every kind of declared state.
type storedState interface {
	// save writes entries of the checkpoint in progress and returns how many it wrote. The budget argument is the
	// approximate limit. A result below the limit means that no entries are left.
	save(budget int) int
	loader
	freeze()
	// markAllEntriesDirty marks all entries dirty.
	markAllEntriesDirty()
}

// NewStore returns the store for one task. The index argument is the task's index, and n is the number of tasks. The id
// function maps state names to key prefixes and must be stable across restarts.
func NewStore(id func(cell string) uint32, groups, index, n int) *Store {
	d := &Store{stateIDOf: id, keyGroupCount: groups, epoch: 1 | epochSavedBit, currentEntryEpoch: 1 | entrySavedBit}
	d.lo, d.hi = OwnedGroups(groups, index, n)
	return d
}

// Err returns the reason why some state cannot be saved, or nil.
func (d *Store) Err() error { return d.saveErr }

// Failure returns the first error from reading or writing state between checkpoints. After such an error, the task
// must stop without sending further output.
func (d *Store) Failure() error { return d.spillErr }

// fail records a spill store failure.
func (d *Store) fail(err error) {
	if d.spillErr == nil {
		d.spillErr = err
	}
}

// recordSaveError records that some state cannot be saved.
func (d *Store) recordSaveError(err error) {
	if err != nil && d.saveErr == nil {
		d.saveErr = err
	}
}

// EnableSchemaMigration enables schema migration for all state opened afterwards. The stored function returns a state's schema
// history, oldest first, as reported by Schemas.
func (d *Store) EnableSchemaMigration(stored func(cell string) (schemas []string)) {
	d.storedSchemasOf = stored
}

// EnableKeyGroupConversion makes the store load another runner's state, which has the given number of key groups, and
// save it as new state with only the current schemas. Each key group of the loaded state must map to a single task.
// Call EnableKeyGroupConversion before any state is opened.
func (d *Store) EnableKeyGroupConversion(groups int) { d.sourceKeyGroups = groups }

// SetDueTimesChanged sets a predicate that selects the states whose timer or expiry times may differ from those in the
// checkpoint. The store rebuilds the time index of each selected state.
func (d *Store) SetDueTimesChanged(changed func(cell string) bool) { d.dueTimesChanged = changed }

// Upgrades returns the migration outcome of each declared state. State whose Incompatible field is set cannot be loaded.
func (d *Store) Upgrades() []schema.Upgrade { return d.upgrades }

// Schemas calls visit with the ID and schema history (oldest first) of each declared state and each index
// ([IndexedStateName]).
func (d *Store) Schemas(visit func(id uint32, schemas []string)) {
	for i, id := range d.stateIDs {
		visit(id, d.schemas[i])
	}
	index := indexSchema
	if d.sweepsKeys {
		index = emptyIndexSchema
	}
	for _, id := range d.indexStateIDs {
		visit(id, []string{index})
	}
}

// Freeze starts a checkpoint of the current state.
func (d *Store) Freeze() {
	if d.frozenEpoch != 0 {
		d.Save(unlimitedBudget)
	}
	for _, t := range d.sharedStates {
		t.shared.Freezes()
	}
	d.committedEpoch, d.sharedBudget.needsCheckpoint, d.sharedBudget.changedRows = d.lastCommittedEpoch(), false, 0
	d.frozenEpoch = d.epoch &^ epochSavedBit
	d.epoch, d.currentEntryEpoch = (d.frozenEpoch+1)|epochSavedBit, d.currentEntryEpoch^3
	d.frozenChanges, d.pendingChanges = d.pendingChanges, Changes{}
	d.saveCursor, d.commitPending = 0, true
	d.budget.frozenWriter.freeze(d, &d.budget.records) // must run before the windows add their range deletions, which are cheapest as part of the commit
	for _, c := range d.states {
		c.freeze()
	}
}

// MarkAllDirty marks all state dirty, so that the next checkpoint is a full one. The state must be entirely in memory.
func (d *Store) MarkAllDirty() {
	for _, c := range d.states {
		c.markAllEntriesDirty()
	}
}

const unlimitedBudget = 1 << 62

// Save writes some entries of the checkpoint that Freeze started, and reports whether all have been written. The budget
// argument is the approximate number of entries to write. Once Save is done, Changes returns the written entries.
func (d *Store) Save(budget int) (done bool, err error) {
	for d.saveCursor < len(d.states) && budget > 0 {
		budget -= d.states[d.saveCursor].save(budget)
		if budget > 0 {
			d.saveCursor++
		}
	}
	if d.saveCursor == len(d.states) {
		d.budget.save(d, budget)
	}
	if (d.saveCursor < len(d.states) || d.budget.frozenWriter.changes != nil) && d.saveErr == nil {
		return false, nil
	}
	d.frozenEpoch = 0
	return true, d.saveErr
}

// Changes returns the changes of the last checkpoint, once Save is done.
func (d *Store) Changes() Changes {
	c := d.frozenChanges
	d.frozenChanges = Changes{}
	return c
}
