package icebergio_test

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/table"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model/sink"
)

func update(o icebergio.WriteOptions, updates ...table.Update) {
	_, _, err := o.Catalog.CommitTable(ctx, tableID, nil, updates)
	check(err)
}

func setProperty(o icebergio.WriteOptions, key, value string) {
	update(o, table.NewSetPropertiesUpdate(iceberg.Properties{key: value}))
}

// removeHistory removes the former schemas, as expire_snapshots does with clean_expired_metadata.
func removeHistory(o icebergio.WriteOptions) {
	var former []int
	for _, s := range load(o).Metadata().Schemas() {
		if s.ID != load(o).Schema().ID {
			former = append(former, s.ID)
		}
	}
	update(o, table.NewRemoveSchemasUpdate(former))
}

func dropColumn(o icebergio.WriteOptions, path ...string) {
	alterSchema(o, func(u *table.UpdateSchema) *table.UpdateSchema { return u.DeleteColumn(path) })
}

func addColumn(o icebergio.WriteOptions, t iceberg.Type, path ...string) {
	alterSchema(o, func(u *table.UpdateSchema) *table.UpdateSchema { return u.AddColumn(path, t, "", false, nil) })
}

func renameColumn(o icebergio.WriteOptions, from, to string) {
	alterSchema(o, func(u *table.UpdateSchema) *table.UpdateSchema { return u.RenameColumn([]string{from}, to) })
}

func eachUnpartitionedMode(t *testing.T, test func(t *testing.T, o icebergio.WriteOptions)) {
	eachMode(t, func(t *testing.T, o icebergio.WriteOptions) {
		o.PartitionBy = nil
		test(t, o)
	})
}

func TestRenamedColumnIsFoundWithoutHistory(t *testing.T) {
	eachUnpartitionedMode(t, func(t *testing.T, o icebergio.WriteOptions) {
		o.AddColumns = true
		start[item](o)
		renameColumn(o, "Shelf", "rack")
		removeHistory(o)
		start[item](o).commit(item{1, "a"})
		wantRows(t, o, `{"ID":1,"rack":"a"}`)
	})
}

// The property's value is a stored format. Never change it here; add another sample for a new format.
func TestStoredFieldNamesAreRead(t *testing.T) {
	o := newOptions(t)
	start[struct {
		ID   int64
		Rack string
	}](o)
	key := "millrace.field-names." + load(o).Metadata().TableUUID().String()
	setProperty(o, key, `{"1":["ID"],"2":["Rack","Shelf"]}`)
	start[item](o).commit(item{1, "a"})
	wantRows(t, o, `{"ID":1,"Rack":"a"}`)

	setProperty(o, key, "[")
	wantError(t, openError[item](o), "is damaged")
	update(o, table.NewRemovePropertiesUpdate([]string{key}))
	renameColumn(o, "Rack", "Shelf")
	start[item](o).commit(item{2, "b"})
	wantItems(t, o, item{1, "a"}, item{2, "b"})
}

func TestPartitionSpecIsRemovedOrItsIDReused(t *testing.T) {
	type row struct {
		ID   int64
		A, B string
	}
	test := func(t *testing.T, reuse bool) {
		eachUnpartitionedMode(t, func(t *testing.T, o icebergio.WriteOptions) {
			start[row](o)
			alterSpec(o, func(u *table.UpdateSpec) *table.UpdateSpec { return u.AddIdentity("A") })
			p := start[row](o)
			prepared := p.prepare(row{1, "a", "x"})
			update(o, table.NewSetDefaultSpecUpdate(0))
			update(o, table.NewRemoveSpecUpdate([]int{1}))
			want := "[map[] map[] map[]]"
			if reuse {
				alterSpec(o, func(u *table.UpdateSpec) *table.UpdateSpec { return u.AddIdentity("B") })
				if spec := load(o).Spec(); spec.ID() != 1 {
					t.Fatalf("the spec %v does not reuse the ID 1", spec.ID())
				}
				want = "[map[1001:x] map[1001:y] map[1001:z]]"
			}
			check(p.Commit(ctx, prepared))
			p.commit(row{2, "b", "y"})
			p.commit(row{3, "c", "z"})
			wantRows(t, o, `{"A":"a","B":"x","ID":1}`, `{"A":"b","B":"y","ID":2}`, `{"A":"c","B":"z","ID":3}`)
			if got := fmt.Sprint(partitions(o)); got != want {
				t.Errorf("the partitions are %s, want %s", got, want)
			}
			if files := dataFiles(o, "*"); len(files) != 3 {
				t.Errorf("the data directory has %v, want 3 files", files)
			}
		})
	}
	t.Run("removed", func(t *testing.T) { test(t, false) })
	t.Run("reused", func(t *testing.T) { test(t, true) })
}

func TestSpecChangesDuringACommit(t *testing.T) {
	eachMode(t, func(t *testing.T, direct icebergio.WriteOptions) {
		race := false
		o := direct
		o.Catalog = overREST(t, direct.Catalog, func(apply func() int) int {
			if race {
				race = false
				alterSpec(direct, func(u *table.UpdateSpec) *table.UpdateSpec { return u.RemoveField("Shelf") })
				update(direct, table.NewRemoveSpecUpdate([]int{0}))
			}
			return apply()
		})
		p := start[item](o)
		race = true
		p.commit(item{1, "a"})
		wantItems(t, o, item{1, "a"})
	})
}

func TestColumnIsDroppedAndAddedAgainUnderARunningJob(t *testing.T) {
	type inner struct{ Keep, Size int32 }
	type row struct {
		ID    int64
		Shelf string
		Parts []inner
	}
	eachUnpartitionedMode(t, func(t *testing.T, o icebergio.WriteOptions) {
		p := start[row](o)
		renameColumn(o, "Shelf", "rack")
		dropColumn(o, "rack")
		dropColumn(o, "Parts", "element", "Size")
		first := p.prepare(row{1, "a", nil})
		wantError(t, p.Commit(ctx, first), "no column for Shelf, Parts.element.Size")
		second := p.prepare(row{2, "b", []inner{{1, 2}}})
		wantError(t, p.Commit(ctx, second), "add the column again")
		addColumn(o, iceberg.StringType{}, "shelf")
		addColumn(o, iceberg.Int64Type{}, "Parts", "element", "Size")
		check(p.Commit(ctx, first))
		check(p.Commit(ctx, second))
		p.commit(row{3, "c", []inner{{1, 3}}})
		p.commit(row{4, "d", []inner{{1, 4}}})
		p.commit(row{5, "e", []inner{{1, 5}}})
		wantRows(t, o, `{"ID":1,"Parts":null,"shelf":"a"}`, `{"ID":2,"Parts":[{"Keep":1,"Size":2}],"shelf":"b"}`,
			`{"ID":3,"Parts":[{"Keep":1,"Size":3}],"shelf":"c"}`, `{"ID":4,"Parts":[{"Keep":1,"Size":4}],"shelf":"d"}`,
			`{"ID":5,"Parts":[{"Keep":1,"Size":5}],"shelf":"e"}`)
	})
}

func TestAddColumnsRestoresAColumnThatIsDroppedUnderARunningJob(t *testing.T) {
	eachUnpartitionedMode(t, func(t *testing.T, o icebergio.WriteOptions) {
		o.AddColumns = true
		p := start[item](o)
		dropColumn(o, "Shelf")
		p.commit(item{1, "a"})
		p.commit(item{2, "b"})
		wantItems(t, o, item{1, "a"}, item{2, "b"})
	})
}

func TestColumnIsAddedAgainWithAnotherType(t *testing.T) {
	eachUnpartitionedMode(t, func(t *testing.T, o icebergio.WriteOptions) {
		p := start[item](o)
		first := p.prepare(item{1, "a"})
		second := p.prepare(item{2, "b"})
		dropColumn(o, "Shelf")
		addColumn(o, iceberg.Int64Type{}, "Shelf")
		wantError(t, p.Commit(ctx, first), "add it with the former type, or drop it and remove its field")
		dropColumn(o, "Shelf")
		check(start[struct{ ID int64 }](o).Commit(ctx, first))
		addColumn(o, iceberg.StringType{}, "Shelf")
		check(p.Commit(ctx, second))
		wantRows(t, o, `{"ID":1,"Shelf":null}`, `{"ID":2,"Shelf":"b"}`)
	})
}

func TestRewrittenFilesKeepAllValues(t *testing.T) {
	rows := everythingRows()
	delete(rows[1].Stock, "y") // the order of a map's entries is random
	var tables [2][]string
	for i := range tables {
		o := newOptions(t)
		p := start[everything](o)
		prepared := p.prepare(rows...)
		if i == 1 {
			alterSpec(o, func(u *table.UpdateSpec) *table.UpdateSpec { return u.AddIdentity("ID") })
		}
		check(p.Commit(ctx, prepared))
		if n := len(partitions(o)); n != 1+2*i {
			t.Errorf("the table has %d files", n)
		}
		tables[i] = scan(o.Catalog)
	}
	if !slices.Equal(tables[0], tables[1]) {
		t.Errorf("the rewritten rows are\n%s\nwant\n%s", tables[1], tables[0])
	}
}

func TestCopiedPropertiesLeaveTheOtherTableAlone(t *testing.T) {
	original := newOptions(t)
	original.CommitInterval = time.Hour
	p := start[item](original)
	p.commit(item{1, "staged"})

	copied := newOptions(t)
	check(copied.Catalog.CreateNamespace(ctx, tableID[:1], nil))
	must(copied.Catalog.CreateTable(ctx, tableID, load(original).Schema(), catalog.WithProperties(load(original).Properties())))
	must(icebergio.Sink[item](copied).(sink.Sweeper).Sweep(ctx, p.shard.Owner))
	start[item](copied).commit(item{2, "own"})
	wantItems(t, copied, item{2, "own"})

	check(p.Close())
	wantItems(t, original, item{1, "staged"})
}

func TestRunningJobDoesNotCommitARemovedFile(t *testing.T) {
	eachMode(t, func(t *testing.T, o icebergio.WriteOptions) {
		p := start[item](o)
		prepared := p.prepare(item{1, "a"})
		path := dataFiles(o, "*")[0]
		check(os.Rename(path, path+".away"))
		wantError(t, p.Commit(ctx, prepared), "restore the file")
		wantItems(t, o)
		check(os.Rename(path+".away", path))
		check(p.Commit(ctx, prepared))
		wantItems(t, o, item{1, "a"})
	})
}

func TestGivingUpAFileKeepsTheOtherStagedRows(t *testing.T) {
	o := newOptions(t)
	o.CommitInterval = time.Hour
	p := start[item](o)
	p.commit(item{1, "before"})
	kept := dataFiles(o, "*")
	p.commit(item{2, "lost"})
	for _, path := range dataFiles(o, "*") {
		if !slices.Contains(kept, path) {
			check(os.Remove(path))
		}
	}
	p.commit(item{3, "after"})
	err := p.Close()
	wantError(t, err, "give up the rows")
	applyRemedy(o, err)
	check(start[item](o).Close())
	wantItems(t, o, item{1, "before"}, item{3, "after"})
}

// Readers that trust the bounds [1, 1] find no row for f != 1 among the values 1, 1 and NaN.
func TestFloatingPointColumnsHaveNoBounds(t *testing.T) {
	type row struct {
		D float64
		F float32
	}
	o := newOptions(t)
	start[row](o).commit(row{1, 1}, row{1, 1}, row{math.NaN(), float32(math.NaN())})
	reader := must(file.OpenParquetFile(dataFiles(o, "*")[0], false))
	defer reader.Close()
	for i := range 2 {
		chunk := must(reader.MetaData().RowGroup(0).ColumnChunk(i))
		if stats := must(chunk.Statistics()); stats != nil && stats.HasMinMax() || chunk.GetColumnIndexLocation() != nil {
			t.Errorf("the column %s has bounds", strings.Join(chunk.PathInSchema(), "."))
		}
	}
}
