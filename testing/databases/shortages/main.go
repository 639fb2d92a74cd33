// Shortages maintains a database table of the products with fewer than ten units in stock.
package main

import (
	"context"
	"database/sql"
	"flag"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // or any other driver

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

type Stock struct {
	At      time.Time
	Product string
	Pieces  int
}

func main() {
	in := flag.String("in", "stock*.csv", "the `files` with what is in stock")
	url := flag.String("db", "postgres://localhost/shop", "the `URL` of the database")
	millrace.Main(func(p *model.Pipeline) error {
		db, err := sql.Open("pgx", *url)
		if err != nil {
			return err
		}
		stock := csvio.Read(p, *in, csvio.Options[Stock]{EventTime: func(s Stock) model.Timestamp { return model.TimestampOf(s.At) }})
		sqlio.Write(transforms.Changes(Shortages(stock)), db, "shortages", keep, sqlio.WriteOptions{})
		return nil
	})
}

// Shortages returns the products with fewer than ten units in stock.
func Shortages(stock model.PCollection[Stock]) model.PCollection[model.KV[string, int]] {
	pieces := transforms.Map(stock, func(s Stock) model.KV[string, int] { return model.KVOf(s.Product, s.Pieces) })
	return transforms.Filter(transforms.Table(pieces), func(p model.KV[string, int]) bool { return p.Value < 10 })
}

// keep updates the table "shortages": it upserts each product that is low in stock, and deletes each that no longer is.
func keep(ctx context.Context, tx *sql.Tx, changes []transforms.Change[model.KV[string, int]]) error {
	for _, c := range changes {
		var err error
		if c.Kind == transforms.Delete {
			_, err = tx.ExecContext(ctx, `DELETE FROM shortages WHERE product = $1`, c.Old.Key)
		} else {
			_, err = tx.ExecContext(ctx, `INSERT INTO shortages (product, pieces) VALUES ($1, $2)
				ON CONFLICT (product) DO UPDATE SET pieces = excluded.pieces`, c.New.Key, c.New.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
