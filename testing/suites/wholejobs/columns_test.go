package wholejobs

import (
	"database/sql"
	"testing"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func addFees(p *model.Pipeline) error {
	db, err := sql.Open("pgx", "postgres://localhost:1")
	prices := sqlio.Read[Fee](p, db, sqlio.ReadOptions{Table: "prices", Key: []string{"shop"}}, model.Name("prices"))
	fees := sqlio.Lookup(p, db, func(f Fee) string { return f.Shop }, sqlio.LookupOptions{Table: "fees"})
	totals := transforms.MapWith(prices, fees, func(price Fee, fees map[string]Fee) Fee {
		return Fee{price.Shop, price.Cents + fees[price.Shop].Cents}
	})
	sqlio.Write(totals, db, "write-totals", sqlio.Upsert[Fee]("totals", "shop"), sqlio.WriteOptions{})
	return err
}

func TestRowTypesAreMatchedWithServerColumns(t *testing.T) {
	script := func(job *streamtest.Job) {
		streamtest.ReplaceSource[Fee](job, "prices")
		streamtest.ReplaceSource[Fee](job, "fees")
		streamtest.ReplaceSink[Fee](job, "write-totals")
		job.Checkpoint()
	}
	columns := streamtest.ServerColumns("totals", "shop text PRIMARY KEY, cents bigint NOT NULL")
	streamtest.RunJob(t, addFees, script, columns)

	for _, table := range []string{"prices", "fees", "totals"} {
		test := func(definition string) func(testing.TB) {
			return func(t testing.TB) {
				streamtest.RunJob(t, addFees, script, streamtest.ServerColumns(table, definition))
			}
		}
		t.Run(table, func(t *testing.T) {
			test(`id bigserial, "Shop" varchar(9), cents int, more jsonb, PRIMARY KEY (id)`)(t)
			wantFailure(t, test("shop text, euro_cents bigint"), "columns_test.go:", "table "+table+": field Cents", "euro_cents", `db:"name"`)
			wantFailure(t, test("shop text,, cents"), "the ServerColumns of "+table+" are invalid")
		})
	}
}
