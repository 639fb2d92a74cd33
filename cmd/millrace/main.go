// Command millrace runs SQL, controls jobs that run with a state directory, and manages their checkpoints:
//
//	millrace sql ["QUERY" | -f FILE]                        run a query, a script or a shell
//	millrace savepoint -state-dir DIR [-name NAME] [-to TO] take a checkpoint of the running job
//	millrace stop -state-dir DIR [-savepoint NAME] [-drain] stop the job after a checkpoint
//	millrace report -state-dir DIR                          print the job's progress as JSON
//	millrace get -state-dir DIR [TABLE [KEY]]               print rows of a published table
//	millrace tap -state-dir DIR [-key KEY] [TRANSFORM]      print recent input elements of a transform
//	millrace explain -state-dir DIR [-key KEY] [TRANSFORM]  print what happened to a key, or export it as a test
//	millrace checkpoints -state-dir DIR                     list checkpoints
//	millrace state -state-dir DIR [TRANSFORM [KEY]]         print the state in a checkpoint or savepoint
//	millrace copy FROM TO                                   copy a checkpoint to a new state directory or object store
//	millrace plan diff PROGRAM [its flags]                  print which state the program would keep, migrate or drop
//	millrace rehearse -state-dir DIR OLD NEW [their flags]  compare the output of two versions, without writing any
//
// With -brokers, it operates applications of the Kafka runner:
//
//	millrace apps -brokers B                                list the applications
//	millrace report -brokers B -app APP                     print the progress of all workers as JSON
//	millrace savepoint -brokers B -app APP -to DIR PROGRAM  take a savepoint while the workers pause
//	millrace upgrade -dir DIR OLD [flags] -- NEW [flags]    rebuild the results of tables for a changed program
//	millrace reset -brokers B -app APP                      delete the application's topics and state
//	millrace rewind -brokers B -app APP -to TIME            discard the state, and read the input again from a time
//	millrace skip-gap -brokers B -app APP                   continue after input that retention has deleted
//
// Object stores are identified by URL: file, s3, gs, azblob. Invariant: the command never writes to a state
// directory or object store location that already has state. Only the running job modifies its state directory.
package main

import (
	"io"
	"os"
	_ "time/tzdata" // SQL names time zones, and a container may have no zone database

	_ "github.com/jackc/pgx/v5/stdlib" // the driver of the connector 'database'
	_ "gocloud.dev/blob/azureblob"
	_ "gocloud.dev/blob/gcsblob"
	_ "gocloud.dev/blob/s3blob"

	"github.com/millrace/millrace/cmd/internal/command"
	"github.com/millrace/millrace/internal/runner/fnapi"
	_ "github.com/millrace/millrace/io/kafkaio/awsiam"
	"github.com/millrace/millrace/io/tables/avroformat"
	"github.com/millrace/millrace/io/tables/clickhousetable"
	"github.com/millrace/millrace/io/tables/dbtable"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/io/tables/httptable"
	"github.com/millrace/millrace/io/tables/kafkatable"
	"github.com/millrace/millrace/io/tables/natstable"
	"github.com/millrace/millrace/io/tables/pgtable"
	"github.com/millrace/millrace/io/tables/protoformat"
	_ "github.com/millrace/millrace/objectstore/blobs"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	if len(args) > 0 && args[0] == "sql" {
		return runSQL(args[1:], stdout, stderr)
	}
	if _, _, isWorker := fnapi.ParseLaunchArgs(args); isWorker { // Flink and Spark pass no subcommand
		return runSQL(args, stdout, stderr)
	}
	return command.Run(args, stdout, stderr)
}

// runSQL is not in package command, whose tests would link the compiler and every connector.
func runSQL(args []string, stdout, stderr io.Writer) int {
	return sqlcommand.Run(args, stdout, stderr,
		kafkatable.ConnectorWith(avroformat.Format(), protoformat.Format()),
		filetable.Connector(), natstable.Connector(), httptable.Connector(), pgtable.Connector(), dbtable.Connector(), clickhousetable.Connector())
}
