package sqltables_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func TestAResultThatExceedsItsTopicIsQuarantined(t *testing.T) {
	thorough.SkipUnlessFull(t, "it starts many processes")
	t.Parallel()
	for _, setup := range []string{"direct", "workers", "workers of another cluster", "workers with a small quarantine topic"} {
		for _, mode := range []struct{ name, key, rows, laterRows, effect string }{
			{"appends", "", "1,1\n2,2\n3,3\n", "1,1\n2,2\n2,4\n3,3\n", "lacks this row"},
			{"upserts", " PRIMARY KEY", "1,1\n2,2\n3,3\n", "1,1\n2,4\n3,3\n", "keeps any earlier row"},
		} {
			t.Run(setup+"/"+mode.name, func(t *testing.T) {
				c := newCluster(t)
				flags, quarantine := quarantineSetup(c, setup)
				columns := "id int" + mode.key + ", v text"
				script := c.table("t", "id int"+mode.key+", n int", "") + c.table("o", columns, "") + "INSERT INTO o SELECT id, repeat('x', n) FROM t"
				rows := func() string {
					return strings.TrimPrefix(sqljob.Run(t, c.table("o", columns, ", to_end = true")+"SELECT id, length(v) FROM o ORDER BY 1, 2"), "id,length\n")
				}
				flags = slices.Concat(flags, []string{"-restart=none", "-checkpoint-every=100ms"})
				c.produce(`1|{"id": 1, "n": 1}`, `2|{"id": 2, "n": 2}`)
				job := sqljob.Start(t, script, flags...)
				job.Await("1,1\n2,2\n", rows)
				c.produce(`2|{"id": 2, "n": 2000000}`, `3|{"id": 3, "n": 3}`)
				job.Fails("max.message.bytes", "-quarantine-after 1")
				if size := len(job.Output()); size > 20_000 {
					t.Errorf("the log has %d bytes", size)
				}

				job = sqljob.Start(t, script, append(flags, "-quarantine-after=1")...)
				job.Await(mode.rows, rows)
				job.AwaitOutput(mode.effect)
				c.produce(`2|{"id": 2, "n": 4}`)
				job.Await(mode.laterRows, rows)
				job.Stop()
				query := "SELECT error LIKE '%the record with the key%' AND effect LIKE '%" + mode.effect + "%' AS ok FROM t"
				sqljob.Equal(t, sqljob.Run(t, quarantine+query), "ok\ntrue\n")
			})
		}
	}
}

// quarantineSetup returns the flags of a runner, and the declaration of a table t with its quarantine records.
func quarantineSetup(c *cluster, setup string) (flags []string, table string) {
	const columns = "error text, effect text"
	switch setup {
	case "direct":
		dir := c.t.TempDir()
		return []string{"-state-dir", dir}, fmt.Sprintf("CREATE TABLE t (%s) WITH (connector = 'file', path = '%s');", columns, filepath.Join(dir, "set-aside", "*.jsonl"))
	case "workers of another cluster":
		fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("another"))
		sqljob.Must(c.t, err)
		c.t.Cleanup(fake.Close)
		c = &cluster{t: c.t, brokers: fake.ListenAddrs()[0]}
	case "workers with a small quarantine topic":
		_, err := kadm.NewClient(c.client).CreateTopic(c.t.Context(), 1, 1, map[string]*string{"max.message.bytes": kadm.StringPtr("1024")}, "shops-set-aside")
		sqljob.Must(c.t, err)
	}
	flags = []string{"-runner=kafka", "-brokers", c.brokers, "-app=shops", "-key-groups=2", "-transaction-every=20ms"}
	return flags, strings.Replace(c.table("t", columns, ", to_end = true"), "'in'", "'shops-set-aside'", 1)
}

func TestACorrectionThatExceedsItsTopicIsQuarantined(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	flags, quarantine := quarantineSetup(c, "direct")
	flags = append(flags, "-restart=none", "-checkpoint-every=100ms", "-quarantine-after=1")
	const columns = "id int PRIMARY KEY, v text"
	tables := c.table("t", "id int PRIMARY KEY, n int", "") + c.table("o", columns, "")
	rows := func() string {
		return sqljob.Run(t, c.table("o", columns, ", to_end = true")+"SELECT v FROM o ORDER BY id")
	}
	c.produce(`1|{"n": 2}`, `2|{"n": 2000000}`)
	for _, version := range []struct{ value, want string }{{"n::text", "v\n2\n2000000\n"}, {"repeat('x', n)", "v\nxx\n2000000\n"}} {
		job := sqljob.Start(t, tables+"INSERT INTO o SELECT id, "+version.value+" FROM t", flags...)
		job.Await(version.want, rows)
		job.Stop()
	}
	sqljob.Equal(t, sqljob.Run(t, quarantine+"SELECT count(*) FROM t"), "count\n1\n")
}
