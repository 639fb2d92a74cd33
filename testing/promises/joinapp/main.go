// Joinapp is the command millrace sql, with tables in files, Kafka and PostgreSQL.
//
// Invariant: it compiles at every release since eaefd6e8.
package main

import (
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/millrace/millrace/io/tables/dbtable"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/io/tables/kafkatable"
	"github.com/millrace/millrace/io/tables/pgtable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func main() {
	sqlcommand.Main(filetable.Connector(), kafkatable.Connector(), pgtable.Connector(), dbtable.Connector())
}
