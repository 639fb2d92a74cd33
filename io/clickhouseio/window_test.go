package clickhouseio_test

import (
	"fmt"
	"strings"
	"testing"

	ch "github.com/millrace/millrace/internal/testutil/clickhousetest"
	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

const (
	smallWindow = " ORDER BY id SETTINGS non_replicated_deduplication_window = 1000"
	partitioned = "(id Int64) ENGINE = MergeTree PARTITION BY id" + smallWindow
	plain       = "(id Int64) ENGINE = MergeTree" + smallWindow
)

// prepareShard prepares rows for one of 50 shards, whose share of a small window is 20 entries.
func prepareShard(t *testing.T, o clickhouseio.Options, index int, rows []row) []sink.Committable {
	prepared, err := prepare(t, o, rows...)
	must(t, err)
	prepared[0].Shard = sink.Shard{Index: index, Of: 50}
	return prepared
}

func runRemedy(t *testing.T, err error) {
	t.Helper()
	_, statements, ok := strings.Cut(fmt.Sprint(err), "the rows are kept, so run ")
	if !ok {
		t.Fatalf("got %v, want an error with a remedy", err)
	}
	statements, _, _ = strings.Cut(statements, "\n")
	for statement := range strings.SplitSeq(statements, "; ") {
		ch.Must(t, statement)
	}
}

func TestAJobThatExceedsTheWindowFailsUntilItIsRaised(t *testing.T) {
	skipIfOld(t)
	o := options(ch.Create(t, "(id Int64, total Int64, CONSTRAINT early CHECK id < 1050) ENGINE = MergeTree PARTITION BY id % 50"+smallWindow))
	ch.Must(t, "SYSTEM STOP MERGES "+o.Table) // saves time
	o.MaxRows = 50
	items, dir := make([]item, 1100), t.TempDir()
	for i := range items {
		items[i].ID = i
	}
	run := func() error {
		var p model.Pipeline
		transforms.Write(transforms.Create(&p, items...), clickhouseio.Sink[item](o))
		r, err := direct.Runner{Parallelism: 1, Checkpoints: direct.Checkpoints{Dir: dir}}.Run(t.Context(), &p)
		if err == nil && r.Guarantees[0].Level != runners.ExactlyOnce {
			t.Errorf("got %v", r.Guarantees)
		}
		return err
	}
	first := run() // without the limit, the constraint would interrupt the commit after 1,050 entries
	ch.Must(t, "ALTER TABLE "+o.Table+" DROP CONSTRAINT early")
	restarted := run()
	wantRows(t, "SELECT count() - uniqExact(id) FROM "+o.Table, "0")
	wantError(t, first, "ALTER TABLE `default`.`"+o.Table+"` MODIFY SETTING non_replicated_deduplication_window = 10000")
	runRemedy(t, restarted)
	must(t, run())
	wantRows(t, "SELECT count(), uniqExact(id) FROM "+o.Table, "1100\t1100")
}

func TestAShardStaysWithinItsShareOfEachWindow(t *testing.T) {
	skipIfOld(t)
	for name, c := range map[string]struct {
		table, target        string
		views, rows, maxRows int
	}{
		"partitions of one insert": {partitioned, "", 0, 21, 0},
		"partitions of all":        {partitioned, "", 0, 21, 7},
		"inserts":                  {plain, "", 0, 21, 1},
		"partitions of a view":     {plain, partitioned, 1, 21, 0},
		"table and view":           {partitioned, partitioned, 1, 21, 7},
		"two views of one table":   {"(id Int64) ENGINE = Null", partitioned, 2, 11, 0},
	} {
		t.Run(name, func(t *testing.T) {
			o := options(ch.Create(t, c.table))
			o.MaxRows = c.maxRows
			last := o.Table
			if c.views > 0 {
				last = ch.Create(t, c.target)
			}
			for i := range c.views {
				view := fmt.Sprint(last, i)
				ch.Must(t, "CREATE MATERIALIZED VIEW "+view+" TO "+last+" AS SELECT id FROM "+o.Table)
				t.Cleanup(func() { ch.Must(t, "DROP TABLE "+view) })
			}
			s, prepared := clickhouseio.Sink[row](o), prepareShard(t, o, 0, numbered(c.rows))
			wantError(t, s.Commit(t.Context(), prepared), "deduplication window")
			err := s.Commit(t.Context(), prepared) // skips the delivered batches, but must still count them
			wantRows(t, "SELECT count() <= 20 FROM "+last, "1")
			runRemedy(t, err)
			must(t, s.Commit(t.Context(), prepared))
			must(t, commit(t, o, prepared))
			wantRows(t, "SELECT count() FROM "+last, fmt.Sprint(c.rows*max(1, c.views)))
			if c.table == partitioned || c.table == plain {
				wantRows(t, "SELECT count() FROM "+o.Table, fmt.Sprint(c.rows))
			}
		})
	}
}

func TestCommitsThatCannotOverflowTheWindowAreAccepted(t *testing.T) {
	skipIfOld(t)
	uneven := numbered(11) // with four more batches, three quarters of the share
	for range 4 * 11 {
		uneven = append(uneven, row{"id": 0})
	}
	for name, c := range map[string]struct {
		definition string
		key        []string
		rows       []row
		maxRows    int
	}{
		"the whole share":   {partitioned, nil, numbered(20), 0},
		"uneven partitions": {partitioned, nil, uneven, 11},
		"no partitions":     {plain, nil, numbered(2000), 100},
		"at least once":     {"(id Int64) ENGINE = MergeTree PARTITION BY id ORDER BY id", nil, numbered(21), 0},
		"mirrored":          {ch.Mirrored(t, "id Int64", "PARTITION BY id"+smallWindow), []string{"id"}, numbered(21), 0},
	} {
		t.Run(name, func(t *testing.T) {
			o := options(ch.Create(t, c.definition), c.key...)
			o.MaxRows = c.maxRows
			must(t, commit(t, o, append(prepareShard(t, o, 0, c.rows), prepareShard(t, o, 1, c.rows)...)))
			if c.key == nil {
				wantRows(t, "SELECT count() FROM "+o.Table, fmt.Sprint(2*len(c.rows)))
			}
		})
	}
}

func TestPartitionSettingsInTheURL(t *testing.T) {
	skipIfOld(t)
	o := options(ch.Create(t, partitioned))
	prepared := prepareShard(t, o, 0, numbered(21))
	for settings, want := range map[string]string{
		"max_partitions_per_insert_block=5":                                            "(more than 5)",
		"max_partitions_per_insert_block=0":                                            "deduplication window",
		"max_partitions_per_insert_block=5&throw_on_max_partitions_per_insert_block=0": "deduplication window",
	} {
		o.URL = ch.URL() + "?" + settings
		wantError(t, commit(t, o, prepared), want)
	}
	wantRows(t, "SELECT count() FROM "+o.Table, "0")
}

// Without a state directory no restart repeats an insert, and a refusal would lose the remaining rows.
func TestAJobThatCannotBeResumedHasNoShare(t *testing.T) {
	skipIfOld(t)
	o := options(ch.Create(t, "(id Int64, total Int64) ENGINE = MergeTree PARTITION BY id % 40"+smallWindow))
	items := make([]item, 40)
	for i := range items {
		items[i].ID = i
	}
	var p model.Pipeline
	transforms.Write(transforms.Create(&p, items...), clickhouseio.Sink[item](o))
	_, err := direct.Runner{Parallelism: 32}.Run(t.Context(), &p)
	must(t, err)
	wantRows(t, "SELECT count(), uniqExact(id) FROM "+o.Table, "40\t40")
}
