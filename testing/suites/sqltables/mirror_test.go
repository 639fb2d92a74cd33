package sqltables_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// rowsOf returns a function that reads an upsert topic as a table.
func (c *cluster) rowsOf(topic, columns string) func() string {
	table := strings.Replace(c.table("o", columns, ", to_end = true"), "'out'", "'"+topic+"'", 1)
	return func() string {
		_, rows, _ := strings.Cut(sqljob.Run(c.t, table+"SELECT * FROM o ORDER BY 1, 2"), "\n")
		return strings.Join(strings.Fields(rows), " ")
	}
}

// awaitKeys reads the topic "out" until exactly the wanted keys have a value.
func (c *cluster) awaitKeys(want ...string) {
	c.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.brokers), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	sqljob.Must(c.t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	keys := map[string]bool{}
	for !slices.Equal(slices.Sorted(maps.Keys(keys)), want) {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.t.Fatalf("got the keys %v, want %v: %v", keys, want, err)
		}
		for _, r := range fetches.Records() {
			keys[string(r.Key)] = true
			if r.Value == nil {
				delete(keys, string(r.Key))
			}
		}
	}
}

func (c *cluster) createTopic(name string) {
	_, err := kadm.NewClient(c.client).CreateTopic(c.t.Context(), 1, 1, nil, name)
	sqljob.Must(c.t, err)
}

func TestANewJobNeedsAnEmptyOrSharedUpsertTopic(t *testing.T) {
	t.Parallel()
	for _, runner := range []string{"direct", "kafka"} {
		t.Run(runner, func(t *testing.T) {
			c := newCluster(t)
			const columns = "id int PRIMARY KEY, v int"
			newJob := func(app, options, filter string) (string, []string) {
				flags := []string{"-runner", "kafka", "-brokers", c.brokers, "-app", app, "-key-groups", "2"}
				if runner == "direct" {
					flags = []string{"-state-dir", t.TempDir()}
				}
				return c.table("t", columns, ", to_end = true") + c.table("o", columns, options) + "INSERT INTO o SELECT * FROM t" + filter, flags
			}
			c.produce(`1|{"v": 1}`, `2|{"v": 2}`)
			script, flags := newJob("first", "", "")
			for range 2 { // a restart is not a new job
				sqljob.Run(t, script, flags...)
			}

			script, flags = newJob("second", "", " WHERE id > 1")
			for range 2 {
				sqljob.Start(t, script, flags...).Fails("topic out may have rows", "empty it", "ownership = 'shared'")
			}
			script, _ = newJob("second", ", ownership = 'exclusive'", " WHERE id > 1")
			sqljob.Start(t, script, flags...).Fails("cannot delete rows")
			script, _ = newJob("second", ", ownership = 'shared'", " WHERE id > 1")
			sqljob.Run(t, script, flags...)
			sqljob.Equal(t, c.rowsOf("out", columns)(), "1,1 2,2")

			admin := kadm.NewClient(c.client)
			ends, err := admin.ListEndOffsets(t.Context(), "out")
			sqljob.Must(t, err)
			_, err = admin.DeleteRecords(t.Context(), ends.Offsets())
			sqljob.Must(t, err)
			script, flags = newJob("third", "", " WHERE id > 1")
			sqljob.Run(t, script, flags...)
			sqljob.Equal(t, c.rowsOf("out", columns)(), "2,2")
		})
	}
}

func TestAMovedUpsertTopicReceivesAllRows(t *testing.T) {
	t.Parallel()
	c, dir := newCluster(t), t.TempDir()
	const columns = "id int PRIMARY KEY, v int"
	script := c.table("t", columns, "") + c.table("o", columns, "") + "INSERT INTO o SELECT * FROM t"
	c.produce(`1|{"v": 1}`, `2|{"v": 2}`)
	job := sqljob.Serve(t, script, dir)
	job.Await("1,1 2,2", c.rowsOf("out", columns))
	job.Stop()

	job = sqljob.Serve(t, strings.Replace(script, "'out'", "'moved'", 1), dir, "-allow-changed-io")
	job.Await("1,1 2,2", c.rowsOf("moved", columns))
	job.Stop()
}

func TestAWiderKeyResolvesACollisionInAnUpsertTopic(t *testing.T) {
	t.Parallel()
	c, dir := newCluster(t), t.TempDir()
	const narrow, wide = "shop text PRIMARY KEY, day int, n bigint", "shop text, day int, n bigint, PRIMARY KEY (shop, day)"
	const insert = "INSERT INTO o SELECT shop, day, sum(n) FROM t GROUP BY shop, day"
	input := c.table("t", "id int PRIMARY KEY, shop text, day int, n int", "")
	c.produce(`1|{"shop": "a", "day": 1, "n": 1}`, `2|{"shop": "a", "day": 2, "n": 2}`)
	job := sqljob.Serve(t, input+c.table("o", narrow, "")+insert, dir)
	c.awaitKeys(`{"shop":"a"}`)
	job.Stop()

	// The record with the narrow key gets a tombstone.
	job = sqljob.Serve(t, input+c.table("o", wide, "")+insert, dir)
	c.awaitKeys(`{"shop":"a","day":1}`, `{"shop":"a","day":2}`)
	job.Stop()
}
