// Command millrace controls pipelines that run with a state directory, and manages their
// checkpoints:
//
//	millrace savepoint -state-dir DIR [-name NAME] [-to TO] have the running process take a checkpoint
//	millrace stop -state-dir DIR [-savepoint NAME] [-drain] stop the running process after a checkpoint
//	millrace report -state-dir DIR                          print how far the running process is, as JSON
//	millrace get -state-dir DIR [TABLE [KEY]]               print rows of a table that it has published
//	millrace checkpoints -state-dir DIR                     list checkpoints
//	millrace copy FROM TO                                   copy one to a new state directory, or an object store
//	millrace plan diff PROGRAM [its flags]                  say what the program would make of its state
//
// Object stores are named by URL: file, s3, gs, azblob. The invariant: the command never
// writes to a state directory that has state, nor to such a place in an object store.
// Only the process that runs on a state directory changes it.
package main

import (
	"os"

	_ "gocloud.dev/blob/azureblob"
	_ "gocloud.dev/blob/gcsblob"
	_ "gocloud.dev/blob/s3blob"

	"github.com/millrace/millrace/cmd/internal/command"
	_ "github.com/millrace/millrace/objectstore/blobs"
)

func main() {
	os.Exit(command.Run(os.Args[1:], os.Stdout, os.Stderr))
}
