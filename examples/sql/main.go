// Command sql is an SQL command like millrace sql, with a function of its own and only the connector for files:
//
//	go run ./examples/sql "SELECT name, miles(km) AS miles FROM 'trips.csv'"
package main

import (
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

var options = []streamsql.Option{
	filetable.Connector(),
	streamsql.Func("miles", func(kilometers float64) float64 { return kilometers / 1.609344 }),
}

func main() { sqlcommand.Main(options...) }
