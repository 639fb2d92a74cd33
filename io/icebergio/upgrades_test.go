package icebergio_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/io/icebergio/icebergtable"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// A deployment runs successive versions of a job on one state directory and one table.
type deployment struct {
	t *testing.T
	icebergio.WriteOptions
	dir string
}

func newDeployment(t *testing.T) deployment {
	d := deployment{t, newOptions(t), t.TempDir()}
	d.Key = []string{"id"}
	return d
}

// runUntil runs a version until the table has the wanted rows. Its input is an unbounded table of the IDs 0, 1 and 2.
func (d deployment) runUntil(version func(ids model.PCollection[model.KV[int64, int64]]), want ...string) {
	d.t.Helper()
	var p model.Pipeline
	ticks := transforms.GenerateSequence(&p, source.Sequence{Unbounded: true, Count: 1, Per: time.Millisecond})
	version(transforms.Table(transforms.Map(ticks, func(n int64) model.KV[int64, int64] { return model.KVOf(n%3, n%3) }), model.Name("ids")))

	job := direct.Runner{Checkpoints: direct.Checkpoints{Dir: d.dir, Every: 20 * time.Millisecond}}.Start(ctx, &p)
	deadline := time.Now().Add(time.Minute)
	hasRows := func() bool { return slices.Equal(strings.Fields(strings.Join(scan(d.Catalog), "")), want) }
	for !hasRows() && job.Report().State != runners.Failed && time.Now().Before(deadline) {
		time.Sleep(10 * time.Millisecond)
	}
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		d.t.Fatal(err)
	}
	wantRows(d.t, d.WriteOptions, want...)
}

// wantSmallState fails if the state directory is large enough to hold one note.
func (d deployment) wantSmallState() {
	d.t.Helper()
	size := int64(0)
	check(fs.WalkDir(os.DirFS(d.dir), ".", func(_ string, entry fs.DirEntry, err error) error {
		size += must(must(entry, err).Info()).Size()
		return nil
	}))
	if size > noteBytes/2 {
		d.t.Errorf("the state directory has %d bytes, and a note has %d", size, noteBytes)
	}
}

const noteBytes = 1 << 20

// note is a text that compresses to no less than half its size.
var note = func() string {
	var text []byte
	for len(text) < noteBytes {
		text = fmt.Appendf(text, "%x", sha256.Sum256(fmt.Append(nil, len(text))))
	}
	return string(text)
}()

// stocked mirrors the IDs from a first one on, partitioned by a column that a key row lacks.
func (d deployment) stocked(first int64, lastShelf string) func(model.PCollection[model.KV[int64, int64]]) {
	return func(ids model.PCollection[model.KV[int64, int64]]) {
		kept := transforms.Filter(ids, func(id model.KV[int64, int64]) bool { return id.Key >= first })
		d.PartitionBy = []string{"shelf"}
		icebergio.Write(transforms.Map(kept, func(id model.KV[int64, int64]) item {
			return item{id.Key, []string{"a", "b", lastShelf}[id.Key]}
		}), d.WriteOptions)
	}
}

func TestAnUpgradeDeletesAndMovesRowsByTheirKeys(t *testing.T) {
	d := newDeployment(t)
	d.runUntil(d.stocked(0, "c"), `{"ID":0,"Shelf":"a"}`, `{"ID":1,"Shelf":"b"}`, `{"ID":2,"Shelf":"c"}`)
	d.runUntil(d.stocked(1, "d"), `{"ID":1,"Shelf":"b"}`, `{"ID":2,"Shelf":"d"}`)
}

func TestTheStateLacksTheOtherColumnsOfAMirror(t *testing.T) {
	d := newDeployment(t)
	d.runUntil(func(ids model.PCollection[model.KV[int64, int64]]) {
		first := transforms.Filter(ids, func(id model.KV[int64, int64]) bool { return id.Key == 0 })
		d.Key = []string{"key"}
		icebergio.Write(transforms.Map(first, func(id model.KV[int64, int64]) model.KV[int64, string] {
			return model.KVOf(id.Key, note)
		}, transforms.KeepsKeys()), d.WriteOptions)
	}, `{"Key":0,"Value":"`+note+`"}`)
	d.wantSmallState()
}

func TestAnEditOfSQLDeletesRowsByTheirKeys(t *testing.T) {
	d := newDeployment(t)
	script := func(query string) func(model.PCollection[model.KV[int64, int64]]) {
		return func(ids model.PCollection[model.KV[int64, int64]]) {
			streamsql.Script(ids.Pipeline(), `
CREATE TABLE items (shelf text, id bigint PRIMARY KEY) WITH (connector = 'iceberg', table = 'shop.items', partition_by = 'shelf');
INSERT INTO items `+query, icebergtable.Connector(d.Catalog), streamsql.From("ids", ids))
		}
	}
	d.runUntil(script(`SELECT 'a', key FROM ids WHERE key < 2`), `{"id":0,"shelf":"a"}`, `{"id":1,"shelf":"a"}`)
	d.runUntil(script(`SELECT 'b', key FROM ids WHERE key > 0`), `{"id":1,"shelf":"b"}`, `{"id":2,"shelf":"b"}`)
}

func TestAMirrorIsWrittenAgainIfAFieldGetsAnotherColumn(t *testing.T) {
	d := newDeployment(t)
	d.AddColumns = true
	d.runUntil(func(ids model.PCollection[model.KV[int64, int64]]) {
		type row struct {
			ID    int64
			Shelf *string
		}
		icebergio.Write(transforms.Map(ids, func(id model.KV[int64, int64]) row { return row{id.Key, new("a")} }), d.WriteOptions)
	}, `{"ID":0,"Shelf":"a"}`, `{"ID":1,"Shelf":"a"}`, `{"ID":2,"Shelf":"a"}`)

	d.runUntil(func(ids model.PCollection[model.KV[int64, int64]]) {
		type row struct {
			ID    int64
			Shelf *string `iceberg:"rack"`
		}
		icebergio.Write(transforms.Map(ids, func(id model.KV[int64, int64]) row { return row{id.Key, new("a")} }), d.WriteOptions)
	}, `{"ID":0,"Shelf":null,"rack":"a"}`, `{"ID":1,"Shelf":null,"rack":"a"}`, `{"ID":2,"Shelf":null,"rack":"a"}`)
}
