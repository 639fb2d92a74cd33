package cdc_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// An itemJob reads the table "items" in successive runs that share a state directory, and records the table's changes.
type itemJob struct {
	database
	sharesSlot bool
	key        func(item) int64
	dir        string
	job        runners.Job
	log        lockedLog

	mu      sync.Mutex
	changes []string
}

// forEachSlotKind runs a test with the table's own slot and with a shared one. The job has read two rows.
func forEachSlotKind(t *testing.T, publication string, test func(*testing.T, *itemJob)) {
	for _, kind := range []string{"own", "shared"} {
		t.Run(kind, func(t *testing.T) {
			j := &itemJob{database: newDatabase(t, items, two, otherTable), sharesSlot: kind == "shared", key: idOf, dir: t.TempDir()}
			if publication != "" {
				j.publish(publication)
			}
			j.start()
			j.expect("1=0", "2=0")
			test(t, j)
		})
	}
}

func (j *itemJob) start() {
	var p model.Pipeline
	transforms.ForEach(transforms.Changes(readItems(&p, j.Options, j.sharesSlot, j.key)), func(c transforms.Change[model.KV[int64, item]]) {
		j.mu.Lock()
		defer j.mu.Unlock()
		if c.Kind == transforms.Delete {
			j.changes = append(j.changes, fmt.Sprint(c.Old.Key, " deleted"))
		} else {
			j.changes = append(j.changes, fmt.Sprint(c.New.Key, "=", c.New.Value.N))
		}
	})
	r := direct.Runner{Parallelism: 2, Restart: restart.None{}, Logger: slog.New(slog.NewTextHandler(&j.log, nil)), Checkpoints: direct.Checkpoints{Dir: j.dir, Every: time.Hour}}
	job := r.Start(j.t.Context(), &p)
	j.job = job
	j.t.Cleanup(func() { <-job.Done() })
}

func (j *itemJob) stop() {
	j.t.Helper()
	j.job.Stop()
	if _, err := j.job.Wait(); !errors.Is(err, runners.ErrStopped) {
		j.t.Fatal(err)
	}
}

// expect waits for exactly the given changes, in any order.
func (j *itemJob) expect(want ...string) {
	j.t.Helper()
	var got []string
	eventually(j.t, fmt.Sprint("the job emits ", want), func() bool {
		select {
		case <-j.job.Done():
			_, err := j.job.Wait()
			j.t.Fatal(err)
		default:
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		got = append(got, j.changes...)
		j.changes = nil
		return len(got) >= len(want)
	})
	slices.Sort(got)
	if !slices.Equal(got, want) {
		j.t.Fatalf("got %q, want %q", got, want)
	}
}

// expectStreaming also shows that no other change was under way.
func (j *itemJob) expectStreaming() {
	j.t.Helper()
	j.exec("INSERT INTO items VALUES (99, 99)")
	j.expect("99=99")
}

// expectFailure starts the job, and returns its error.
func (j *itemJob) expectFailure(want string) string {
	j.t.Helper()
	j.start()
	select {
	case <-j.job.Done():
	case <-time.After(time.Minute):
		j.t.Fatalf("the job did not fail with %q", want)
	}
	_, err := j.job.Wait()
	wantError(j.t, err, want)
	if strings.Contains(err.Error(), "empty state directory") {
		j.t.Errorf("the remedy loses the job's state: %v", err)
	}
	return err.Error()
}

const (
	// editRows changes a row, deletes one and adds one.
	editRows = "UPDATE items SET n = 1 WHERE id = 1; DELETE FROM items WHERE id = 2; INSERT INTO items VALUES (3, 3)"
	// replaceTable has the effect of editRows.
	replaceTable = "ALTER TABLE items RENAME TO old; CREATE TABLE items (LIKE old INCLUDING ALL); INSERT INTO items VALUES (1, 1, 'a'), (3, 3, '')"
)

var editedRows = []string{"1=1", "2 deleted", "3=3"}

func TestDoubtsAreResolvedByEmittingTheDifferences(t *testing.T) {
	for name, test := range map[string]struct {
		publication string
		statements  []string
		want        []string
	}{
		"wider type": {"", []string{"ALTER TABLE items ALTER n TYPE bigint USING (id - 1) * 100"}, []string{"2=100"}},
		"publish and owner": {"", []string{"ALTER PUBLICATION @ SET (publish = 'truncate');" + editRows +
			"; ALTER PUBLICATION @ SET (publish = 'insert, update, delete, truncate'); ALTER PUBLICATION @ OWNER TO pg_monitor"}, editedRows},
		"unlogged":            {"ALL TABLES", []string{"ALTER TABLE items SET UNLOGGED;" + editRows + "; ALTER TABLE items SET LOGGED", "VACUUM FULL items"}, editedRows},
		"replaced":            {"", []string{replaceTable}, editedRows},
		"unpublished":         {"", []string{"ALTER PUBLICATION @ DROP TABLE items;" + editRows}, editedRows},
		"dropped publication": {"", []string{"DROP PUBLICATION @;" + editRows}, editedRows},
		"changed key":         {"", []string{"ALTER TABLE items ALTER id TYPE int USING id * 2 - 1"}, []string{"2 deleted", "3=0"}},
	} {
		for _, when := range []string{"running", "stopped"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				t.Parallel()
				forEachSlotKind(t, test.publication, func(t *testing.T, j *itemJob) {
					if when == "stopped" {
						j.stop()
					}
					for _, sql := range test.statements {
						j.exec(strings.ReplaceAll(sql, "@", j.Slot))
					}
					if when == "stopped" {
						j.start()
					}
					j.expect(test.want...)
					j.expectStreaming()
				})
			})
		}
	}
}

func TestRemediesKeepTheStateDirectory(t *testing.T) {
	runAdvice := func(j *itemJob, message string) { j.exec(regexp.MustCompile(`ALTER [^;(]+`).FindString(message)) }
	newPublication := func(j *itemJob, _ string) { j.Publication = "another" }
	for name, test := range map[string]struct {
		publication, damage, want string
		remedy                    func(j *itemJob, message string)
	}{
		"unlogged":   {"ALL TABLES", "ALTER TABLE items SET UNLOGGED", "SET LOGGED", runAdvice},
		"restricted": {"", "ALTER PUBLICATION @ SET (publish = 'insert')", "set Options.Publication to a new name", newPublication},
		"identity":   {"", "ALTER TABLE items REPLICA IDENTITY NOTHING", "REPLICA IDENTITY DEFAULT", runAdvice},
		"deferrable": {"", "ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY (id) DEFERRABLE", "not deferrable", func(j *itemJob, _ string) {
			j.exec("ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY (id)")
		}},
		"children": {"", "CREATE TABLE child () INHERITS (items)", "set Options.ExcludeChildren", func(j *itemJob, _ string) { j.ExcludeChildren = true }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachSlotKind(t, test.publication, func(t *testing.T, j *itemJob) {
				j.stop()
				j.exec(strings.ReplaceAll(test.damage, "@", j.Slot), "INSERT INTO items VALUES (3, 3)")
				test.remedy(j, j.expectFailure(test.want))
				j.start()
				j.expect("3=3")
				j.expectStreaming()
			})
		})
	}
}

func TestReplacedTableIsNotAddedToAnotherPublication(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		j.Publication = "theirs"
		j.exec("CREATE PUBLICATION theirs FOR TABLE items, other", replaceTable)
		_, statement, _ := strings.Cut(j.expectFailure("does not include items"), "after running ")
		j.exec(statement)
		j.start()
		j.expect(editedRows...)
		j.expectStreaming()
	})
}

func TestChangesStartsAgainAfterItsTableWasReplaced(t *testing.T) {
	d := newDatabase(t, items, two)
	c := consume[item](d)
	c.take(all)
	d.exec(replaceTable)
	c.expectError("start the job with an empty state directory")
	must(t, c.Close())
	c = consume[item](d)
	c.expect("snapshot {1 1 a}", "snapshot {3 3 }")
	d.exec(updateFirst)
	c.expect("update {1 2 a}")
}

func TestDroppedSlotIsCreatedAgain(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		j.dropSlot()
		j.exec(editRows)
		j.start()
		j.expect(editedRows...)
		j.expectStreaming()
	})
}

func TestInvalidatedSlotIsDroppedAsAdvised(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		control(t, "backup") // skips the test unless the server is private, because all its slots are invalidated
		j.stop()
		reset := func() { j.exec("ALTER SYSTEM RESET max_slot_wal_keep_size", "SELECT pg_reload_conf()") }
		t.Cleanup(reset)
		j.exec(editRows, "ALTER SYSTEM SET max_slot_wal_keep_size = 0", "SELECT pg_reload_conf()")
		eventually(t, "the slot is lost", func() bool {
			j.exec(writeOtherWAL, "SELECT pg_switch_wal()", "CHECKPOINT")
			return j.ofSlot("(wal_status = 'lost')::int") == 1
		})
		reset()
		j.exec(regexp.MustCompile(`SELECT [^,]+`).FindString(j.expectFailure("removed WAL")))
		j.start()
		j.expect(editedRows...)
		j.expectStreaming()
	})
}

func TestRowsThatARestoreUndidAreCorrected(t *testing.T) {
	for _, how := range []string{"restore", "promote"} {
		t.Run(how, func(t *testing.T) {
			forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
				j.stop()
				control(t, "backup")
				j.exec(editRows)
				j.start()
				j.expect(editedRows...)
				j.stop()
				control(t, how)
				j.exec(writeOtherWAL)
				j.start()
				j.expect("1=0", "2=0", "3 deleted")
				j.expectStreaming()
			})
		})
	}
}

func TestCorrectedKeyFunctionIsAppliedByAReread(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		j.key = func(i item) int64 { return int64(i.N) + 7 }
		j.exec(updateFirst, "UPDATE items SET n = 0")
		j.expectFailure("does not match the rows read so far")
		j.Reread = "1"
		j.expectFailure("two rows have the key 7")
		j.changes = nil
		j.key = func(i item) int64 { return i.ID + 1 }
		j.Reread = "2"
		j.start()
		j.expect("1 deleted", "2=0", "3=0")
	})
}

func TestRereadOptionAppliesOnce(t *testing.T) {
	forEachSlotKind(t, "", func(t *testing.T, j *itemJob) {
		j.stop()
		j.exec("ALTER TABLE items ALTER n DROP NOT NULL", "UPDATE items SET n = NULL WHERE id = 1", editRows)
		j.expectFailure("set Options.Reread")
		j.Reread = "1"
		j.start()
		j.expect(editedRows...)
		for i, value := range []string{"1", "", "1"} {
			j.stop()
			j.Reread = value
			j.log = lockedLog{}
			j.exec(fmt.Sprintf("UPDATE items SET n = %d WHERE id = 3", i))
			j.start()
			j.expect(fmt.Sprint("3=", i))
			if j.log.has("read again") {
				t.Errorf("Reread = %q caused another reread", value)
			}
		}
	})
}

// A temporal join needs the versions that precede a migration, and no copies of unchanged rows.
func TestUpsertsKeepsTheVersionsBeforeAReread(t *testing.T) {
	d := newDatabase(t, items, two)
	r := direct.Runner{Restart: restart.None{}, Checkpoints: direct.Checkpoints{Dir: t.TempDir()}}
	run := func(want ...string) {
		t.Helper()
		var p model.Pipeline
		versions := make(chan string, 99)
		transforms.ForEach(pgio.Upserts(&p, d.Options, idOf), func(v model.KV[int64, *item]) { versions <- fmt.Sprint(v.Key, "=", v.Value.N) })
		job := r.Start(t.Context(), &p)
		var got []string
		for !slices.Contains(got, want[len(want)-1]) || len(got) < len(want) {
			select {
			case v := <-versions:
				got = append(got, v)
			case <-job.Done():
				t.Fatal(job.Wait())
			}
		}
		job.Stop()
		<-job.Done()
		slices.Sort(got)
		if !slices.Equal(got, want) || len(versions) > 0 {
			t.Fatalf("got %v and %d more, want %v", got, len(versions), want)
		}
	}
	run("1=0", "2=0")
	d.exec(updateFirst, updateFirst, "ALTER TABLE items ALTER n TYPE bigint USING n * 100")
	run("1=1", "1=2", "1=200")
}

// Each run is aborted just after a checkpoint within the reread. A row that an abandoned reread has found must still be
// deleted by the next one.
func TestInterruptedRereadResumesOrRestarts(t *testing.T) {
	const size = 3000
	d := newDatabase(t, items, fmt.Sprintf("INSERT INTO items SELECT generate_series(1, %d), 1", size))
	dir := t.TempDir()
	var sum, count atomic.Int64
	run := func(slow bool, done func(read int64) bool) {
		t.Helper()
		var p model.Pipeline
		var read atomic.Int64
		rows := pgio.Table(&p, d.Options, func(i item) int64 {
			read.Add(1)
			if slow {
				time.Sleep(time.Millisecond)
			}
			return i.ID
		})
		values := transforms.Map(rows, func(r model.KV[int64, item]) int64 { return int64(r.Value.N) })
		transforms.ForEach(transforms.CombineGlobally(values, transforms.Sum[int64]), sum.Store, model.WithRetractions())
		transforms.ForEach(transforms.Changes(rows), func(c transforms.Change[model.KV[int64, item]]) {
			if c.Kind == transforms.Delete {
				count.Add(1)
			}
		})
		running, abort := context.WithCancel(ctx)
		job := direct.Runner{Parallelism: 1, SourceBatch: 50, Restart: restart.None{}, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}.Start(running, &p)
		defer func() { abort(); <-job.Done() }()
		eventually(t, "the run has got far enough", func() bool {
			select {
			case <-job.Done():
				t.Fatal(job.Wait())
			default:
			}
			return done(read.Load())
		})
		_, err := job.Checkpoint(ctx, "")
		must(t, err)
	}
	partly := func(read int64) bool { return read >= 300 }
	run(false, func(int64) bool { return sum.Load() == size })
	d.dropSlot()
	d.exec("UPDATE items SET n = 2; DELETE FROM items WHERE id % 1000 = 0")
	run(true, partly)
	d.exec("DELETE FROM items WHERE id = 1; ALTER TABLE items ALTER n TYPE bigint USING n + 1")
	run(true, partly)
	d.exec("DELETE FROM items WHERE id IN (2, 2999); UPDATE items SET n = 4 WHERE id IN (3, 2998)")
	want := d.int("SELECT sum(n) FROM items")
	run(false, func(int64) bool { return sum.Load() == want && count.Load() >= 6 })
	if count.Load() != 6 {
		t.Errorf("%d rows were deleted, want 6", count.Load())
	}
}
