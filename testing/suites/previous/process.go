package main

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

const (
	programDir = "./testing/suites/previous/program"
	// scratchDir is the directory, next to the inputs, for the state and the output files of one run.
	scratchDir = "scratch"
)

// build compiles the checkout's program with a revision of the library, or with the checkout if the revision is "".
func build(revision, binary string) error {
	// With -trimpath, the build cache does not depend on the temporary directory.
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-o", binary, programDir)
	if revision != "" {
		cmd.Dir = binary + "-source"
		defer os.RemoveAll(cmd.Dir)
		if err := export(revision, cmd.Dir); err != nil {
			return err
		}
	}
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", binary, err, output)
	}
	return nil
}

// export writes the files of a revision to a directory, with the checkout's program in place of its own.
func export(revision, dir string) error {
	git := exec.Command("git", "archive", "--format=zip", "-0", revision)
	git.Stderr = os.Stderr
	archive, err := git.Output()
	if err != nil {
		return fmt.Errorf("exporting %s: %w; in a shallow clone, run git fetch --unshallow", revision, err)
	}
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		return err
	}
	if err := os.CopyFS(dir, files); err != nil {
		return err
	}

	program := filepath.Join(dir, programDir)
	if err := os.RemoveAll(program); err != nil {
		return err
	}
	return os.CopyFS(program, os.DirFS(programDir))
}

// An outcome is the result of one run.
type outcome struct {
	answer string
	// failure is "" if the run has succeeded.
	failure  string
	seconds  float64 // of CPU time
	elapsed  time.Duration
	timedOut bool
}

// run runs a case in the directory of the binary.
func run(binary string, t testCase, timeLimit time.Duration) outcome {
	scratch := filepath.Join(filepath.Dir(binary), scratchDir)
	if err := os.Mkdir(scratch, 0o777); err != nil {
		return outcome{failure: err.Error()}
	}
	defer os.RemoveAll(scratch)

	ctx, cancel := context.WithTimeout(context.Background(), timeLimit)
	defer cancel()
	var log strings.Builder
	cmd := exec.CommandContext(ctx, binary, t.args...)
	cmd.Dir = filepath.Dir(binary)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=2") // so that all machines have the same tasks and splits
	cmd.Stderr = &log
	start := time.Now()
	answer, err := cmd.Output()

	o := outcome{answer: string(answer), elapsed: time.Since(start), timedOut: ctx.Err() != nil}
	if state := cmd.ProcessState; state != nil {
		o.seconds = (state.UserTime() + state.SystemTime()).Seconds()
	}
	if err != nil {
		o.failure = describeFailure(err, log.String())
	}
	return o
}

// describeFailure returns the error of a process, with the end of its log.
func describeFailure(err error, log string) string {
	const shownBytes = 400
	return fmt.Sprintf("%v: %q", err, log[max(len(log)-shownBytes, 0):])
}
