package keyholders

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

// A scenario is a way in which the source describes and partitions its rows.
type scenario struct {
	partitions int
	// recordKey is "none", "declared" or "wider".
	recordKey                   string
	hasTransactions, hasRepeats bool
	// hasTwins removes the column that tells rows apart.
	hasTwins bool
}

type sourceRow struct{ id, key, version int }

type record struct {
	key    int
	change Change
}

// A database is the naive model: a list of rows, whose changes it appends to partitions.
type database struct {
	scenario
	random      *rand.Rand
	rows        []sourceRow
	log         [][][]record // by partition; an update of the key has two changes
	events      uint64
	transaction uint64
}

const keyCount = 5

func (d *database) text(r sourceRow) string {
	if d.hasTwins {
		r.id = 0
	}
	return fmt.Sprintf(`{"id":%d,"key":%d,"version":%d}`, r.id+1, r.key, r.version)
}

func (d *database) identity(r sourceRow) Identity {
	return IdentityOf(d.text(r), func(string) bool { return false })
}

// emit appends the event of a change.
func (d *database) emit(kind Kind, before, after sourceRow) {
	d.events++
	e := Event{Kind: kind, ID: d.events, HasPosition: true, HasKey: d.recordKey != "none", Before: d.identity(before), After: d.identity(after)}
	if d.hasTransactions {
		e.Transaction = d.transaction
	}
	partition := before.id
	switch d.recordKey {
	case "declared":
		partition = before.key
	case "wider":
		partition = before.id + before.key
		e.RecordKey = uint64(before.id + 1)
	}
	partition %= d.partitions
	e.Partition = uint64(partition)
	e.Sent = model.Timestamp(d.events)
	if kind == Tombstone {
		e.Before = ""
		e.IsPartial = true
	}

	var records []record
	if kind == Move || kind == Delete || kind == Tombstone {
		records = append(records, record{before.key, Change{Row: value.Row(d.text(before)), Deleted: true, Event: e}})
	}
	if kind != Delete && kind != Tombstone {
		records = append(records, record{after.key, Change{Row: value.Row(d.text(after)), Event: e}})
	}
	d.log[partition] = append(d.log[partition], records)
}

func (d *database) emitDeletion(r sourceRow) {
	d.emit(Delete, r, r)
	if d.recordKey != "none" {
		d.emit(Tombstone, r, r)
	}
}

func (d *database) update(i int, after sourceRow) {
	switch before := d.rows[i]; {
	case before.key == after.key:
		d.emit(Update, before, after)
	case d.recordKey == "none":
		d.emit(Move, before, after)
	default:
		d.emitDeletion(before)
		d.emit(Insert, after, after)
	}
	d.rows[i] = after
}

// change inserts a row, or changes row i.
func (d *database) change(i int) {
	key := d.random.IntN(keyCount)
	switch choice := d.random.IntN(5); {
	case i == len(d.rows):
		r := sourceRow{id: int(d.events), key: key}
		d.rows = append(d.rows, r)
		d.emit(Insert, r, r)
	case choice == 0:
		d.emitDeletion(d.rows[i])
		d.rows = slices.Delete(d.rows, i, i+1)
	case choice == 1:
		d.update(i, sourceRow{d.rows[i].id, d.rows[i].key, d.random.IntN(2)})
	default:
		d.update(i, sourceRow{d.rows[i].id, key, d.rows[i].version})
	}
}

// transact makes random changes, and then further ones until the key is unique.
func (d *database) transact() {
	d.transaction++
	for range 1 + d.random.IntN(4) {
		d.change(d.random.IntN(len(d.rows) + 1))
	}
	for len(d.table()) < len(d.rows) {
		d.change(d.random.IntN(len(d.rows)))
	}
	if d.random.IntN(8) == 0 {
		for _, r := range d.rows {
			d.emit(Snapshot, r, r)
		}
	}
}

func (d *database) table() map[int]string {
	rows := map[int]string{}
	for _, r := range d.rows {
		rows[r.key] = d.text(r)
	}
	return rows
}

// repeat appends the last events again, as Debezium does after a failure.
func (d *database) repeat() {
	from := d.events - uint64(d.random.IntN(int(min(d.events, 30))))
	sent := d.events
	for p, events := range d.log {
		seen := map[uint64]bool{}
		for _, records := range events {
			id := records[0].change.Event.ID
			if id < from || seen[id] {
				continue
			}
			seen[id] = true
			records = slices.Clone(records)
			for i := range records {
				records[i].change.Event.Sent = model.Timestamp(sent + 1 + id - from)
			}
			d.log[p] = append(d.log[p], records)
		}
	}
	d.events += 32
}

// read applies the partitions in a random interleaving, to a table in which the latest timestamp wins.
func (d *database) read(t *testing.T) map[int]string {
	var states [keyCount]keyState
	var times [keyCount]model.Timestamp
	rows := map[int]string{}
	for log := d.log; len(log) > 0; log = slices.DeleteFunc(log, func(p [][]record) bool { return len(p) == 0 }) {
		p := d.random.IntN(len(log))
		n := min(len(log[p]), 1+d.random.IntN(20))
		for _, r := range slices.Concat(log[p][:n]...) {
			result := states[r.key].apply(&r.change, r.change.Event.Sent)
			switch {
			case result.Row == "":
				continue
			case result.at < r.change.Event.Sent:
				t.Fatalf("the timestamp of %+v has decreased to %v", r, result.at)
			case rows[r.key] != "" && result.at < times[r.key]:
				continue
			case !result.Deleted:
				rows[r.key] = string(result.Row)
			case !result.IsConditional || rows[r.key] == string(result.Row):
				delete(rows, r.key)
			}
			times[r.key] = result.at
		}
		log[p] = log[p][n:]
	}
	return rows
}

func TestRandomTransactionsEqualTheSource(t *testing.T) {
	var scenarios []scenario
	for _, recordKey := range []string{"none", "declared", "wider"} {
		for flags := range 8 {
			scenarios = append(scenarios, scenario{partitions: 1 + 2*(flags&1), recordKey: recordKey, hasTransactions: flags&2 != 0, hasRepeats: flags&4 != 0})
		}
	}
	scenarios = append(scenarios,
		scenario{partitions: 1, recordKey: "none", hasTwins: true},
		scenario{partitions: 1, recordKey: "none", hasTwins: true, hasTransactions: true},
		scenario{partitions: 3, recordKey: "declared", hasTwins: true, hasTransactions: true})

	for _, s := range scenarios {
		t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) {
			for seed := range thorough.Size[uint64](48, 300) {
				d := &database{scenario: s, random: rand.New(rand.NewPCG(seed, 0)), log: make([][][]record, s.partitions), transaction: snapshotTransaction}
				for range 1 + seed%12 {
					d.transact()
					if s.hasRepeats && d.random.IntN(3) == 0 {
						d.repeat()
					}
				}
				if got := d.read(t); !maps.Equal(got, d.table()) {
					t.Fatalf("seed %d:\ngot  %v\nwant %v", seed, got, d.table())
				}
			}
		})
	}
}

func TestReloadsAfterATruncateKeepFewHolders(t *testing.T) {
	for _, changesRows := range []bool{false, true} {
		for _, updatesRows := range []bool{false, true} {
			d := &database{scenario: scenario{partitions: 1, recordKey: "declared", hasTransactions: true}, log: make([][][]record, 1), transaction: snapshotTransaction}
			var row sourceRow
			for load := range 50 {
				d.transaction++
				row = sourceRow{}
				if changesRows {
					row.id = load
				}
				d.emit(Insert, row, row)
				if updatesRows {
					d.emit(Update, row, sourceRow{id: row.id, version: 1})
					row.version = 1
				}
			}
			d.transaction++
			d.emit(Delete, row, row)

			var s keyState
			for _, r := range slices.Concat(d.log[0]...) {
				s.apply(&r.change, r.change.Event.Sent)
				if len(s.Holders) > 3 || slices.ContainsFunc(s.Holders, func(h holder) bool { return len(h.Events) > 3 }) {
					t.Fatalf("the state has grown to %+v", s)
				}
			}
			if !s.isEmpty() {
				t.Errorf("the deleted key has the state %+v", s)
			}
		}
	}
}

func TestADeletedPrimaryKeyLeavesNoState(t *testing.T) {
	for seed := range uint64(4000) {
		d := &database{random: rand.New(rand.NewPCG(seed, 0)), log: make([][][]record, 1), transaction: snapshotTransaction + 1}
		d.scenario = scenario{partitions: 1, recordKey: "declared", hasTransactions: true}
		for range 12 {
			row := sourceRow{version: d.random.IntN(3)}
			switch choice := d.random.IntN(6); {
			case d.rows == nil:
				d.emit(Insert, row, row)
				d.rows = []sourceRow{row}
			case choice == 0:
				d.emitDeletion(d.rows[0])
				d.rows = nil
			case choice == 1:
				d.repeat()
			case choice == 2:
				d.transaction++
			default:
				d.update(0, row)
			}
		}
		for _, row := range d.rows {
			d.emitDeletion(row)
		}

		var s keyState
		for _, r := range slices.Concat(d.log[0]...) {
			s.apply(&r.change, r.change.Event.Sent)
		}
		s.Early = nil // a timer removes these
		if !s.isEmpty() {
			t.Fatalf("seed %d: the deleted key has the state %+v", seed, s)
		}
	}
}
