package replica_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/transforms/replica"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

type (
	edit = replica.Edit[string]
	row  = model.KV[string, string]
)

// In the format letters, each byte of a row is a column.
type letters struct{}

func (letters) Complete(row, stored string, omitted []int) string {
	complete := []byte(row)
	for _, i := range omitted {
		complete[i] = stored[i]
	}
	return string(complete)
}

func (letters) Mismatch(key string, isStored bool) error {
	return fmt.Errorf("key %s is stored: %t", key, isStored)
}

// A database has its rows, and the log that leads to them.
type database struct {
	*rand.Rand
	keys int
	rows map[string]string
	log  []simulate.Timed[model.KV[string, edit]]
}

func (d *database) record(key string, e edit) {
	d.log = append(d.log, simulate.At(model.Timestamp(len(d.log)/5), model.KVOf(key, e)))
}

func (d *database) change(times int) {
	for range times {
		key := fmt.Sprint(d.IntN(d.keys))
		value := fmt.Sprint(10 + d.IntN(90))
		switch old, exists := d.rows[key]; {
		case !exists:
			d.rows[key] = value
			d.record(key, edit{Kind: replica.Insert, Row: value})
		case d.IntN(3) == 0:
			delete(d.rows, key)
			d.record(key, edit{Kind: replica.Delete})
		default:
			d.rows[key] = value[:1] + old[1:]
			d.record(key, edit{Kind: replica.Update, Row: value[:1] + "?", Omitted: []int{1}})
		}
	}
}

// reread loses some changes, and then logs the rows.
func (d *database) reread(isAbandoned bool) {
	end := len(d.log)
	d.change(d.keys)
	d.log = d.log[:end]
	for _, key := range slices.Sorted(maps.Keys(d.rows)) {
		d.record(key, edit{Kind: replica.Confirm, Row: d.rows[key], Generation: int64(end)})
	}
	if !isAbandoned {
		d.record("", edit{Kind: replica.DeleteUnconfirmed, Generation: int64(end)})
	}
}

func newHistory(keys int) *database {
	d := &database{Rand: rand.New(rand.NewPCG(1, 2)), keys: keys, rows: map[string]string{}}
	d.change(2 * keys)
	clear(d.rows)
	d.record("", edit{Kind: replica.Truncate})
	d.change(2 * keys)
	d.reread(true)
	d.reread(false)
	d.change(keys / 2)
	return d
}

func (d *database) table(p *model.Pipeline) model.PCollection[row] {
	return replica.Table(transforms.Read(p, simulate.Stream[model.KV[string, edit]]{Events: d.log, Partitions: 1}), letters{})
}

func (d *database) replicate(checkpoints direct.Checkpoints) (map[string]string, error) {
	var p model.Pipeline
	var mu sync.Mutex
	rows := map[string]string{}
	transforms.ForEachElement(d.table(&p), func(_ context.Context, e model.Element[row]) error {
		mu.Lock()
		defer mu.Unlock()
		switch old, exists := rows[e.Value.Key]; {
		case e.Pane.Retraction && old == e.Value.Value:
			delete(rows, e.Value.Key)
		case !e.Pane.Retraction && !exists:
			rows[e.Value.Key] = e.Value.Value
		default:
			return fmt.Errorf("the row was %q", old)
		}
		return nil
	}, model.WithRetractions())
	runner := direct.Runner{Parallelism: 2, Checkpoints: checkpoints, Restart: restart.None{}, Logger: slog.New(slog.DiscardHandler)}
	_, err := runner.Run(context.Background(), &p)
	return rows, err
}

func TestTheTableEqualsTheDatabaseWhereverItsRowsAre(t *testing.T) {
	d := newHistory(thorough.Size(6000, 30_000))
	for name, checkpoints := range map[string]direct.Checkpoints{
		"without a directory": {},
		"in memory":           {Dir: t.TempDir(), Every: 20 * time.Millisecond},
		"compressed":          {Dir: t.TempDir(), Every: 20 * time.Millisecond, Memory: 4 << 20},
		"on disk":             {Dir: t.TempDir(), Every: 50 * time.Millisecond, Memory: 256 << 10},
	} {
		if rows, err := d.replicate(checkpoints); err != nil || !maps.Equal(rows, d.rows) {
			t.Errorf("%s: %d rows differ from the database's %d; error %v", name, len(rows), len(d.rows), err)
		}
	}
}

func TestTruncationsAndRereadsSurviveCrashes(t *testing.T) {
	d := newHistory(30)
	simulate.Run(t, func(p *model.Pipeline) { simulate.Output(d.table(p), simulate.Rows) }, simulate.Seeds(thorough.Size(20, 100)))
}

func TestAnEditThatContradictsTheRowsFails(t *testing.T) {
	for kind, want := range map[replica.Kind]string{replica.Insert: "true", replica.Confirm: "true", replica.Update: "false", replica.Delete: "false"} {
		var d database
		d.record("a", edit{Kind: kind, Generation: 1})
		d.record("a", edit{Kind: kind, Generation: 1})
		if _, err := d.replicate(direct.Checkpoints{}); err == nil || !strings.Contains(err.Error(), "key a is stored: "+want) {
			t.Errorf("two edits of kind %d: error %v", kind, err)
		}
	}
}
