package pgtable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// infer returns the columns that logical replication sends, which excludes generated ones.
func infer(t *script.Table) ([]value.Field, error) {
	columns, err := serverColumns(context.Background(), t.Required("url"), t.Text("table", t.Name))
	if err != nil {
		return nil, fmt.Errorf("listing the columns of %s: %w; to plan the script without the server, declare them", t.Name, err)
	}
	columns = slices.DeleteFunc(columns, func(c service.ServerColumn) bool { return c.Generated })
	return service.InferColumns(t, columns, service.PostgresType)
}

func serverColumns(ctx context.Context, url, table string) (columns []service.ServerColumn, err error) {
	config, err := pgconn.ParseConfig(url)
	if err != nil { // the parser's error may quote the password
		return nil, errors.New("the url is invalid or names an unreadable file")
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	db, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	defer db.Close(ctx)
	result := db.ExecParams(ctx, service.PostgresColumnsQuery, [][]byte{[]byte(table)}, nil, nil, nil).Read()
	for _, r := range result.Rows {
		columns = append(columns, service.ServerColumn{Name: string(r[0]), Type: string(r[1]), InKey: string(r[2]) == "t", Generated: string(r[3]) == "t"})
	}
	return columns, result.Err
}
