package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/killtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var serverKills = flag.Int("server-kills", 2, "how many times each server is crashed")

// The tests in this file sum the IDs of a table in windows. The event time of a row is its ID in seconds after epoch.
// Rows before the cut-over come from sqlio.Source, and the others from sqlio.PollSource, so a sum is wrong if either
// source loses or repeats a row, or if the watermark passes an unread one.
const (
	epoch      = 1_700_000_000
	eventRows  = 20_000
	windowRows = 1000
	cutoverRow = 10_500
)

type windowSum struct{ Start, Total int64 }

func createEvents(t *testing.T, db testDatabase) {
	db.exec(t, "CREATE TABLE events (id BIGINT PRIMARY KEY, batch BIGINT NOT NULL)", "CREATE INDEX by_batch ON events (batch, id)",
		"CREATE TABLE sums (start BIGINT PRIMARY KEY, total BIGINT)")
}

// insertEvents inserts the IDs in [from, to). Every seven consecutive rows have the same value in the polled column.
func insertEvents(t *testing.T, db testDatabase, from, to int) {
	var values []string
	for id := from; id < to; id++ {
		values = append(values, fmt.Sprintf("(%d, %d)", id, id/7))
	}
	db.exec(t, "INSERT INTO events VALUES "+strings.Join(values, ", "))
}

func at(e item) model.Timestamp { return model.TimestampOf(time.Unix(epoch+e.ID, 0)) }

func sumEvents(db *sql.DB, cutover int64, observers ...func(item)) *model.Pipeline {
	history := sqlio.Source[item](db, sqlio.ReadOptions{Table: "events", Key: []string{"id"}, PageRows: 20})
	live := sqlio.PollSource[item](db, sqlio.PollOptions{Table: "events", Column: "batch", Key: []string{"id"}, PageRows: 20, Every: 5 * time.Millisecond, Delay: time.Millisecond})
	p := new(model.Pipeline)
	events := transforms.Flatten(transforms.Backfill(p, source.WithEventTime(history, at, source.Monotonic()), source.WithEventTime(live, at, source.Monotonic()), time.Unix(epoch+cutover, 0)))
	for _, observe := range observers {
		transforms.ForEach(events, observe)
	}
	writeSums(events, db)
	return p
}

func writeSums(events model.PCollection[item], db *sql.DB) {
	ids := transforms.Map(events, func(e item) model.KV[int64, int64] {
		return model.KV[int64, int64]{Key: e.ID / windowRows * windowRows, Value: e.ID}
	})
	sums := transforms.CombinePerKey(transforms.Window(ids, model.WindowingStrategy{Windows: windowing.Fixed{Size: windowRows * time.Second}}), transforms.Sum[int64])
	rows := transforms.Map(sums, func(s model.KV[int64, int64]) windowSum { return windowSum{s.Key, s.Value} })
	sqlio.Write(rows, db, "sums", sqlio.Upsert[windowSum]("sums", "start"), sqlio.WriteOptions{})
}

func storedSums(db *sql.DB) string {
	sums, _ := texts(db, "SELECT total FROM sums ORDER BY start") // callers poll, so they see an error as a mismatch
	return strings.Join(sums, " ")
}

// expectedSums returns the sums of the windows that end at or before the row whose ID is end.
func expectedSums(end int) string {
	var sums []string
	for start := 0; start+windowRows <= end; start += windowRows {
		sums = append(sums, fmt.Sprint(windowRows*(2*start+windowRows-1)/2))
	}
	return strings.Join(sums, " ")
}

func TestBackfillResumesOnEveryRunner(t *testing.T) {
	everyRunner(t, func(t *testing.T, r starter) {
		db := newDatabase(t, "sqlite")
		sums := func() string { return storedSums(db.DB) }
		createEvents(t, db)
		insertEvents(t, db, 0, 2600)
		job := r.Start(t.Context(), sumEvents(db.DB, 2500))
		await(t, job, expectedSums(2000), sums)
		stop(t, job)

		_, err := r.Start(t.Context(), sumEvents(db.DB, 2700)).Wait()
		wantError(t, err, "before 2023-11-14T22:55:00Z")

		insertEvents(t, db, 2600, 4001)
		job = r.Start(t.Context(), sumEvents(db.DB, 2500))
		await(t, job, expectedSums(4000), sums)
		stop(t, job)
	})
}

func TestBackfillFromATableContinuesWithATopic(t *testing.T) {
	everyRunner(t, func(t *testing.T, r starter) {
		db := newDatabase(t, "sqlite")
		sums := func() string { return storedSums(db.DB) }
		createEvents(t, db)
		insertEvents(t, db, 0, 2100)
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "events"))
		check(t, err)
		defer cluster.Close()
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("events"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		check(t, err)
		defer client.Close()

		decode := func(r kafkaio.Record) item {
			id, _ := strconv.ParseInt(string(r.Value), 10, 64)
			return item{id}
		}
		start := func() runners.Job {
			table := sqlio.Source[item](db.DB, sqlio.ReadOptions{Table: "events", Key: []string{"id"}, PageRows: 100})
			topic := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: cluster.ListenAddrs()}, Topics: []string{"events"}})
			p := new(model.Pipeline)
			rows, records := transforms.Backfill(p, source.WithEventTime(table, at, source.AtEnd()),
				source.WithEventTime(topic, func(r kafkaio.Record) model.Timestamp { return at(decode(r)) }, source.Monotonic()), time.Unix(epoch+2000, 0))
			writeSums(transforms.Flatten(rows, transforms.Map(records, decode)), db.DB)
			return r.Start(t.Context(), p)
		}
		job := start()
		await(t, job, expectedSums(2000), sums) // although the topic is empty
		stop(t, job)

		var records []*kgo.Record
		for id := 1900; id < 3010; id++ {
			records = append(records, kgo.StringRecord(strconv.Itoa(id)))
		}
		check(t, client.ProduceSync(t.Context(), records...).FirstErr())
		job = start()
		await(t, job, expectedSums(3000), sums)
		stop(t, job)
	})
}

// backfill runs sumEvents until all windows are stored, and fails if their sums are wrong.
var backfill = killtest.Program{Name: "backfill", Outputs: []string{"sums"}, Run: func(dir string) error {
	address, err := os.ReadFile(filepath.Join(dir, "database"))
	if err != nil {
		return err
	}
	driver, dsn, _ := strings.Cut(string(address), " ")
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return err
	}
	defer db.Close()
	job := direct.Runner{Parallelism: 2, SourceBatch: 16, Checkpoints: direct.Checkpoints{
		Dir: filepath.Join(dir, "state"), Every: 5 * time.Millisecond,
	}}.Start(context.Background(), sumEvents(db, cutoverRow))
	want := expectedSums(eventRows)
	for timeout := time.After(time.Minute); storedSums(db) != want; {
		select {
		case <-job.Done():
			_, err := job.Wait()
			return fmt.Errorf("the job ended: %w", err)
		case <-timeout:
			return fmt.Errorf("got sums %s, want %s", storedSums(db), want)
		case <-time.After(10 * time.Millisecond):
		}
	}
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "sums"), []byte(storedSums(db)+"\n"), 0o666)
}}

func TestSourcesOfKilledProcessesReadEachRowOnce(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		createEvents(t, db)
		insertEvents(t, db, 0, eventRows+1)
		program := backfill
		program.Prepare = func(dir string) error {
			db.exec(t, "DELETE FROM sums")
			return os.WriteFile(filepath.Join(dir, "database"), []byte(db.driver+" "+db.dsn), 0o600)
		}
		program.Test(t, thorough.Size(2, *kills))
	})
}

func TestSourcesSurviveServerCrashes(t *testing.T) {
	for driver, variable := range map[string]string{"pgx": "MILLRACE_POSTGRES_CRASH", "mysql": "MILLRACE_MYSQL_CRASH"} {
		t.Run(dialectNames[driver], func(t *testing.T) {
			crash := os.Getenv(variable)
			if crash == "" {
				t.Skipf("enable with: %s, a command that crashes and restarts the server; see servers.sh", variable)
			}
			db := newDatabase(t, driver)
			createEvents(t, db)
			insertEvents(t, db, 0, eventRows+1)
			// The pipeline crashes the server at fixed rows, so that crashes interrupt both sources on any machine.
			var mu sync.Mutex
			var restarting sync.WaitGroup
			defer restarting.Wait()
			crashed, every := map[int64]bool{}, int64(eventRows / *serverKills)
			p := sumEvents(db.DB, cutoverRow, func(e item) {
				mu.Lock()
				defer mu.Unlock()
				if e.ID%every != every/2 || crashed[e.ID] {
					return
				}
				crashed[e.ID] = true
				restarting.Wait()
				var finished atomic.Bool
				restarting.Go(func() {
					if out, err := exec.Command("sh", "-c", crash).CombinedOutput(); err != nil {
						t.Errorf("%v: %s", err, out)
					}
					finished.Store(true)
				})
				for db.Ping() == nil && !finished.Load() { // the job continues while the server is down
					time.Sleep(time.Millisecond)
				}
			})
			job := direct.Runner{
				Parallelism: 2, SourceBatch: 16, Restart: restart.FixedDelay{Delay: 50 * time.Millisecond},
				Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: 5 * time.Millisecond},
			}.Start(t.Context(), p)
			for n := range *serverKills { // each has its own deadline, because MySQL takes seconds to start
				await(t, job, "true", func() string {
					mu.Lock()
					defer mu.Unlock()
					return fmt.Sprint(len(crashed) > n)
				})
			}
			await(t, job, expectedSums(eventRows), func() string { return storedSums(db.DB) })
			stop(t, job)
			t.Logf("%d crashes", len(crashed))
		})
	}
}

func TestBackfillRejectsTheSnapshotOfAChangeSource(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE events (id BIGINT PRIMARY KEY)", "INSERT INTO events VALUES (7)")
	run := func(slot string, wrap func(source.Source[pgio.Change[item]]) source.Source[pgio.Change[item]]) error {
		t.Cleanup(func() { // the server releases the slot shortly after the job ends
			for range 100 {
				if _, err := db.Exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1", slot); err == nil {
					break
				}
				time.Sleep(50 * time.Millisecond)
			}
			_, _ = db.Exec("DROP PUBLICATION " + slot)
		})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var p model.Pipeline
		live := wrap(pgio.NewSource[item](pgio.Options{URL: db.dsn, Table: "events", Slot: slot}))
		_, changes := transforms.Backfill(&p, source.Sequence{}, live, time.Unix(epoch, 0))
		transforms.ForEachElement(changes, func(context.Context, model.Element[pgio.Change[item]]) error { return errors.New("the row arrived") })
		_, err := direct.Runner{Checkpoints: direct.Checkpoints{Dir: t.TempDir()}, Restart: restart.None{}}.Run(ctx, &p)
		return err
	}
	type changes = source.Source[pgio.Change[item]]
	wantError(t, run("backfill_plain", func(s changes) changes { return s }), "source.WithEventTime")
	wantError(t, run("backfill_timed", func(s changes) changes {
		return source.WithEventTime(s, func(c pgio.Change[item]) model.Timestamp { return at(c.Row) }, source.Monotonic())
	}), "the row arrived")
}
