// Package rehearse implements the "millrace rehearse" command. It runs the old and the new version of a program from
// copies of one checkpoint, and compares the output that they record. Package internal/rehearsal contains the code that
// runs inside those programs.
//
// Invariant: the checkpoint is only read, and everything that is written goes to one temporary directory.
package rehearse

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
)

// A Rehearsal compares two versions of a program.
type Rehearsal struct {
	// CopyCheckpoint copies the checkpoint to a new state directory.
	CopyCheckpoint func(to string) error
	// Old and New are the executables, and Args the arguments of both.
	Old, New string
	Args     []string
	Request  protocol.Request
	// Show is the maximum number of keys to print for each sink and kind of difference.
	Show int
}

// An Outcome is the result of a rehearsal whose programs have succeeded.
type Outcome int

// The outcomes.
const (
	Equal Outcome = iota
	Different
	// Inconclusive means that the inputs differed, that all differences may be caused by timing, or that equal
	// output does not rule out a difference in a real job.
	Inconclusive
)

// The program runs that make up a rehearsal. The control run executes the old program a second time, to detect
// nondeterministic output.
const (
	oldRun = iota
	newRun
	controlRun
	numRuns
)

var runNames = [numRuns]string{"old", "new", "control"}

// Run runs the rehearsal, and prints its report to stdout. All output of the programs goes to stderr.
func (r Rehearsal) Run(ctx context.Context, stdout, stderr io.Writer) (outcome Outcome, err error) {
	for _, program := range []*string{&r.Old, &r.New} {
		if *program, err = findProgram(*program); err != nil {
			return 0, err
		}
	}
	temp, err := filepath.Abs(os.TempDir()) // a program may change its working directory
	if err != nil {
		return 0, err
	}
	work, err := os.MkdirTemp(temp, "millrace-rehearsal-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	base, err := r.copyBaseCheckpoint(work)
	if err != nil {
		return 0, err
	}
	records, err := openRecordStore(filepath.Join(work, "records"))
	if err != nil {
		return 0, err
	}
	defer records.close()

	r.Request.Now = model.TimestampOf(time.Now())
	rep := report{checkpoint: base.Manifest, request: r.Request}
	for run, program := range []string{r.Old, r.New, r.Old} {
		if run == controlRun && (len(rep.inputMismatches()) > 0 || rep.countDiffs(changed) == 0) {
			break
		}
		dir, q := filepath.Join(work, runNames[run]), r.Request
		q.Repeat = rep.results[oldRun]
		fmt.Fprintf(stderr, "rehearsal: %s run: %s\n", runNames[run], program)
		if rep.results[run], err = r.runProgram(ctx, program, base, dir, q, stderr); err != nil {
			return 0, fmt.Errorf("the %s run (%s) failed: %v", runNames[run], program, err) // not %w, so that millrace does not exit with the program's exit code
		}
		if err := errors.Join(records.loadRecordFile(ctx, run, protocol.RecordsFile(dir)), os.RemoveAll(dir)); err != nil {
			return 0, err
		}
		if run != oldRun {
			if rep.sinks, err = records.compareRuns(ctx, run == controlRun, r.Show); err != nil {
				return 0, err
			}
		}
	}
	_, err = io.WriteString(stdout, rep.String())
	return rep.outcome(), err
}

// findProgram returns the path of the named executable, or an error if the executable does not support rehearsals. It
// searches the file for two texts of the protocol instead of running it, because any other executable would ignore the
// request and write to its real sinks.
func findProgram(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", err
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	if !bytes.Contains(content, []byte(protocol.FlagUsage)) {
		return "", fmt.Errorf("%s was not started because it does not support the command millrace rehearse; name the executable itself, not a script, "+
			"and build it with millrace.Main or local.Main of a release that has millrace rehearse", path)
	}
	// An earlier release reads only its flag. Whether the program passes that flag on cannot be tested without running it.
	if !bytes.Contains(content, []byte(protocol.Refusal)) {
		return "", fmt.Errorf("%s was not started because its release of Millrace could run the real job in a rehearsal; "+
			"build the same source with the release of this command (go get github.com/millrace/millrace@VERSION, with the version that millrace version prints), "+
			"and pass that executable instead; it reads the checkpoints of the earlier release", path)
	}
	return path, nil
}

// copyBaseCheckpoint copies the checkpoint from which all runs start.
func (r Rehearsal) copyBaseCheckpoint(work string) (*checkpoint.CopySource, error) {
	dir := filepath.Join(work, "checkpoint")
	err := r.CopyCheckpoint(dir)
	// A running job may delete the checkpoint during the copy. In that case, a newer checkpoint exists.
	for retries := 3; retries > 0 && errors.Is(err, os.ErrNotExist); retries-- {
		if err = os.RemoveAll(dir); err == nil {
			err = r.CopyCheckpoint(dir)
		}
	}
	if err != nil {
		return nil, err
	}
	base, err := checkpoint.Find(vfs.Default, dir, backend.DefaultKeyGroups)
	if err == nil && (base.Manifest.Finished || base.Manifest.Draining) {
		err = fmt.Errorf("the job had finished or was draining at checkpoint %d, so no input follows it; pass an earlier checkpoint or savepoint to -state-dir", base.Manifest.ID)
	}
	return base, err
}

func (r Rehearsal) runProgram(ctx context.Context, program string, base *checkpoint.CopySource, dir string, q protocol.Request, log io.Writer) (*protocol.Result, error) {
	if err := base.CopyTo(protocol.StateDir(dir)); err != nil {
		return nil, err
	}
	if err := q.Write(dir); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, r.Args...)
	cmd.Env = append(os.Environ(), protocol.Env+"="+dir)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Run(); err != nil {
		return nil, err
	}
	result, err := protocol.ReadResult(dir)
	if err != nil {
		return nil, fmt.Errorf("the program exited without running its pipeline: %w", err)
	}
	return result, nil
}
