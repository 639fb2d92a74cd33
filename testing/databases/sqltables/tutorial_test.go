//go:build unix

package sqltables_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

var (
	codeBlock = regexp.MustCompile("(?s)```(console|sql)\n(.*?)```")
	// A command continues on the indented lines that follow, and the other lines are its output.
	consoleCommand = regexp.MustCompile(`(?m)^\$ (.*\n(?:    .*\n)*)((?:[^$\n].*\n)*)`)
)

// The test saves each script of the tutorial, and runs each command with the real programs.
func TestTheTutorialRunsAsPrinted(t *testing.T) {
	newPostgres(t)
	root, err := filepath.Abs("../../..")
	sqljob.Must(t, err)
	page, err := os.ReadFile(filepath.Join(root, "docs/tutorial/sql.md"))
	sqljob.Must(t, err)

	dir := t.TempDir()
	build := exec.Command("go", "build", "-o", dir, "./cmd/millrace")
	build.Dir = root
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("SHOP_URL", os.Getenv("DB"))
	t.Chdir(dir)
	sqljob.Must(t, os.Symlink(filepath.Join(root, "examples"), "examples"))

	for _, block := range codeBlock.FindAllStringSubmatch(string(page), -1) {
		if block[1] == "sql" {
			name, _, _ := strings.Cut(strings.TrimPrefix(block[2], "-- "), "\n")
			sqljob.Must(t, os.WriteFile(name, []byte(block[2]), 0o644))
			continue
		}
		for _, command := range consoleCommand.FindAllStringSubmatch(block[2], -1) {
			runAsPrinted(t, strings.TrimSpace(command[1]), command[2])
		}
	}
}

// runAsPrinted repeats a command with output until it prints that output, because a job needs a moment for a change. A
// command that is interrupted runs once, until it has printed its lines. Their order may vary.
func runAsPrinted(t *testing.T, command, want string) {
	want, isInterrupted := strings.CutSuffix(want, "^C\n")
	command, inBackground := strings.CutSuffix(command, "&")
	var output string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if output == "" || !isInterrupted {
			output = filepath.Join(t.TempDir(), "output")
			cmd := startShell(t, command, output)
			if inBackground {
				return
			}
			if isInterrupted {
				defer syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
			} else if err := cmd.Wait(); strings.Contains(readText(output), "is active for PID") {
				continue // a job closes its connection just after it has answered millrace stop
			} else if err != nil && want == "" {
				t.Fatalf("%s: %v\n%s", command, err, readText(output))
			}
		}
		if got := readText(output); got == want || isInterrupted && sortedLines(got) == sortedLines(want) {
			return
		} else if want == "" {
			break
		}
	}
	t.Fatalf("%s\nprints\n%s\nand not\n%s", command, readText(output), want)
}

func startShell(t *testing.T, command, outputPath string) *exec.Cmd {
	output, err := os.Create(outputPath)
	sqljob.Must(t, err)
	defer output.Close()
	cmd := exec.Command("sh", "-c", command)
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	sqljob.Must(t, cmd.Start())
	t.Cleanup(func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }) // it has usually ended
	return cmd
}

func readText(path string) string {
	text, _ := os.ReadFile(path) // startShell has created it
	return string(text)
}

func sortedLines(text string) string {
	return strings.Join(slices.Sorted(strings.Lines(text)), "")
}
