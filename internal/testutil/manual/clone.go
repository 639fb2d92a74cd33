package manual

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// commandTimeout allows for compiling the programs and downloading a server.
const commandTimeout = 20 * time.Minute

// A Clone is a temporary copy of the checkout, in which a page's commands can write files. It needs git and bash.
type Clone struct {
	t   testing.TB
	Dir string
}

// NewClone copies the tracked files, with their uncommitted changes.
func NewClone(t testing.TB) Clone {
	t.Helper()
	c := Clone{t, t.TempDir()}
	c.Run(`(cd "$1" && git ls-files | tar -c -T -) | tar -x`, repository(t))
	return c
}

// Write writes a file at a path that is relative to the clone.
func (c Clone) Write(path, text string) {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(c.Dir, path), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// Run runs a shell script with arguments, and returns its standard output. The test fails if a command does.
func (c Clone) Run(script string, arguments ...string) string {
	c.t.Helper()
	// The test's context is already canceled when a cleanup function stops a server.
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", append([]string{"-eo", "pipefail", "-c", script, "bash"}, arguments...)...)
	shell.Dir = c.Dir
	shell.Stderr = c.t.Output()
	shell.WaitDelay = time.Minute // a timeout kills only the shell, whose children keep its output open
	output, err := shell.Output()
	if err != nil {
		c.t.Fatalf("%v, after the output:\n%s\nof the commands:\n%s", err, output, script)
	}
	return string(output)
}

// Check runs the commands of a console block in one shell, and compares their output with the block's. It ignores the
// order of the lines, and commands whose output is not shown. A first line "..." stands for any lines.
func (c Clone) Check(console string) {
	c.t.Helper()
	script, want := parseConsole(console)
	if len(want) == 0 {
		c.t.Fatalf("the block shows no output:\n%s", console)
	}

	output := c.Run(script)
	got := slices.Collect(strings.Lines(output))
	if want[0] == "...\n" {
		want = want[1:]
		got = got[max(0, len(got)-len(want)):]
	}

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		c.t.Errorf("the page has:\n%s\nbut the commands print:\n%s", console, output)
	}
}

// parseConsole returns the commands of a console block as a script, and the lines of output that the block shows.
func parseConsole(console string) (script string, shown []string) {
	for _, step := range strings.Split("\n"+strings.TrimSpace(console), "\n$ ")[1:] {
		command, output, hasOutput := strings.Cut(step, "\n")
		if hasOutput {
			shown = slices.AppendSeq(shown, strings.Lines(output+"\n"))
		} else {
			command = "{ " + command + "; } >&2"
		}
		script += command + "\n"
	}
	return script, shown
}
