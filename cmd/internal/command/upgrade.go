package command

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os/exec"
	"slices"

	"github.com/millrace/millrace/runners/kafka"
)

// runUpgrade upgrades an application of the Kafka runner whose results must be rebuilt. The programs do the work, because
// only they can decode the state, and they skip the steps that an earlier run has completed.
func runUpgrade(args []string, stdout, stderr io.Writer) error {
	fs := flag.NewFlagSet("millrace upgrade", flag.ContinueOnError)
	fs.SetOutput(stderr)
	dir := fs.String("dir", "", "a new `directory` for the state and the progress; pass the same one to continue")
	if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
		return err
	} else if err != nil {
		return usageError{err}
	}
	separator := slices.Index(fs.Args(), "--")
	if *dir == "" || separator < 1 || separator == fs.NArg()-1 {
		return usageError{errors.New("millrace upgrade needs -dir, the command line of an old worker, --, and the command line of a new worker")}
	}

	// Look up both executables first, so that a mistyped name does not leave the application locked.
	oldProgram := commandWithFlag(fs.Args()[:separator], "-prepare-upgrade="+*dir)
	newProgram := commandWithFlag(fs.Args()[separator+1:], "-complete-upgrade="+*dir)
	programs := []*exec.Cmd{oldProgram, newProgram}
	for _, program := range programs {
		if _, err := exec.LookPath(program.Args[0]); err != nil {
			return err
		}
	}

	if err := checkNewProgram(newProgram.Args, stderr); err != nil {
		return err
	}

	for _, program := range programs {
		program.Stdout = stderr
		program.Stderr = stderr
		if err := program.Run(); err != nil {
			return upgradeFailure(program, err)
		}
	}
	complete, err := kafka.IsUpgradeComplete(*dir)
	if err != nil {
		return err
	}
	if !complete {
		return fmt.Errorf("%s has exited without completing the upgrade; pass the command line of a worker, without flags such as -explain or -plan-diff", newProgram.Args[0])
	}
	_, err = fmt.Fprintf(stdout, "the application is upgraded; start the new workers, and then delete %s\n", *dir)
	return err
}

// checkNewProgram lets the new program parse its flags and build its pipeline, before the old one locks the application.
func checkNewProgram(words []string, stderr io.Writer) error {
	check := commandWithFlag(words, "-explain")

	// If the check succeeds, the real run repeats its warnings.
	var log bytes.Buffer
	check.Stderr = &log
	err := check.Run()
	if err == nil {
		return nil
	}
	_, _ = log.WriteTo(stderr)
	return fmt.Errorf("the new program %s cannot build its pipeline (%v), so this run has changed nothing; check its flags and its script, and run the command again", words[0], err)
}

// commandWithFlag returns a command with an additional first flag.
func commandWithFlag(words []string, added string) *exec.Cmd {
	return exec.Command(words[0], withFirstFlags(words[1:], added)...)
}

// withFirstFlags adds flags to the arguments of a program. The flags of millrace sql follow its subcommand.
func withFirstFlags(args []string, added ...string) []string {
	position := 0
	if len(args) > 0 && args[0] == "sql" {
		position = 1
	}
	return slices.Insert(slices.Clone(args), position, added...)
}

// upgradeFailure returns the advice for a program that has failed. The program has printed the cause.
func upgradeFailure(program *exec.Cmd, err error) error {
	advice := "correct the cause, and run the same command again; it continues where it stopped"
	if program.ProcessState.ExitCode() == exitUsage {
		advice = "check its flags; if it does not know the flag that this command adds, build its unchanged source with this release of Millrace"
	}
	return fmt.Errorf("the upgrade is not complete, because %s has failed (%v); %s", program.Args[0], err, advice)
}
