package pgio_test

import (
	"database/sql"
	"os"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func ExampleTextUpserts() {
	var p model.Pipeline
	columns := pgio.TextColumns{Names: []string{"id", "name"}, Key: []int{0}}
	id := func(row []sql.NullString) string { return row[0].String }
	upserts := pgio.TextUpserts(&p, pgio.Options{URL: os.Getenv("DATABASE_URL"), Table: "customers"}, columns, id)
	transforms.UpsertTable(upserts, 0)
}
