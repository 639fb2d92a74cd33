package databases_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// mirrorTwoSeats runs a bounded pipeline that mirrors two rows, and returns its log and its error as text.
func mirrorTwoSeats(t *testing.T, db testDatabase, dir string, ownership sqlio.Ownership) string {
	t.Helper()
	var p model.Pipeline
	rows := toSeatedRows(transforms.Table(latestMoves(transforms.Create(&p, move{0, 7, 1}, move{1, 8, 2}))))
	sqlio.Mirror(rows, db.DB, sqlio.MirrorOptions{Table: "seats", Key: []string{"value"}, Ownership: ownership})
	var log bytes.Buffer
	_, err := direct.Runner{Logger: slog.New(slog.NewTextHandler(&log, nil)), Checkpoints: direct.Checkpoints{Dir: dir}}.Run(t.Context(), &p)
	return fmt.Sprintln(log.String(), err)
}

func TestMirrorComparesItsTableWhenTheInputEnds(t *testing.T) {
	seatDatabases(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "INSERT INTO seats VALUES (1, 1), (9, 9)")
		db.SetMaxOpenConns(1)
		for _, step := range []struct {
			dir       string
			ownership sqlio.Ownership
			log, want string
		}{
			{"", sqlio.Undeclared, "such as the one with key 9", "7 at 1, 8 at 2, 9 at 9"},
			{t.TempDir(), sqlio.Undeclared, "such as the one with key 9", "7 at 1, 8 at 2, 9 at 9"},
			{t.TempDir(), sqlio.Exclusive, "deleted the rows", "7 at 1, 8 at 2"},
		} {
			log := strings.ReplaceAll(mirrorTwoSeats(t, db, step.dir, step.ownership), `"9"`, "9")
			rows, err := texts(db.DB, selectSeats)
			check(t, err)
			if got := strings.Join(rows, ", "); got != step.want || !strings.Contains(log, step.log) {
				t.Fatalf("got %q, want %q and %q in the log:\n%s", got, step.want, step.log, log)
			}
		}
	})
}

func TestMirrorFollowsAChangedKeyAndKeyFunction(t *testing.T) {
	seatDatabases(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE moves (id INT PRIMARY KEY, person INT, seat INT)", "INSERT INTO moves VALUES (1, 7, 1), (2, 8, 2)")
		dir := t.TempDir()
		run := func(key string, shift int, want string) {
			var p model.Pipeline
			table := transforms.Table(latestMoves(sqlio.Poll[move](&p, db.DB, sqlio.PollOptions{Table: "moves", Column: "id", Every: 5 * time.Millisecond, Delay: -1})))
			rows := transforms.Map(table, func(kv locker) seatedRow { return seatedRow{kv.Key, kv.Value + shift} })
			sqlio.Mirror(rows, db.DB, sqlio.MirrorOptions{Table: "seats", Key: []string{key}, Ownership: sqlio.Exclusive})
			runUntilSeated(t, &p, db, dir, want)
		}
		run("value", 0, "7 at 1, 8 at 2")
		run("value", 10, "7 at 11, 8 at 12")
		db.exec(t, "DROP TABLE seats", `CREATE TABLE seats ("key" INT PRIMARY KEY, "value" INT)`, "INSERT INTO seats VALUES (9, 9)")
		run("key", 10, "7 at 11, 8 at 12")
	})
}

// A checkpoint without a record of the sink's key may store such a correction after the key column was renamed.
func TestAnUpdateFromARowWithoutAKeyIsCommitted(t *testing.T) {
	type row struct {
		Person int  `db:"key"`
		Seat   *int `db:"value"`
	}
	seatDatabases(t, func(t *testing.T, db testDatabase) {
		var p model.Pipeline
		changes := transforms.Create(&p, transforms.Change[row]{Kind: transforms.Update, Old: row{Person: 7}, New: row{7, new(1)}})
		sqlio.Write(changes, db.DB, "seats", sqlio.UpsertChanges("seats", func(r row) row { return r }, "value"), sqlio.WriteOptions{})
		runLogged(t, &p)
		if rows, err := texts(db.DB, selectSeats); err != nil || strings.Join(rows, ", ") != "7 at 1" {
			t.Errorf("got %q, %v, want 7 at 1", rows, err)
		}
	})
}
