// Package killtest kills a program with SIGKILL at random times, restarts it, and compares its committed output with
// that of an uninterrupted execution.
//
// The program runs in a subprocess of the test binary. Invariant: the compared output depends on neither the timing of
// the kills nor the speed of the machine. These affect only how many processes resume from a checkpoint.
package killtest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A Program reads the input that Prepare placed in a directory, and commits its output files there. It must keep its
// state in the subdirectory "state".
type Program struct {
	Name string
	// Prepare creates the input, or a link to it.
	Prepare func(dir string) error
	// Run runs the program. Its committed output must be deterministic.
	Run func(dir string) error
	// Outputs lists glob patterns for the committed files, relative to the directory.
	Outputs []string
}

// These environment variables select a subprocess's program and directory.
const (
	programEnvVar = "MILLRACE_KILLTEST_PROGRAM"
	dirEnvVar     = "MILLRACE_KILLTEST_FOLDER"
)

// Main implements TestMain for tests that kill the given programs. In a subprocess, it runs the selected program
// instead of the tests.
func Main(m *testing.M, programs ...Program) int {
	name := os.Getenv(programEnvVar)
	if name == "" {
		return m.Run()
	}
	i := slices.IndexFunc(programs, func(p Program) bool { return p.Name == name })
	if i < 0 {
		fmt.Fprintf(os.Stderr, "unknown program %q\n", name)
		return 1
	}
	if err := programs[i].Run(os.Getenv(dirEnvVar)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// Test kills p the given number of times. If the program finishes first, Test starts over in a new directory. The
// last process is not killed.
func (p Program) Test(t *testing.T, kills int) {
	t.Helper()
	if testing.Short() {
		t.Skip("enable with: go test -run Killed . (starts and kills processes, so -short skips it; -kills=N sets the number of kills)")
	}
	left := p.newDir(t)
	if out, err := p.command(left).CombinedOutput(); err != nil {
		t.Fatalf("the uninterrupted job failed: %v\n%s", err, out)
	}
	want := p.committedLines(t, left)
	if len(want) == 0 {
		t.Fatal("the uninterrupted program committed no output")
	}
	killed, resumed, rounds := 0, 0, 0
	for ; killed < kills || rounds == 0; rounds++ {
		dir := p.newDir(t)
		k, r := p.runToCompletion(t, dir, kills-killed)
		killed, resumed = killed+k, resumed+r
		if got := p.committedLines(t, dir); !slices.Equal(got, want) {
			t.Fatalf("after %d kills, the %d committed lines differ from the %d lines of an uninterrupted job: %s", k, len(got), len(want), describeDifference(got, want))
		}
	}
	t.Logf("%d kills, %d of them after restoring from a checkpoint; the program completed %d times", killed, resumed, rounds)
	if killed >= 20 && resumed < killed/4 {
		t.Errorf("of %d killed processes, only %d had restored from a checkpoint", killed, resumed)
	}
}

func (p Program) newDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := p.Prepare(dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func (p Program) command(dir string) *exec.Cmd {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), programEnvVar+"="+p.Name, dirEnvVar+"="+dir)
	return cmd
}

// runToCompletion restarts the program until it exits normally, killing it at most the given number of times.
func (p Program) runToCompletion(t *testing.T, dir string, kills int) (killed, resumed int) {
	t.Helper()
	for {
		cmd := p.command(dir)
		var out strings.Builder
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		var err error
		if killed == kills {
			err = <-ended
		} else if err = killOrWait(cmd, dir, ended); cmd.ProcessState.ExitCode() == -1 { // killed by a signal
			killed++
			if strings.Contains(out.String(), "restoring from a checkpoint") {
				resumed++
			}
			continue
		}
		if err != nil {
			t.Fatalf("after %d kills: %v\n%s", killed, err, out.String())
		}
		return killed, resumed
	}
}

// killOrWait kills the process unless it exits first. The kill comes shortly after one or two checkpoints, or a few
// milliseconds after the process starts.
func killOrWait(cmd *exec.Cmd, dir string, ended <-chan error) error {
	var targetCheckpoint uint64
	after := time.Duration(rand.Int64N(int64(20 * time.Millisecond)))
	if rand.IntN(4) > 0 {
		targetCheckpoint = latestCheckpoint(dir) + 1 + rand.Uint64N(2)
	} else {
		after *= 3 // wait longer, to allow for process startup
	}
	ticker := time.NewTicker(500 * time.Microsecond)
	defer ticker.Stop()
	for latestCheckpoint(dir) < targetCheckpoint {
		select {
		case err := <-ended:
			return err
		case <-ticker.C:
		}
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(after):
		_ = cmd.Process.Kill() // fails if the process has just exited
		return <-ended
	}
}

// latestCheckpoint returns the ID of the latest checkpoint in dir, or 0 if there is none.
func latestCheckpoint(dir string) (id uint64) {
	names, _ := filepath.Glob(filepath.Join(dir, "state", "checkpoints", "*"))
	for _, name := range names {
		if n, err := strconv.ParseUint(filepath.Base(name), 10, 64); err == nil {
			id = max(id, n)
		}
	}
	return id
}

// committedLines returns the sorted lines of the committed output files. Each line is prefixed with the glob pattern
// that matched its file.
func (p Program) committedLines(t *testing.T, dir string) (lines []string) {
	t.Helper()
	for _, pattern := range p.Outputs {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range files {
			b, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(string(b)) {
				lines = append(lines, pattern+": "+line)
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// describeDifference describes the missing and extra lines.
func describeDifference(got, want []string) string {
	count := map[string]int{}
	for _, line := range want {
		count[line]++
	}
	var extra, missing []string
	for _, line := range got {
		if count[line]--; count[line] < 0 {
			extra = append(extra, line)
		}
	}
	for _, line := range want {
		if count[line] > 0 {
			count[line]--
			missing = append(missing, line)
		}
	}
	return fmt.Sprintf("%d missing: %s; %d extra: %s", len(missing), abbreviate(missing), len(extra), abbreviate(extra))
}

// abbreviate quotes lines, omitting the middle of a long list.
func abbreviate(lines []string) string {
	const limit = 5
	if len(lines) <= 2*limit {
		return fmt.Sprintf("%q", lines)
	}
	return fmt.Sprintf("%q ... %q", lines[:limit], lines[len(lines)-limit:])
}
