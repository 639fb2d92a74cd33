package transforms_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// Ann has locker 7, and Bob takes it before she has vacated it.
func ExampleLatestRow() {
	var p model.Pipeline
	rows := streamtest.NewStream[order](&p).
		Add(10*second, buy("ann", 7)).
		Add(20*second, buy("bob", 7)).
		Add(30*second, buy("ann", 8)).
		End()
	byLocker := transforms.Map(transforms.Table(rows), func(o order) record { return model.KVOf(fmt.Sprint(o.Value), o.Key) })

	transforms.ForEach(transforms.Changes(transforms.LatestRow(byLocker)), func(c transforms.Change[record]) {
		fmt.Println(c.Kind, c.New)
	})
	runExample(&p)
	// Output:
	// insert 7: ann
	// update 7: bob
	// insert 8: ann
}

// Each product still has a unique key after the key is reformatted.
func ExampleKeepsKeys() {
	var p model.Pipeline
	toRecord := func(o order) record { return model.KVOf("product "+o.Key, fmt.Sprint(o.Value)) }
	records := transforms.Map(transforms.Table(quotes(&p)), toRecord, transforms.KeepsKeys())

	transforms.ForEach(transforms.Changes(records), func(c transforms.Change[record]) { fmt.Println(c.Kind, c.New) })
	runExample(&p)
	// Output:
	// insert product mill: 31
	// update product mill: 33
	// update product mill: 18
}

// The changelog contains the changes of every row, for consumers that do not identify rows by key alone. For those
// consumers, the repeated row is a no-op.
func TestALogHasAllRowsOfAKey(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[order](&p).Add(10*second, buy("ann", 7)).Add(20*second, buy("bob", 7)).Add(30*second, buy("ann", 0)).End()
	in := transforms.Filter(transforms.Table(s), func(o order) bool { return o.Value > 0 })
	byCity := transforms.Map(in, func(o order) record { return model.KVOf(fmt.Sprint(o.Value), o.Key) })
	streamtest.Collect(t, transforms.Map(transforms.Changes(byCity), func(c transforms.Change[record]) string { return fmt.Sprint(c.Kind, c.Old.Value, c.New.Value) })).Want(t,
		"insertann", "insertbob", "deleteann", "updatebobbob")
}

// A fakeDatabaseTable is a fake database table that is updated by key, as described in docs/connectors/databases.md. It logs
// "tea 3" for an insert or an update, and "tea" for a deletion.
type fakeDatabaseTable struct{ upsertLogSink }

func (*fakeDatabaseTable) Changelog() (sink.Changelog, string) { return sink.Appends, "" }

func (*fakeDatabaseTable) Shards() int { return 1 }

func (*fakeDatabaseTable) Mirrors() {}

func (r *fakeDatabaseTable) Open(context.Context, sink.Shard) (sink.Writer[transforms.Change[order]], error) {
	return &fakeDatabaseWriter{}, nil
}

type fakeDatabaseWriter struct{ upsertLogWriter }

func (w *fakeDatabaseWriter) Write(_ context.Context, c *transforms.Change[order], _ *model.Meta) error {
	line := c.Old.Key
	if c.Kind != transforms.Delete {
		line = fmt.Sprint(c.New.Key, " ", c.New.Value)
	}
	w.lines = append(w.lines, line)
	return nil
}

// kept returns the rows that remain after applying a log.
func kept(log []string) map[string]string {
	rows := map[string]string{}
	for _, line := range log {
		if key, value, there := strings.Cut(line, " "); there {
			rows[key] = value
		} else {
			delete(rows, key)
		}
	}
	return rows
}

// A move assigns an owner to a locker. Locker 0 means no locker.
type move struct{ owner, locker int }

// writeLockers builds a table keyed by owner, rekeys it by locker, and writes it to a database and to a topic. It
// returns the final rows of both.
func writeLockers(t testing.TB, moves []move) (database, topic map[string]string) {
	var p model.Pipeline
	var numbers []int
	for i := range moves {
		numbers = append(numbers, i)
	}
	inOrder := transforms.WithTimestamps(transforms.Create(&p, numbers...), func(i int) model.Timestamp { return model.Timestamp(i) * second })
	lockerOf := transforms.Map(inOrder, func(i int) model.KV[int, int] { return model.KVOf(moves[i].owner, moves[i].locker) })
	taken := transforms.Filter(transforms.Table(lockerOf), func(kv model.KV[int, int]) bool { return kv.Value != 0 })
	byLocker := transforms.Map(taken, func(kv model.KV[int, int]) order { return buy(fmt.Sprint("locker", kv.Value), kv.Key) })
	var db fakeDatabaseTable
	var records upsertLogSink
	transforms.Write(transforms.Changes(byLocker), &db)
	transforms.Write(byLocker, &records)
	if _, err := (direct.Runner{Parallelism: 4}).Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	return kept(db.log), kept(records.log)
}

func wantLockers(t testing.TB, moves []move) {
	t.Helper()
	where, want := map[int]int{}, map[string]string{}
	for _, m := range moves {
		where[m.owner] = m.locker
	}
	for owner, locker := range where {
		if locker != 0 {
			want[fmt.Sprint("locker", locker)] = fmt.Sprint(owner)
		}
	}
	database, topic := writeLockers(t, moves)
	wantAll(t, "database", database, want)
	wantAll(t, "topic", topic, want)
}

func wantAll(t testing.TB, where string, got, want map[string]string) {
	t.Helper()
	for key, value := range want {
		if got[key] != value {
			t.Errorf("the %s has %d rows, want %d; such as %s: %q, want %q", where, len(got), len(want), key, got[key], value)
			return
		}
	}
	if len(got) != len(want) {
		t.Errorf("the %s has %d rows, want %d", where, len(got), len(want))
	}
}

// No two owners ever share a locker.
func TestRowsTakeOverVacatedKeys(t *testing.T) {
	var moves []move
	const n = 2000
	for owner := 1; owner <= n; owner++ {
		moves = append(moves, move{owner, owner})
	}
	for owner := 1; owner <= n; owner++ {
		moves = append(moves, move{owner, 0}, move{n + owner, owner})
	}
	wantLockers(t, moves)
}

// Each locker is still occupied when its next owner arrives.
func TestAllRowsShiftByOneKey(t *testing.T) {
	var moves []move
	for step := range 2 {
		for owner := 1; owner <= 2000; owner++ {
			moves = append(moves, move{owner, owner + step})
		}
	}
	wantLockers(t, moves)
}

// In the end, no two owners share a locker, and some have none.
func TestRowsThatChangeTheirKeysAreAllWritten(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		owners := rapid.IntRange(1, 8).Draw(rt, "owners")
		var moves []move
		for range rapid.IntRange(0, 40).Draw(rt, "moves") {
			moves = append(moves, move{rapid.IntRange(1, owners).Draw(rt, "owner"), rapid.IntRange(0, 4).Draw(rt, "locker")})
		}
		var lockers []int
		for i := range owners {
			lockers = append(lockers, max(0, i-1)) // the first two owners get no locker
		}
		for i, locker := range rapid.Permutation(lockers).Draw(rt, "last") {
			moves = append(moves, move{i + 1, locker})
		}
		wantLockers(t, moves)
	})
}

// Two owners share a locker. When the later one leaves, the earlier one becomes visible again.
func TestTheLatestRowOfAKeyIsSeen(t *testing.T) {
	var p model.Pipeline
	rows := streamtest.NewStream[order](&p).
		Add(10*second, buy("ann", 7)).
		Add(20*second, buy("bob", 7)).
		Add(30*second, buy("bob", 8)).
		Add(40*second, buy("ann", 8)).
		End()
	byLocker := transforms.Map(transforms.Table(rows), func(o order) record { return model.KVOf(fmt.Sprint(o.Value), o.Key) })
	log := streamtest.Capture(transforms.Map(transforms.Changes(transforms.LatestRow(byLocker)), func(c transforms.Change[record]) string {
		return fmt.Sprint(c.Kind, " ", c.Old, " ", c.New)
	}))
	streamtest.Run(t, &p, streamtest.Parallelism(1))
	var got []string
	for _, e := range log.Elements() {
		got = append(got, fmt.Sprint(int64(e.Timestamp/second), " ", e.Value))
	}
	want := []string{
		"10 insert :  7: ann", "20 update 7: ann 7: bob", "30 insert :  8: bob", "30 update 7: bob 7: ann",
		"40 delete 7: ann : ", "40 update 8: bob 8: ann",
	}
	slices.Sort(got) // changes to different keys may arrive in any order
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Rows that keep their key do not need a second table in state.
func TestOnlyRowsThatMayCollideAreKept(t *testing.T) {
	for _, tc := range []struct {
		name  string
		build func(table orders) orders
		keeps bool
	}{
		{"a table", func(c orders) orders { return c }, false},
		{"a filtered table", func(c orders) orders { return transforms.Filter(c, func(order) bool { return true }) }, false},
		{"a suppressed table", func(c orders) orders { return transforms.Suppress(c, triggers.AfterCount{N: 2}) }, false},
		{"a sum", func(c orders) orders { return transforms.CombinePerKey(rekeyByValue(c), transforms.Sum) }, false},
		{"a rekeyed table", rekeyByValue, true},
		{"a rekeyed table with KeepsKeys", func(c orders) orders {
			return transforms.Map(c, func(o order) order { return buy("a "+o.Key, o.Value) }, transforms.KeepsKeys())
		}, false},
		{"a join", func(c orders) orders {
			return transforms.Join(c, c, func(k string, a, b int) order { return buy(k, a+b) })
		}, true},
		{"Flatten of two tables", func(c orders) orders { return transforms.Flatten(c, c) }, true},
		{"windowed sums of a table", func(c orders) orders { return transforms.CombinePerKey(retractingMinutes(c), transforms.Sum) }, true},
		{"windowed sums of an append-only input", func(c orders) orders {
			return transforms.CombinePerKey(retractingMinutes(transforms.Create(c.Pipeline(), buy("tea", 3))), transforms.Sum)
		}, false},
		{"windowed sums moved to the global window", func(c orders) orders {
			hours := transforms.Window(transforms.WithTimestamps(c, func(order) model.Timestamp { return 0 }), model.WindowingStrategy{Windows: minutes, Lateness: time.Hour, Panes: model.Retracting})
			return transforms.Window(transforms.CombinePerKey(hours, transforms.Sum), model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 2}}, Panes: model.Retracting})
		}, true},
	} {
		var p model.Pipeline
		rows := tc.build(transforms.Table(transforms.Create(&p, buy("tea", 3))))
		transforms.Write(transforms.Changes(rows), &fakeDatabaseTable{}, model.Name("database"))
		transforms.Write(rows, &upsertLogSink{}, model.Name("topic"))
		if err := p.Err(); err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
		for _, sink := range []string{"database", "topic"} {
			keeps := slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool { return n.Name == sink+" by key/Rows" })
			if keeps != tc.keeps {
				t.Errorf("%s: the %s keeps rows: %v, want %v", tc.name, sink, keeps, tc.keeps)
			}
		}
	}
}

// rekeyByValue rekeys each row by its value.
func rekeyByValue(c orders) orders {
	return transforms.Map(c, func(o order) order { return buy(fmt.Sprint(o.Value), o.Value) })
}

// Three owners share locker 7, and two of them have the same name. When the last one leaves, the previous one becomes
// visible.
func TestTheLatestRowIsSeenAmongEqualOnes(t *testing.T) {
	var p model.Pipeline
	rows := streamtest.NewStream[order](&p).
		Add(10*second, buy("x1", 7)).
		Add(15*second, buy("y1", 7)).
		Add(20*second, buy("x2", 7)).
		Add(30*second, buy("x2", 8)).
		End()
	byLocker := transforms.Map(transforms.Table(rows), func(o order) record { return model.KVOf(fmt.Sprint(o.Value), o.Key[:1]) })
	log := streamtest.Capture(transforms.Map(transforms.Changes(transforms.LatestRow(byLocker)), func(c transforms.Change[record]) string {
		return fmt.Sprint(c.Kind, " ", c.New)
	}))
	streamtest.Replay(t, &p, func(t testing.TB) {
		last := ""
		for _, line := range valuesOf(log) {
			if line != "insert 8: x" {
				last = line
			}
		}
		if last != "update 7: y" {
			t.Errorf("got %q", valuesOf(log))
		}
	})
}

// Many owners share the first locker, and all but the earliest one leave it.
func TestOneRowIsLeftOfMany(t *testing.T) {
	var moves []move
	const n = 200
	for owner := 1; owner <= n; owner++ {
		moves = append(moves, move{owner, 1})
	}
	for owner := 2; owner <= n; owner++ {
		moves = append(moves, move{owner, owner})
	}
	wantLockers(t, moves)
}

// Tea is sold in two one-minute windows. A late correction deletes its row from the first window.
func TestADeletionInOneWindowLeavesTheRowOfTheNext(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[order](&p).
		Add(10*second, buy("tea", 5)).
		Watermark(65*second).
		Add(70*second, buy("tea", 7)).
		Watermark(130*second).
		Add(20*second, buy("tea", -5)).
		End()
	sums := transforms.CombinePerKey(transforms.Window(s, model.WindowingStrategy{Windows: minutes, Lateness: time.Hour, Panes: model.Retracting}), transforms.Sum)
	sold := transforms.Filter(sums, func(o order) bool { return o.Value > 0 })
	var db fakeDatabaseTable
	var records upsertLogSink
	transforms.Write(transforms.Changes(sold), &db)
	transforms.Write(sold, &records)
	streamtest.Run(t, &p)
	wantAll(t, "database", kept(db.log), map[string]string{"tea": "7"})
	wantAll(t, "topic", kept(records.log), map[string]string{"tea": "7"})
}

// A multiShardDatabaseTable requests several shards, which would not preserve the order of a key's changes.
type multiShardDatabaseTable struct{ fakeDatabaseTable }

func (*multiShardDatabaseTable) Shards() int { return 3 }

func TestMirrorWithSeveralShardsIsAnError(t *testing.T) {
	var p model.Pipeline
	transforms.Write(transforms.Changes(transforms.Table(transforms.Create(&p, buy("tea", 3)))), &multiShardDatabaseTable{})
	if err := p.Err(); err == nil || !strings.Contains(err.Error(), "its Shards method must return 0 or 1") {
		t.Errorf("got %v", err)
	}
}

func retractingMinutes(c orders) orders {
	return transforms.Window(c, model.WindowingStrategy{Windows: minutes, Lateness: time.Hour, Panes: model.Retracting})
}

// The job is stopped halfway and resumes with a different parallelism, which redistributes the row state.
func TestRowsAreAllWrittenThoughTheJobIsStopped(t *testing.T) {
	const n = 300
	var moves []move
	for owner := 1; owner <= n; owner++ {
		moves = append(moves, move{owner, 1 + owner%7}) // many owners share each locker
	}
	for owner := 1; owner <= n; owner++ {
		moves = append(moves, move{owner, owner})
	}
	var db fakeDatabaseTable
	var records upsertLogSink
	build := func(stopAt int, stop chan struct{}) *model.Pipeline {
		var p model.Pipeline
		var numbers []int
		for i := range moves {
			numbers = append(numbers, i)
		}
		inOrder := transforms.WithTimestamps(transforms.Create(&p, numbers...), func(i int) model.Timestamp { return model.Timestamp(i) * second })
		lockerOf := transforms.Map(inOrder, func(i int) model.KV[int, int] {
			if i == stopAt {
				close(stop)
			}
			return model.KVOf(moves[i].owner, moves[i].locker)
		})
		byLocker := transforms.Map(transforms.Table(lockerOf), func(kv model.KV[int, int]) order { return buy(fmt.Sprint("locker", kv.Value), kv.Key) })
		transforms.Write(transforms.Changes(byLocker), &db)
		transforms.Write(byLocker, &records)
		return &p
	}
	dir := t.TempDir()
	for run, stopAt := range []int{100, 290, 310, 450, 599, -1} {
		stop := make(chan struct{})
		r := direct.Runner{Parallelism: 1 + run%3, SourceBatch: 1, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}
		if _, err := r.Run(t.Context(), build(stopAt, stop)); err != nil && !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
	}
	want := map[string]string{}
	for owner := 1; owner <= n; owner++ {
		want[fmt.Sprint("locker", owner)] = fmt.Sprint(owner)
	}
	wantAll(t, "database", kept(db.log), want)
	wantAll(t, "topic", kept(records.log), want)
}
