// Command sql is an SQL command like millrace sql, with a function of its own and only the connector for files:
//
//	go run ./examples/sql "SELECT miles(100)"
package main

import (
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func main() {
	sqlcommand.Main(
		streamsql.Func("miles", func(kilometers float64) float64 { return kilometers / 1.609344 }),
	)
}
