package icebergio_test

import (
	"slices"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

func openError[T any](o icebergio.WriteOptions) error {
	_, err := icebergio.Sink[T](o).Open(ctx, sink.Shard{Of: 1})
	return err
}

func TestMistakes(t *testing.T) {
	o := newOptions(t)
	start[item](o)
	with := func(key string, partitionBy ...string) icebergio.WriteOptions {
		return icebergio.WriteOptions{Catalog: o.Catalog, Table: o.Table, Key: []string{key}, PartitionBy: partitionBy}
	}
	type node struct{ Next *node }
	type unknownID struct {
		ID int64 `iceberg:",id=7"`
	}
	type repeatedID struct {
		ID    int64  `iceberg:",id=1"`
		Shelf string `iceberg:",id=1"`
	}
	for want, err := range map[string]error{
		"for id 1: ID and Shelf; remove one":      openError[repeatedID](newOptions(t)),
		"Catalog is nil":                          openError[item](icebergio.WriteOptions{Table: tableName}),
		"needs a namespace":                       openError[item](icebergio.WriteOptions{Catalog: o.Catalog, Table: "items"}),
		"is not a struct":                         openError[int](o),
		"recursive type":                          openError[node](o),
		"uint64, which has no Iceberg equivalent": openError[struct{ N uint64 }](o),
		"Duration, which has no Iceberg":          openError[struct{ D time.Duration }](o),
		`Key column "sku"`:                        openError[item](with("sku")),
		"which Iceberg forbids":                   openError[struct{ F float64 }](with("F")),
		`PartitionBy field "day(ID)"`:             openError[item](with("ID", "day(ID)")),
		`PartitionBy field "week(ID)"`:            openError[item](with("ID", "week(ID)")),
		`PartitionBy field "bucket(0, ID)"`:       openError[item](with("ID", "bucket(0, ID)")),
		"column Shelf is required":                openError[struct{ ID int64 }](o),
		"column ID has the type long":             openError[struct{ ID, Shelf string }](o),
		"the table does not exist":                openError[unknownID](newOptions(t)),
		"no column with the field ID 7":           openError[unknownID](o),
	} {
		wantError(t, err, want)
	}
}

func TestInvalidValuesFailBeforeTheCheckpoint(t *testing.T) {
	type row struct {
		ID    int64 `iceberg:",scale=2"`
		Shelf *string
		At    time.Time
	}
	for mode := range modes {
		for want, v := range map[string]row{"not UTF-8": {Shelf: new("\xff")}, "exceeds decimal": {ID: 1e18}, "outside of the years": {At: time.Unix(1<<40, 0)}} {
			wantError(t, start[row](partitioned(t, mode)).Write(ctx, &v, &model.Meta{}), want)
		}
	}
	type nullable struct {
		ID    *int64
		Shelf string
	}
	o := newOptions(t)
	start[item](o)
	wantError(t, start[nullable](o).Write(ctx, &nullable{}, &model.Meta{}), "the required column ID is NULL")
}

func TestInvalidKeyOfARetractionFailsBeforeTheCheckpoint(t *testing.T) {
	o := newOptions(t)
	o.Key = []string{"Shelf"}
	p := start[item](o)
	wantError(t, p.Write(ctx, &item{1, "\xff"}, &model.Meta{Pane: model.Pane{Retraction: true}}), "not UTF-8")
	p.retract(item{1, "a"})
	p.commit(item{2, "b"})
	wantItems(t, o, item{2, "b"})
}

func TestColumnsAreAddedAndRenamed(t *testing.T) {
	type wider struct {
		Tags  []string
		Place string `iceberg:",id=2"`
		ID    int32  `iceberg:"id"`
	}
	o := newOptions(t)
	o.CommitInterval = time.Hour
	start[item](o).commit(item{1, "a"}) // staged with the old columns
	alter(o, func(tx *table.Transaction) error {
		return tx.UpdateSchema(true, false).RenameColumn([]string{"Shelf"}, "rack").Commit()
	})
	start[item](o).commit(item{2, "b"})
	wantError(t, openError[wider](o), "no column for Tags; set WriteOptions.AddColumns")
	o.AddColumns = true
	p := start[wider](o)
	p.commit(wider{[]string{"new"}, "c", 3})
	check(p.Close())
	want := []string{`{"ID":1,"Tags":null,"rack":"a"}` + "\n", `{"ID":2,"Tags":null,"rack":"b"}` + "\n", `{"ID":3,"Tags":["new"],"rack":"c"}` + "\n"}
	if got := scan(o.Catalog); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnwritablePartitionFieldFailsAtStartup(t *testing.T) {
	o := newOptions(t)
	start[item](o)
	alter(o, func(tx *table.Transaction) error {
		return tx.UpdateSpec(true).AddField("ID", iceberg.BucketTransform{NumBuckets: 2}, "id bucket").Commit()
	})
	wantError(t, openError[item](o), "rename or remove that partition field")
	alter(o, func(tx *table.Transaction) error {
		return tx.UpdateSpec(true).RenameField("id bucket", "id_bucket").Commit()
	})
	start[item](o).commit(item{1, "a"})
	wantItems(t, o, item{1, "a"})
}

func TestEmptyPartitionValueHasBounds(t *testing.T) {
	o := partitioned(t, "append")
	start[item](o).commit(item{1, ""}, item{2, "a"})
	start[item](o).commit(item{3, ""})
	if tasks := must(load(o).Scan(table.WithRowFilter(iceberg.LessThanEqual(iceberg.Reference("Shelf"), "a"))).PlanFiles(ctx)); len(tasks) != 3 {
		t.Errorf("the filter selects %d files, want 3", len(tasks))
	}
}
