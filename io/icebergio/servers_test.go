//go:build bench

// The build tag keeps the S3 client out of ordinary test runs.

package icebergio_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog/rest"
	_ "github.com/apache/iceberg-go/io/gocloud/s3"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/sinktest"
)

// onServers returns options for a missing table in the catalog of testdata/Catalog.java, whose files are in S3.
func onServers(t testing.TB) icebergio.WriteOptions {
	url, endpoint := os.Getenv("MILLRACE_ICEBERG_REST"), os.Getenv("MILLRACE_ICEBERG_S3")
	if url == "" || endpoint == "" {
		t.Skip("enable with: .ci/soak iceberg (sets MILLRACE_ICEBERG_REST and MILLRACE_ICEBERG_S3)")
	}
	cat := must(rest.NewCatalog(ctx, "rest", url, rest.WithAdditionalProps(iceberg.Properties{
		"s3.endpoint": endpoint, "s3.region": "us-east-1", "s3.access-key-id": "writer", "s3.secret-access-key": "secret",
	})))
	if must(cat.CheckTableExists(ctx, tableID)) {
		check(cat.DropTable(ctx, tableID))
	}
	return icebergio.WriteOptions{Catalog: cat, Table: tableName, PartitionBy: []string{"Shelf"}}
}

func TestSinkContractOnServers(t *testing.T) {
	onServers(t)
	rows := []item{{1, "a"}, {2, ""}, {3, "a"}, {4, "b/c d"}, {5, "a"}, {6, ""}}
	for mode, change := range modes {
		t.Run(mode, func(t *testing.T) {
			sinktest.Check(t, rows, func(t testing.TB) sinktest.Place[item] {
				o := onServers(t)
				change(&o)
				return sinktest.Place[item]{
					Sink: func() sink.Sink[item] { return icebergio.Sink[item](o) },
					Read: func() ([]item, error) { return items(o.Catalog), nil },
				}
			}, sinktest.Zombies(), sinktest.Places(3))
		})
	}
}

func TestChangesOnServers(t *testing.T) {
	o := onServers(t)
	o.Key, o.CommitInterval = []string{"ID"}, time.Hour
	start[item](o).commit(item{1, "a"}, item{2, "a"}, item{3, ""}) // the process crashes after staging its rows
	wantItems(t, o)
	check(start[item](o).Close())
	wantItems(t, o, item{1, "a"}, item{2, "a"}, item{3, ""})

	type noted struct {
		item
		Note string
	}
	o.CommitInterval, o.AddColumns = 0, true
	p := start[noted](o)
	p.retract(noted{item: item{2, "a"}})
	p.commit(noted{item{1, "b"}, "moved"})
	wantRows(t, o, `{"ID":1,"Note":"moved","Shelf":"b"}`, `{"ID":3,"Note":null,"Shelf":""}`)
	for key := range load(o).Properties() {
		if strings.HasPrefix(key, "millrace.staged.") {
			t.Errorf("the property %s remains", key)
		}
	}
}
