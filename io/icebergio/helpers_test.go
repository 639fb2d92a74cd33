package icebergio_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/catalog/rest"
	sqlcatalog "github.com/apache/iceberg-go/catalog/sql"
	"github.com/apache/iceberg-go/table"
	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

type item struct {
	ID    int64
	Shelf string
}

const tableName = "shop.items"

var (
	ctx     = context.Background()
	tableID = table.Identifier{"shop", "items"}
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want one with %q", err, text)
	}
}

func openCatalog(dir string) (catalog.Catalog, *sql.DB) {
	db := must(sql.Open("sqlite", filepath.Join(dir, "catalog.db")+"?_pragma=synchronous(off)"))
	db.SetMaxOpenConns(1)
	return must(sqlcatalog.NewCatalog("test", db, sqlcatalog.SQLite, iceberg.Properties{"warehouse": "file://" + dir})), db
}

func newOptions(t testing.TB) icebergio.WriteOptions {
	cat, db := openCatalog(t.TempDir())
	t.Cleanup(func() { db.Close() })
	return icebergio.WriteOptions{Catalog: cat, Table: tableName}
}

func load(o icebergio.WriteOptions) *table.Table { return must(o.Catalog.LoadTable(ctx, tableID)) }

// alter commits a transaction, as another program would.
func alter(o icebergio.WriteOptions, change func(*table.Transaction) error) {
	tx := load(o).NewTransaction()
	check(change(tx))
	must(tx.Commit(ctx))
}

// scan reads the table with iceberg-go, and returns sorted JSON objects.
func scan(cat catalog.Catalog) []string {
	t, err := cat.LoadTable(ctx, tableID)
	if errors.Is(err, catalog.ErrNoSuchTable) {
		return nil
	}
	_, batches, err := must(t, err).Scan().ToArrowRecords(ctx)
	check(err)
	var text bytes.Buffer
	for batch, err := range batches {
		check(array.RecordToJSON(must(batch, err), &text))
	}
	return slices.Sorted(strings.Lines(text.String()))
}

func items(cat catalog.Catalog) (rows []item) {
	for _, line := range scan(cat) {
		rows = append(rows, item{})
		check(json.Unmarshal([]byte(line), &rows[len(rows)-1]))
	}
	return rows
}

func wantItems(t *testing.T, o icebergio.WriteOptions, want ...item) {
	t.Helper()
	if got := items(o.Catalog); !slices.Equal(got, want) {
		t.Fatalf("the table has %v, want %v", got, want)
	}
}

// A process is a sink with one writer.
type process[T any] struct {
	sink.Sink[T]
	sink.Writer[T]
	shard sink.Shard
}

func start[T any](o icebergio.WriteOptions) process[T] {
	return openShard(icebergio.Sink[T](o), 0, 1)
}

func openShard[T any](s sink.Sink[T], index, of int) process[T] {
	shard := sink.Shard{Index: index, Of: of, Owner: "0123456789abcdef"}
	return process[T]{s, must(s.Open(ctx, shard)), shard}
}

func (p process[T]) retract(row T) {
	check(p.Write(ctx, &row, &model.Meta{Pane: model.Pane{Retraction: true}}))
}

func (p process[T]) prepare(rows ...T) []sink.Committable {
	for _, row := range rows {
		check(p.Write(ctx, &row, &model.Meta{}))
	}
	return []sink.Committable{{Shard: p.shard, Data: must(p.Prepare(ctx))}}
}

func (p process[T]) commit(rows ...T) { check(p.Commit(ctx, p.prepare(rows...))) }

// overREST serves a catalog with the REST protocol. For each commit request, intercept receives a function that
// applies the request and returns its HTTP status, and returns the status of the response.
func overREST(t *testing.T, cat catalog.Catalog, intercept func(apply func() int) int) catalog.Catalog {
	mux := http.NewServeMux()
	reply := func(w http.ResponseWriter, status int) {
		loaded, err := cat.LoadTable(ctx, tableID)
		if err != nil {
			status = http.StatusNotFound
		}
		if w.WriteHeader(status); status != http.StatusOK {
			check(json.NewEncoder(w).Encode(map[string]any{"error": map[string]any{"message": http.StatusText(status), "code": status}}))
			return
		}
		check(json.NewEncoder(w).Encode(map[string]any{"metadata-location": loaded.MetadataLocation(), "metadata": loaded.Metadata()}))
	}
	mux.HandleFunc("GET /v1/config", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(`{"defaults":{},"overrides":{}}`)) })
	mux.HandleFunc("HEAD /v1/namespaces/shop", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("GET /v1/namespaces/shop/tables/items", func(w http.ResponseWriter, _ *http.Request) { reply(w, http.StatusOK) })
	mux.HandleFunc("POST /v1/namespaces/shop/tables", func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Schema     *iceberg.Schema
			Spec       *iceberg.PartitionSpec `json:"partition-spec"`
			Properties iceberg.Properties
		}
		check(json.NewDecoder(r.Body).Decode(&body))
		check(cat.CreateNamespace(ctx, tableID[:1], nil))
		must(cat.CreateTable(ctx, tableID, body.Schema, catalog.WithPartitionSpec(body.Spec), catalog.WithProperties(body.Properties)))
		reply(w, http.StatusOK)
	})
	mux.HandleFunc("POST /v1/namespaces/shop/tables/items", func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Requirements table.Requirements
			Updates      table.Updates
		}
		check(json.NewDecoder(r.Body).Decode(&body))
		reply(w, intercept(func() int {
			if _, _, err := cat.CommitTable(ctx, tableID, body.Requirements, body.Updates); err != nil {
				t.Log(err)
				return http.StatusConflict
			}
			return http.StatusOK
		}))
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return must(rest.NewCatalog(ctx, "rest", server.URL))
}

func wantRows(t *testing.T, o icebergio.WriteOptions, want ...string) {
	t.Helper()
	if got, want := strings.Join(scan(o.Catalog), ""), strings.Join(want, "\n")+"\n"; got != want {
		t.Errorf("the table has\n%swant\n%s", got, want)
	}
}
