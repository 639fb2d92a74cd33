package main

import (
	"database/sql"
	"flag"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

type (
	order     struct{ ID, Shop, Cents int64 }
	resultRow struct{ K, V int64 }
)

// runMirror aggregates the table orders of the database in DB, until it is stopped. Other flags make it an edited program.
func runMirror(args []string) (exitCode int) {
	flags := flag.NewFlagSet("mirror", flag.ExitOnError)
	above := flags.Int64("above", 0, "omit the orders of up to this many cents")
	factor := flags.Int64("factor", 1, "multiply the cents by this number")
	hasMaxima := flags.Bool("maxima", false, "also write the maxima, to the table extra")

	build := func(p *model.Pipeline) error {
		db, err := sql.Open("pgx", os.Getenv("DB"))
		if err != nil {
			return err
		}
		write := func(c rows, table string) {
			upsert := sqlio.UpsertChanges(table, func(r row) resultRow { return resultRow{r.Key.Low, r.Value} }, "k")
			sqlio.Write(transforms.Changes(c, model.Name(table+"/changes")), db, table, upsert, sqlio.WriteOptions{}, model.Name(table))
		}

		orders := pgio.Table(p, pgio.Options{URL: os.Getenv("DB"), Table: "orders"}, func(o order) int64 { return o.ID })
		large := transforms.Filter(orders, func(o model.KV[int64, order]) bool { return o.Value.Cents > *above })
		byShop := transforms.Map(large, func(o model.KV[int64, order]) row {
			return row{Key: key{Low: o.Value.Shop}, Value: o.Value.Cents * *factor}
		})
		write(transforms.CombinePerKey(byShop, transforms.Sum[int64], model.Name("sums")), "result")
		if *hasMaxima {
			write(transforms.CombinePerKey(byShop, transforms.Max[int64], model.Name("maxima")), "extra")
		}
		return nil
	}
	return local.Program{Build: build, Flags: flags}.Run(args, os.Stdout, os.Stderr)
}
