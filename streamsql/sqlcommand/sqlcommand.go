// Package sqlcommand runs SQL from the command line. The command millrace sql is built on it. A program of your own can
// have other functions, and links only the connectors that it passes:
//
//	func main() {
//		sqlcommand.Main(filetable.Connector(), streamsql.Func("net", net))
//	}
//
// The program takes the SQL as its argument, from the file of -f or from standard input. In a terminal, without SQL, it is
// a shell. It has all flags of [millrace.Program]; see docs/sql/command.md.
package sqlcommand

import (
	"io"
	"os"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/sql/command"
	"github.com/millrace/millrace/streamsql"
)

// Main runs the SQL of the process's command line, and exits.
func Main(opts ...streamsql.Option) { os.Exit(Run(os.Args[1:], os.Stdout, os.Stderr, opts...)) }

// Run runs the SQL of the given arguments, or else of [os.Stdin], and returns the exit code.
func Run(args []string, stdout, stderr io.Writer, opts ...streamsql.Option) int {
	return command.Command{Name: "millrace sql", Options: opts, RunAnywhere: runAnywhere}.Run(args, stdout, stderr)
}

func runAnywhere(p command.Program, args []string, stdout, stderr io.Writer) int {
	program := millrace.Program{Flags: p.Flags, Build: p.Build, Then: p.Then, Options: millrace.Options{Stop: p.Stop}}
	return program.Run(args, stdout, stderr)
}
