package cdc_test

import (
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/millrace/millrace/internal/testutil/ontime"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model/source"
)

func TestOrderedInputIsNeverLate(t *testing.T) {
	type event struct{ ID int64 }
	ontime.ForEachSeed(t, func(t *testing.T, seed uint64) {
		d := newDatabase(t, "CREATE TABLE items (id bigint PRIMARY KEY)")
		writer, err := pgx.Connect(ctx, d.URL)
		must(t, err)
		defer writer.Close(ctx)

		address, err := url.Parse(d.URL)
		must(t, err)
		link := ontime.NewLink(t, address.Host)
		address.Host = link.Address
		opts := d.Options
		opts.URL = address.String()

		newSource := func() source.Source[pgio.Change[event]] { return pgio.NewSource[event](opts) }
		ontime.Check(t, seed, ontime.Backend{
			Read: ontime.Reading(newSource, func(c pgio.Change[event]) int64 { return c.Row.ID }),
			Append: func(_ int, second int64) {
				_, err := writer.Exec(ctx, "INSERT INTO items VALUES ($1)", second)
				must(t, err)
			},
			Obstacles: link.Obstacles(),
		})
	})
}
