package cdc_test

import (
	"encoding/json"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// The tests in this file cover mistakes after which a reread would replace good rows, or never end.

func TestTableOfAnotherDatabaseDoesNotReplaceTheRows(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		j.dropSlot()
		home := j.URL
		other := newDatabase(t, items, two, otherTable, editRows)
		j.URL = other.URL
		j.expectFailure("now refers to a table in " + other.Slot + ".public")
		if n := other.int("SELECT count(*) FROM pg_publication"); n > 0 {
			t.Error("a publication was created in the wrong database")
		}

		j.URL = home
		j.start()
		j.expectStreaming()
		j.stop()

		j.dropSlot()
		j.URL = other.URL
		j.Reread = "moved"
		j.start()
		j.expect(append(editedRows[:3:3], "99 deleted")...)
		j.stop()
	})
}

func TestTableOfAnotherSchemaDoesNotReplaceTheRows(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		j.exec("CREATE SCHEMA staging; CREATE TABLE staging.items (LIKE items INCLUDING ALL)", "ALTER DATABASE "+j.Slot+" SET search_path = staging, public")
		j.expectFailure("or the search path")
		j.exec("ALTER DATABASE " + j.Slot + " RESET search_path")
		j.start()
		j.expectStreaming()
	})
}

// newRole returns the name and the URL of a role that can replicate, and has no privileges.
func (d database) newRole() (name, address string) {
	name = d.Slot
	d.exec("CREATE ROLE " + name + " LOGIN REPLICATION PASSWORD 'test'")
	d.t.Cleanup(func() {
		d.exec("DROP OWNED BY " + name)
		must(d.t, execute(os.Getenv("MILLRACE_POSTGRES"), "DROP ROLE "+name))
	})
	u, err := url.Parse(d.URL)
	must(d.t, err)
	u.User = url.UserPassword(name, "test")
	return name, u.String()
}

func TestUnreadableTableDoesNotDeleteTheRows(t *testing.T) {
	for name, test := range map[string]struct{ damage, want, remedy string }{
		"row security": {"ALTER TABLE items ENABLE ROW LEVEL SECURITY", "row-level security", "ALTER ROLE @ BYPASSRLS"},
		"privilege":    {"REVOKE SELECT ON items FROM @", "permission denied", "GRANT SELECT ON items TO @"},
		"absent":       {"ALTER TABLE items RENAME TO away", "does not exist", "ALTER TABLE away RENAME TO items"},
		"unpublished":  {"ALTER PUBLICATION @ DROP TABLE items", "have an administrator run ALTER PUBLICATION", "ALTER PUBLICATION @ ADD TABLE ONLY items"},
	} {
		t.Run(name, func(t *testing.T) {
			forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
				j.stop()
				admin := j.database
				role, address := admin.newRole()
				admin.exec("GRANT SELECT, INSERT ON items, other TO "+role, editRows, strings.ReplaceAll(test.damage, "@", role))
				j.URL = address
				j.Reread = "1"
				j.expectFailure(test.want)
				admin.exec(strings.ReplaceAll(test.remedy, "@", role))
				j.start()
				j.expect(editedRows...)
				j.expectStreaming()
				j.stop()
			})
		})
	}
}

func TestSlotOfAnotherJobCausesNoRereads(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		rival := consume[item](j.database)
		j.exec(editRows)
		end := j.int("SELECT pg_current_wal_flush_lsn() - '0/0'")
		eventually(t, "the other job has advanced the slot", func() bool {
			rival.take(all)
			rival.acknowledge(rival.Position())
			return j.confirmed() >= end
		})

		j.start()
		eventually(t, "the job names the cause", func() bool { return j.log.has("stop the other job") })
		j.expect()

		must(t, rival.Close())
		j.expect(editedRows...)
		j.expectStreaming()
	})
}

func TestSlotBeyondTheWALIsDroppedAsAdvised(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		const farAhead = 1 << 50
		c := consume[item](j.database)
		c.take(all)
		split := c.Position()
		var err error
		split.Position, err = json.Marshal(map[string]int64{"lsn": farAhead})
		must(t, err)
		eventually(t, "the slot is beyond the WAL", func() bool {
			c.acknowledge(split)
			return j.confirmed() == farAhead
		})
		must(t, c.Close())

		j.exec(editRows)
		j.exec(regexp.MustCompile(`SELECT [^,]+`).FindString(j.expectFailure("beyond the end of the server's WAL")))
		j.start()
		j.expect(editedRows...)
		j.expectStreaming()
	})
}

// runUntil runs a version of a job until it fails or done reports true.
func runUntil(t *testing.T, dir string, p *model.Pipeline, done func() bool) error {
	t.Helper()
	job := direct.Runner{Restart: restart.None{}, Checkpoints: direct.Checkpoints{Dir: dir}}.Start(t.Context(), p)
	var err error
	eventually(t, "the job has the expected rows", func() bool {
		select {
		case <-job.Done():
			_, err = job.Wait()
			return true
		default:
			return done()
		}
	})
	job.Stop()
	<-job.Done()
	return err
}

// awaitValue reads the table "items" as rows of type T until one of them has the wanted value.
func awaitValue[T any](t *testing.T, d database, dir string, sharesSlot bool, key, value func(T) int64, want int64) {
	t.Helper()
	var p model.Pipeline
	var found atomic.Bool
	transforms.ForEach(readItems(&p, d.Options, sharesSlot, key), func(r model.KV[int64, T]) {
		if value(r.Value) == want {
			found.Store(true)
		}
	}, model.WithRetractions())
	must(t, runUntil(t, dir, &p, found.Load))
}

// The upgrade drops the values of the old field, and the column is unchanged.
func TestRenamedFieldIsReadAgain(t *testing.T) {
	type before struct{ ID, N int64 }
	type after struct {
		ID    int64
		Count int64 `db:"n"`
	}
	for _, sharesSlot := range []bool{false, true} {
		d := newDatabase(t, items, otherTable, "INSERT INTO items VALUES (1, 7)")
		dir := t.TempDir()
		awaitValue(t, d, dir, sharesSlot, func(r before) int64 { return r.ID }, func(r before) int64 { return r.N }, 7)
		awaitValue(t, d, dir, sharesSlot, func(r after) int64 { return r.ID }, func(r after) int64 { return r.Count }, 7)
	}
}

// addRates runs a job that has the table "items", and "rates" unless its key function is nil.
func addRates[T any](t *testing.T, d database, dir string, key func(T) int64) error {
	var p model.Pipeline
	var read atomic.Bool
	d.Table = ""
	slot := pgio.ShareSlot(&p, d.Options)
	transforms.ForEach(pgio.SharedTable(slot, "items", idOf, model.Name("items")), func(model.KV[int64, item]) {
		if key == nil {
			read.Store(true)
		}
	}, model.WithRetractions(), model.Name("show items"))
	if key != nil {
		transforms.ForEach(pgio.SharedTable(slot, "rates", key, model.Name("rates")), func(model.KV[int64, T]) { read.Store(true) }, model.WithRetractions())
	}
	return runUntil(t, dir, &p, read.Load)
}

func TestAddedTableRejectsAPointerFieldWithoutAColumn(t *testing.T) {
	type misspelled struct {
		ID    int64
		Ratio *int64
	}
	type tagged struct {
		ID    int64
		Ratio *int64 `db:"rate"`
	}
	d := newDatabase(t, items, two, "CREATE TABLE rates (id bigint PRIMARY KEY, rate bigint); INSERT INTO rates VALUES (1, 10)")
	dir := t.TempDir()
	must(t, addRates[item](t, d, dir, nil))
	wantError(t, addRates(t, d, dir, func(r misspelled) int64 { return r.ID }), "give it a db tag")
	must(t, addRates(t, d, dir, func(r tagged) int64 { return r.ID }))
}
