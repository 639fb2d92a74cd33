package promises

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestPromises(t *testing.T) {
	now := buildOf(t, filepath.Join("..", ".."))
	t.Run("the flags are still there", func(t *testing.T) { flagsAreThere(t, now) })
	for _, s := range samples {
		archives, _ := filepath.Glob(filepath.Join("testdata", "*", s.name+".tar.zst"))
		if len(archives) == 0 {
			t.Errorf("%s is not recorded", s.name)
		}
		for _, archive := range archives {
			t.Run(s.name+" of "+filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
				t.Parallel()
				opensWhole(place{T: t, build: now, sample: s, dir: t.TempDir()}, archive)
			})
		}
	}
}

// flagsAreThere checks that each released flag is still accepted, and that flags that took a value still take one.
func flagsAreThere(t *testing.T, b build) {
	promised, err := os.ReadFile(filepath.Join("testdata", "flags.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(promised)) {
		command, flag, _ := strings.Cut(strings.TrimSpace(line), " -")
		name, _, takesValue := strings.Cut(flag, " ")
		words := strings.Fields(command)
		binary, args := map[string]string{"program": b.program, "millrace": b.millrace}[words[0]], append(words[1:], "-"+name)
		if !takesValue {
			args = append(args, "-h")
		}
		out, err := exec.Command(binary, args...).CombinedOutput()
		if takesValue && !bytes.Contains(out, []byte("flag needs an argument: -"+name)) || !takesValue && err != nil {
			t.Errorf("%s -%s is no longer accepted: %v\n%s", command, flag, err, out)
		}
	}
}

func opensWhole(p place, archive string) {
	p.must(unpack(archive, p.dir))
	var w want
	p.readJSON("want.json", &w)
	if p.hasBroker() {
		p.broker = p.rebuildBroker()
	}
	if len(differences(w.Output, p.output())) == 0 {
		p.Fatal("the sample already contains all output, so it cannot test resuming")
	}

	read := p.finish(append(p.wayBack(), p.flags...)...)

	switch {
	case p.ending == inDrain && read != 0:
		p.Errorf("the job read %d elements, although it was draining", read)
	case read >= w.Read:
		p.Errorf("the job restarted from scratch: it read %d elements, and a full job reads %d", read, w.Read)
	}
	if d := differences(w.Output, p.output()); len(d) > 0 {
		p.Errorf("%d lines differ from those of an uninterrupted job, such as\n%s", len(d), strings.Join(d[:min(len(d), 5)], "\n"))
	}
	if p.broker != nil && len(p.broker.content().Open) > 0 {
		p.Error("the job left transactions open, which block read_committed consumers")
	}
}

// wayBack performs the steps that an operator would take before resuming from the sample, and returns the flags for
// resuming.
func (p place) wayBack() []string {
	if p.ending == byLoss {
		return []string{"-state-dir", "state", "-restore", p.shippedURL(), "-checkpoint-storage", p.shippedURL(), "-commit-after-upload"}
	}
	p.run(p.program, p.args("-state-dir", "state", "-plan-diff")...)
	switch {
	case p.ending == bySavepoint:
		listed := p.run(p.millrace, "checkpoints", "-state-dir", "state")
		found, _ := filepath.Glob(p.path("state/checkpoints/*-half"))
		if !bytes.Contains(listed, []byte("half")) || len(found) != 1 {
			p.Fatalf("the savepoint is not listed:\n%s", listed)
		}
		return []string{"-state-dir", "new", "-restore", found[0]}
	case p.copied:
		p.run(p.millrace, "copy", "state", "copied")
		return []string{"-state-dir", "copied"}
	}
	return []string{"-state-dir", "state"}
}

// finish runs the pipeline to completion, and returns the number of elements read.
func (p place) finish(flags ...string) int {
	p.Helper()
	if len(flags) > 0 { // a restart would hide a failure
		flags = append(flags, "-restart", "none")
	}
	read, err := strconv.Atoi(string(bytes.TrimSpace(p.run(p.program, p.args(flags...)...))))
	p.must(err)
	return read
}

func differences(want, got map[string]int) []string {
	var all []string
	for line, n := range want {
		if got[line] != n {
			all = append(all, fmt.Sprintf("%d times, want %d: %.200s", got[line], n, line))
		}
	}
	for line, n := range got {
		if _, ok := want[line]; !ok {
			all = append(all, fmt.Sprintf("%d times, want 0: %.200s", n, line))
		}
	}
	slices.Sort(all)
	return all
}
