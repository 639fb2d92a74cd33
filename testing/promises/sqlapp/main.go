// Sqlapp is the command millrace sql, with tables in SQLite.
package main

import (
	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/io/tables/dbtable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func main() { sqlcommand.Main(dbtable.Connector()) }
