package command

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/millrace/millrace/cmd/internal/rehearse"
)

// An exitCodeError is an error that only sets the exit code, for a command that has already printed its result.
type exitCodeError int

func (c exitCodeError) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// Additional exit codes of "millrace rehearse", which compares the output of two versions of a program.
const (
	exitDifferent    exitCodeError = 3
	exitInconclusive exitCodeError = 4
)

func runRehearse(args []string, stdout, stderr io.Writer) error {
	var r rehearse.Rehearsal
	dir, words, err := parseFlagsAndArgs("rehearse", args, stderr, func(fs *flag.FlagSet) {
		fs.Int64Var(&r.Request.Limit, "limit", 1_000_000, "maximum `number` of elements to read from each split")
		fs.IntVar(&r.Show, "show", 20, "maximum `number` of keys to print for each sink and kind of difference")
		fs.BoolVar(&r.Request.AllowAsync, "allow-async", false, "let Async transforms call their services, in up to three runs")
		fs.BoolVar(&r.Request.AdvanceWatermarks, "advance-watermarks", false, "advance watermarks after each element, instead of at the end of the input")
	})
	switch {
	case err != nil:
		return err
	case len(words) < 2:
		return usageError{errors.New("millrace rehearse needs two executables: the old and the new version of the pipeline program")}
	case r.Request.Limit < 1 || r.Show < 0:
		return usageError{errors.New("millrace rehearse: -limit must be at least 1, and -show at least 0")}
	}
	r.Old, r.New, r.Args = words[0], words[1], words[2:]
	r.CopyCheckpoint = func(to string) error { return copyCheckpoint(dir, to) }
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // catch signals so that checkpoint copies are deleted on exit
	defer stop()
	switch outcome, err := r.Run(ctx, stdout, stderr); {
	case err != nil:
		return err
	case outcome == rehearse.Different:
		return exitDifferent
	case outcome == rehearse.Inconclusive:
		return exitInconclusive
	}
	return nil
}
