package declared

// What 15d1c06 offered in package io/sqlio.

import (
	"context"
	"database/sql"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

var _ sqlio.Apply[string]
var _ = func(x func(ctx context.Context, tx *sql.Tx, rows []string) error) sqlio.Apply[string] {
	return sqlio.Apply[string](x)
}
var _ func(db *sql.DB, name string, apply sqlio.Apply[string], opts sqlio.WriteOptions) sink.Sink[string] = sqlio.Sink[string]
var _ func(c model.PCollection[string], db *sql.DB, name string, apply sqlio.Apply[string], opts sqlio.WriteOptions, more ...model.Option) = sqlio.Write[string]
var _ sqlio.WriteOptions
var _ = func(a, b sqlio.WriteOptions) bool { return a == b }
var _ = func(x sqlio.WriteOptions) sqlio.WriteOptions {
	var f0 int = x.MaxRows
	return sqlio.WriteOptions{MaxRows: f0}
}
