package databases_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

type starter interface {
	Start(context.Context, *model.Pipeline) runners.Job
}

// everyRunner runs a test with the direct runner and the Kafka runner. Each keeps its state between jobs.
func everyRunner(t *testing.T, test func(t *testing.T, r starter)) {
	t.Run("direct", func(t *testing.T) {
		test(t, direct.Runner{Parallelism: 2, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: 20 * time.Millisecond}})
	})
	t.Run("Kafka", func(t *testing.T) {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
		check(t, err)
		t.Cleanup(cluster.Close)
		test(t, kafka.Runner{Brokers: cluster.ListenAddrs(), App: "test", KeyGroups: 3, TransactionEvery: 20 * time.Millisecond, CommitEvery: 50 * time.Millisecond})
	})
}

// await polls until get returns want.
func await(t *testing.T, job runners.Job, want string, get func() string) {
	t.Helper()
	for timeout := time.After(time.Minute); get() != want; {
		select {
		case <-job.Done():
			_, err := job.Wait()
			t.Fatalf("the job ended: %v", err)
		case <-timeout:
			t.Fatalf("got %s, want %s", get(), want)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func stop(t *testing.T, job runners.Job) {
	t.Helper()
	job.Stop()
	_, err := job.Wait()
	wantError(t, err, runners.ErrStopped.Error())
}

func product(p price) string { return p.Product }

func TestLookupFollowsTheTable(t *testing.T) {
	everyRunner(t, func(t *testing.T, r starter) {
		db := newDatabase(t, "sqlite")
		db.exec(t, createPrices, "INSERT INTO prices (product, cents) VALUES ('tea', 1), ('jam', 2)")
		var seen atomic.Value
		latest := func() string { return fmt.Sprint(seen.Load()) }
		start := func(every time.Duration) runners.Job {
			p := new(model.Pipeline)
			prices := sqlio.Lookup(p, db.DB, product, sqlio.LookupOptions{Table: "prices", Every: every})
			ticks := transforms.PeriodicImpulse(p, source.Periodic{Interval: 5 * time.Millisecond})
			views := transforms.MapWith(ticks, prices, func(_ model.Timestamp, m map[string]price) string { return fmt.Sprint(m) })
			transforms.ForEach(views, func(s string) { seen.Store(s) })
			return r.Start(t.Context(), p)
		}
		job := start(10 * time.Millisecond)
		await(t, job, "map[jam:{jam 2} tea:{tea 1}]", latest)
		db.exec(t, "DELETE FROM prices")
		await(t, job, "map[]", latest)
		stop(t, job)

		db.exec(t, "INSERT INTO prices (product, cents) VALUES ('tea', 3)")
		job = start(time.Hour) // a restart loads at once
		await(t, job, "map[tea:{tea 3}]", latest)
		stop(t, job)
	})
}

func TestLookupOfTheDefaultMaximumSize(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large table")
	everyRunner(t, func(t *testing.T, r starter) {
		p, size := new(model.Pipeline), new(atomic.Int64)
		prices := sqlio.Lookup(p, newDatabase(t, "sqlite").DB, product, sqlio.LookupOptions{
			Query: "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000) SELECT hex(randomblob(16)) AS product, i AS cents FROM n",
		})
		sizes := transforms.MapWith(transforms.Create(p, "tea"), prices, func(_ string, m map[string]price) int64 { return int64(len(m)) })
		transforms.ForEach(sizes, size.Store)
		job := r.Start(t.Context(), p)
		await(t, job, "100000", func() string { return fmt.Sprint(size.Load()) })
		stop(t, job)
	})
}

func TestLookupRejectsDuplicateKeysAndLargeTables(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, createPrices, "INSERT INTO prices (product, cents) VALUES ('tea', 1), ('jam', 2)")
		for want, opts := range map[string]sqlio.LookupOptions{
			"more than 1 rows":   {Table: "prices", MaxRows: 1},
			"the lookup key tea": {Query: "SELECT 'tea' AS product, cents FROM prices"},
		} {
			p := new(model.Pipeline)
			transforms.MapWith(transforms.Create(p, "tea"), sqlio.Lookup(p, db.DB, product, opts), func(k string, m map[string]price) price { return m[k] })
			wantError(t, direct.Run(t.Context(), p), want)
		}
	})
}
