package promises

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// joinTables has the columns and the further options of each input topic. Column k is the join key.
var joinTables = []struct{ name, columns, options string }{
	{"ls", "id int, k int, v int, ts timestamp, WATERMARK FOR ts AS ts - INTERVAL '1' HOUR", ""},
	{"rs", "id int, k int, v int, ts timestamp, WATERMARK FOR ts AS ts - INTERVAL '1' HOUR", ""},
	{"lt", "id int PRIMARY KEY, k int, v int", ", format = 'debezium'"},
	{"rt", "id int PRIMARY KEY, k int, v int", ""},
	{"hs", "id int, k int, pad text", ""},
	{"ht", "id int PRIMARY KEY, k int, v int", ""},
}

// joinQueries select the join key, two more columns that identify a row, and a value.
var joinQueries = []struct{ name, columns, from string }{
	// Streams, which have equal rows. A keyed sink hides their number, so some queries count them.
	{"streams", "l.k, l.id, r.id, l.v * 100 + r.v", "ls l JOIN rs r ON l.k = r.k"},
	{"streams_counted", "l.k, l.v, 0, count(*)", "ls l JOIN rs r ON l.k = r.k AND l.v <= r.v GROUP BY l.k, l.v"},
	{"streams_left", "l.k, l.id, r.id, r.v", "ls l LEFT JOIN rs r ON l.k = r.k AND l.v < r.v"},
	{"streams_anti", "l.k, l.v, 0, count(*)", "ls l WHERE NOT EXISTS (SELECT 1 FROM rs r WHERE r.k = l.k) GROUP BY l.k, l.v"},
	{"stream_table", "l.k, l.id, r.id, r.v", "ls l LEFT JOIN rt r ON l.k = r.k"},
	{"stream_aggregate", "l.k, l.id, 0, r.total", "ls l JOIN (SELECT k, sum(v + 1) AS total FROM rs GROUP BY k) r ON l.k = r.k"},

	// Tables, whose rows are updated and deleted.
	{"inner", "l.k, l.id, r.id, l.v * 100 + r.v", "lt l JOIN rt r ON l.k = r.k"},
	{"left", "l.k, l.id, r.id, l.v * 100 + coalesce(r.v, 99)", "lt l LEFT JOIN rt r ON l.k = r.k"},
	{"full", "coalesce(l.k, r.k), l.id, r.id, coalesce(l.v, r.v)", "lt l FULL JOIN rt r ON l.k = r.k AND l.v <> r.v"},
	{"semi", "l.k, l.id, 0, l.v", "lt l WHERE EXISTS (SELECT 1 FROM rt r WHERE r.k = l.k)"},
	{"semi_residual", "l.k, l.id, 0, l.v", "lt l WHERE EXISTS (SELECT 1 FROM rt r WHERE r.k = l.k AND r.v > l.v)"},
	{"anti", "l.k, l.id, 0, l.v", "lt l WHERE NOT EXISTS (SELECT 1 FROM rt r WHERE r.k = l.k)"},
	{"anti_residual", "l.k, l.id, 0, l.v", "lt l WHERE NOT EXISTS (SELECT 1 FROM rt r WHERE r.k = l.k AND r.v > l.v)"},

	// An update of v can leave some results of a row unchanged, and those keep their earlier panes.
	{"residual", "l.k, l.id, r.id, 0", "lt l JOIN rt r ON l.k = r.k AND l.v <= r.v"},
	// A condition that can fail makes every release store the results.
	{"arithmetic", "l.k, l.id, r.id, r.v", "lt l LEFT JOIN rt r ON l.k = r.k AND l.v + r.v > 2"},

	// Without their ids, the tables have equal rows too.
	{"equal_rows", "l.k, l.v, r.v, count(*)", "lt l FULL JOIN rt r ON l.k = r.k WHERE l.k IS NOT NULL GROUP BY l.k, l.v, r.v"},
	{"equal_results", "l.k, l.v, r.v, 0", "lt l LEFT JOIN rt r ON l.k = r.k"},

	// Consumers that store the results of a join, and must find them when they are retracted.
	{"extremes", "l.k, 0, 0, min(l.v + r.v) || ' ' || max(l.v * r.v) || ' ' || array_to_string(array_agg(r.v ORDER BY r.v), '')",
		"lt l JOIN rt r ON l.k = r.k GROUP BY l.k"},
	{"chain", "l.k, l.id, s.id, count(*) || ' ' || count(r.v)",
		"lt l LEFT JOIN rt r ON l.k = r.k LEFT JOIN rs s ON s.k = l.k AND s.v = r.v GROUP BY l.k, l.id, s.id"},

	// The hot key is stored in chunks under a small memory budget. With its padding, it is under any budget.
	{"hot_streams", "h.k, h.id, r.id, count(*)", "hs h JOIN rs r ON h.k = r.k GROUP BY h.k, h.id, r.id"},
	{"hot_padded", "h.k, h.id, r.id, count(*) || ' ' || sum(length(h.pad || r.v))",
		"hs h LEFT JOIN rt r ON h.k = r.k GROUP BY h.k, h.id, r.id"},
	{"hot_table", "h.k, h.id / 50, r.id, count(*) || ' ' || sum(h.id + h.v * coalesce(r.v, 9))",
		"ht h LEFT JOIN rt r ON h.k = r.k GROUP BY h.k, h.id / 50, r.id"},
}

// joinScript returns a script with a keyed sink for each query. All sinks write the topic "out".
func joinScript(planVersion int, sourceOptions string) []byte {
	const options = "connector = 'kafka', brokers = env('BROKERS')"
	script := []byte("SET allow_unbounded_state = true;\n")
	if planVersion != 0 {
		script = fmt.Appendf(script, "SET plan_version = %d;\n", planVersion)
	}
	for _, t := range joinTables {
		script = fmt.Appendf(script, "CREATE TABLE %s (%s) WITH (%s, topic = '%[1]s'%[4]s);\n", t.name, t.columns, options, t.options+sourceOptions)
	}
	for _, q := range joinQueries {
		script = fmt.Appendf(script, `
CREATE TABLE out_%[1]s (q text, k int, a int, b int, v text, PRIMARY KEY (q, k, a, b)) WITH (%[2]s, topic = 'out');
INSERT INTO out_%[1]s SELECT '%[1]s', coalesce(k, %[3]d), coalesce(a, -1), coalesce(b, -1), v::text
FROM (SELECT %[4]s FROM %[5]s) AS result(k, a, b, v);
`, q.name, options, nullKey, q.columns, q.from)
	}
	return script
}

// TestRecordJoins writes the selected samples that a version does not have yet.
func TestRecordJoins(t *testing.T) {
	then := joinAppOfCheckout(t)
	steps, recorded := joinSteps()

	// A job that stops at the end of its topics shows when the output of a step is complete.
	for i := range steps {
		p := newJoinPlace(t, then, joinScript(0, ", to_end = true"))
		for _, step := range steps[:i+1] {
			p.feedTopics(step.Input)
		}
		job := p.startJoins(joinSample{})
		<-job.exited
		p.must(job.err)
		steps[i].Want = lastValues(p.broker.content().Committed)
	}

	for _, s := range joinSamples {
		t.Run(s.name, func(t *testing.T) {
			archive := filepath.Join("testdata", *version, s.name+".tar.zst")
			if _, err := os.Stat(archive); err == nil {
				t.Skip("it is recorded already")
			}
			script := joinScript(s.planVersion, "")

			// The uninterrupted job must pass the same checks as a resumed one.
			whole := newJoinPlace(t, then, script).startJoins(s)
			whole.checkSteps(steps)
			whole.stop()

			p := newJoinPlace(t, then, script)
			job := p.startJoins(s)
			job.checkSteps(steps[:recorded])
			if s.onKafka {
				p.awaitCleanup()
			}
			job.stop()
			p.forgetMachine()
			p.writeJSON("steps.json", steps[recorded:])
			p.writeJSON("cluster.json", cleanedUp(p.broker.dump(), steps[0].Input))
			if !t.Failed() {
				p.must(pack(p.dir, archive))
			}
		})
	}
}

// joinAppOfCheckout builds ./joinapp with the library and the dependencies of -record.
func joinAppOfCheckout(t *testing.T) build {
	if *checkout == "" || *version == "" {
		t.Skip("it needs -record and -version")
	}
	main, err := filepath.Abs(filepath.Join("joinapp", "main.go"))
	if err != nil {
		t.Fatal(err)
	}
	then := build{program: filepath.Join(t.TempDir(), "joinapp")}
	goIn(t, *checkout, "build", "-ldflags=-s -w", "-o", then.program, main)
	return then
}

// newJoinPlace returns a place with a script and empty topics.
func newJoinPlace(t *testing.T, b build, script []byte) place {
	p := place{T: t, build: b, dir: t.TempDir()}
	p.must(writeFile(p.path("job.sql"), script))
	p.broker = p.newBroker(0)
	admin := kadm.NewClient(p.broker.client())
	forever := map[string]*string{"retention.ms": new("-1")}
	for _, table := range joinTables {
		_, err := admin.CreateTopic(t.Context(), 1, 1, forever, table.name)
		p.must(err)
	}
	return p
}

// awaitCleanup waits until the Kafka runner has deleted most of its processed blocks, which would double the sample's size.
func (p place) awaitCleanup() {
	admin := kadm.NewClient(p.broker.client())
	ends, err := admin.ListEndOffsets(p.Context(), "app-blocks")
	p.must(err)
	p.await("the deletion of processed blocks", func() bool {
		starts, err := admin.ListStartOffsets(p.Context(), "app-blocks")
		p.must(err)
		var left int64
		ends.Each(func(end kadm.ListedOffset) { left += end.Offset - starts[end.Topic][end.Partition].Offset })
		return left < 10
	})
}

// cleanedUp empties the input topics, as retention would, and compacts the output to keep the sample small.
func cleanedUp(d dump, input map[string][]record) dump {
	for _, topic := range d.Topics {
		for i := range topic.Partitions {
			partition := &topic.Partitions[i]
			if _, isInput := input[topic.Name]; isInput {
				partition.Records = nil
			}
			if topic.Name == "out" {
				partition.compact()
			}
		}
	}
	return d
}

// compact keeps the last value of each key. The records move to the end of the partition, so that it has no gaps.
func (p *dumpedPartition) compact() {
	values := map[string][]byte{}
	for _, r := range p.Records {
		values[string(r.Key)] = r.Value
	}
	maps.DeleteFunc(values, func(_ string, value []byte) bool { return value == nil })

	p.Records = nil
	for i, key := range slices.Sorted(maps.Keys(values)) {
		p.Records = append(p.Records, dumpedRecord{Offset: p.End - int64(len(values)-i), Key: []byte(key), Value: values[key]})
	}
}
