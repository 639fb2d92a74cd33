// Package command implements millrace sql: its command line, its shell, and the execution of a script with a progress
// bar. Package sqlcommand adds the runners for clusters.
//
// Invariant: it links only the direct runner, so that a command for files compiles quickly.
package command

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"

	"golang.org/x/term"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/sql/console"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/buildinfo"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/streamsql"
)

// A Command is an SQL command.
type Command struct {
	// Name is the command's name in its help.
	Name    string
	Options []streamsql.Option
	// RunAnywhere, if set, runs a program that has flags of other runners than the direct one, and returns its exit code.
	RunAnywhere func(p Program, args []string, stdout, stderr io.Writer) int
}

// A Program has the fields of a millrace.Program that a script needs.
type Program struct {
	Flags *flag.FlagSet
	Build func(*model.Pipeline) error
	Then  func(runners.Report) error
	Stop  <-chan struct{}
}

const help = `Examples:
  %[1]s "SELECT * FROM 'orders.csv' LIMIT 10"
  %[1]s "SELECT path, count(*) FROM 'logs/*.jsonl.gz' GROUP BY path"
  %[1]s "COPY (SELECT * FROM 'a.csv' ORDER BY day) TO 'a.parquet'"
  cat a.csv | %[1]s "SELECT sum(n) FROM '-'" -format json
  %[1]s -f job.sql -state-dir state

Without SQL, it starts a shell, or runs the script that is piped to it.

Flags, before or after the SQL:
  -f FILE          run the script in this file
  -format FORMAT   table, csv, json, or spreadsheet (CSV without formulas)
  -full            in a terminal, print all rows and columns of a table
  -state-dir DIR   keep the state of a job here, and resume from it
  -status ADDRESS  serve the status page, such as localhost:8080
  -version         print the version
  -help-all        list all flags, including those for checkpoints and upgrades

Manual: https://github.com/millrace/millrace/blob/main/docs/tutorial/sql.md
`

// Run runs the command with the given arguments, and returns its exit code. A script may come from [os.Stdin].
func (c Command) Run(args []string, stdout, stderr io.Writer) int {
	line := scanArguments(args)
	switch {
	case line.has("h") || line.has("help"):
		fmt.Fprintf(stdout, help, c.Name)
		if terminalSize(stdout) != nil {
			return cli.ExitOK
		}

		// Only a terminal has to fit one screen. A pager, or a script that looks for a flag, gets them all.
		fmt.Fprintln(stdout)
		return c.Run([]string{"-help-all"}, stdout, stdout)
	case line.has("version"):
		fmt.Fprintln(stdout, "millrace", buildinfo.Version(), runtime.Version())
		return cli.ExitOK
	case c.RunAnywhere == nil && cmp.Or(line.values["runner"], cli.Direct) != cli.Direct:
		fmt.Fprintf(stderr, "%s has only the direct runner; for -runner %s, use the command millrace sql\n", c.Name, line.values["runner"])
		return cli.ExitUsage
	}

	defer tuneCollector(line)()

	hasScript := len(line.positional) > 0 || line.has("f") || line.has("help-all") || line.needsOtherRunner
	if !hasScript && term.IsTerminal(int(os.Stdin.Fd())) {
		return c.runShell(line, stdout, stderr)
	}
	if !hasScript {
		line.set("f", "-")
	}

	// The logger is created before the script is built, and depends on the statements.
	e := c.newExecution(line, stdout, stderr)
	statements, _ := e.parse(line.values["f"], line.positional)
	e.quiet = statements != nil && !slices.ContainsFunc(statements, console.IsJob)
	return e.run()
}

// readScript returns the text of a file, or of standard input for "-".
func readScript(path string) (string, error) {
	f := os.Stdin
	if path != "-" {
		var err error
		f, err = os.Open(path)
		if err != nil {
			return "", err
		}
		defer f.Close()
	}
	text, err := io.ReadAll(io.LimitReader(f, syntax.MaxBytes+1))
	return string(text), err
}

// scriptName returns the name of a script in errors and reports.
func scriptName(file string) string { return cmp.Or(file, "SQL") }
