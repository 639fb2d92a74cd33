package command

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/util/oneline"
	"github.com/millrace/millrace/runners/kafka"
)

// This file implements the commands for applications of the Kafka runner.

// stdin is the source of confirmations. Tests replace it.
var stdin io.Reader = os.Stdin

type commandFunc = func(args []string, stdout, stderr io.Writer) error

// dispatchByRunner returns a command that calls the onKafka function if the arguments include -brokers or -app.
// Otherwise the command calls the function for the direct runner.
func dispatchByRunner(direct, onKafka commandFunc) commandFunc {
	return func(args []string, stdout, stderr io.Writer) error {
		if slices.ContainsFunc(args, func(arg string) bool {
			name, _, _ := strings.Cut(arg, "=")
			return slices.Contains([]string{"-brokers", "--brokers", "-app", "--app"}, name)
		}) {
			return onKafka(args, stdout, stderr)
		}
		return direct(args, stdout, stderr)
	}
}

// kafkaFlags are the flags of a command that operates on a Kafka runner application.
type kafkaFlags struct {
	*flag.FlagSet
	connection   func() kafka.Runner
	app, storage string
	takesArgs    bool
}

func newKafkaFlags(command string, stderr io.Writer) *kafkaFlags {
	f := &kafkaFlags{FlagSet: flag.NewFlagSet("millrace "+command, flag.ContinueOnError)}
	f.SetOutput(stderr)
	f.connection = millrace.AddKafkaConnectionFlags(f.FlagSet)
	return f
}

func (f *kafkaFlags) withAppFlag() *kafkaFlags {
	f.StringVar(&f.app, "app", "", "the application's `name`")
	return f
}

func (f *kafkaFlags) withStorageFlag() *kafkaFlags {
	f.StringVar(&f.storage, "checkpoint-storage", "", "the `URL` of the workers' object store, if they have one")
	return f
}

// parseAndRun parses args, and calls do with a context that an interrupt cancels.
func (f *kafkaFlags) parseAndRun(args []string, do func(context.Context, kafka.Runner) error) error {
	if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
		return err
	} else if err != nil {
		return usageError{err}
	}
	r := f.connection()
	switch r.App, r.CheckpointStorage = f.app, f.storage; {
	case f.NArg() > 0 && !f.takesArgs:
		return usageError{fmt.Errorf("%s: unexpected argument %q", f.Name(), f.Arg(0))}
	case r.Brokers == nil:
		return usageError{fmt.Errorf("%s needs -brokers", f.Name())}
	case r.App == "" && f.Lookup("app") != nil:
		return usageError{fmt.Errorf("%s needs -app; millrace apps lists the applications", f.Name())}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return do(ctx, r)
}

// runDestructiveOperation prints the effects of a destructive operation, and applies it once it is confirmed.
func (f *kafkaFlags) runDestructiveOperation(args []string, stdout io.Writer, plan func(kafka.Runner, context.Context) (*kafka.Operation, error)) error {
	yes := f.Bool("yes", false, "do not ask for confirmation")
	return f.parseAndRun(args, func(ctx context.Context, r kafka.Runner) error {
		o, err := plan(r, ctx)
		if err != nil {
			return err
		}
		if len(o.Effects) == 0 {
			_, err := fmt.Fprintln(stdout, "nothing to do")
			return err
		}
		fmt.Fprintf(stdout, "On %s, this will:\n", strings.Join(r.Brokers, ","))
		for _, effect := range o.Effects {
			fmt.Fprintln(stdout, "  -", oneline.Escape(effect))
		}
		word, meaning := r.App, "the application's name"
		if outcome := f.Lookup("outcome"); outcome != nil {
			word, meaning = outcome.Value.String(), "the outcome"
		}
		if !*yes && !confirmByWord(ctx, word, f.Output()) {
			return fmt.Errorf("not confirmed, so nothing has changed; type %s, or pass -yes", meaning)
		}
		if err := o.Apply(ctx); err != nil {
			return err
		}
		_, err = fmt.Fprintln(stdout, "done")
		return err
	})
}

// confirmByWord asks for a word such as the application's name, which guards against confirming out of habit.
func confirmByWord(ctx context.Context, word string, prompt io.Writer) bool {
	fmt.Fprintf(prompt, "This cannot be undone. Type %s to continue: ", word)
	typed, from := make(chan string, 1), bufio.NewReader(stdin)
	go func() {
		line, _ := from.ReadString('\n') // input that ends before the name is typed counts as "no"
		typed <- line
	}()
	select {
	case line := <-typed:
		if !strings.HasSuffix(line, "\n") {
			fmt.Fprintln(prompt)
		}
		return strings.TrimSpace(line) == word
	case <-ctx.Done():
		fmt.Fprintln(prompt)
		return false
	}
}

func runApps(args []string, stdout, stderr io.Writer) error {
	return newKafkaFlags("apps", stderr).parseAndRun(args, func(ctx context.Context, r kafka.Runner) error {
		list, err := r.Applications(ctx)
		if err != nil {
			return err
		}
		w := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "APP\tKEY GROUPS\tWORKERS\tSTATE")
		for _, a := range list {
			state := "stopped"
			switch {
			case a.Err != nil:
				state = "error: " + oneline.Escape(a.Err.Error())
			case a.Workers > 0:
				state = "running"
			case a.Drained:
				state = "drained"
			}
			fmt.Fprintf(w, "%s\t%d\t%d\t%s\n", a.App, a.KeyGroups, a.Workers, state)
		}
		return w.Flush()
	})
}

func runReset(args []string, stdout, stderr io.Writer) error {
	return newKafkaFlags("reset", stderr).withAppFlag().runDestructiveOperation(args, stdout, kafka.Runner.PlanReset)
}

// runKafkaSavepoint runs the program with -save-to, because only the program can decode its state.
func runKafkaSavepoint(args []string, stdout, stderr io.Writer) error {
	f := newKafkaFlags("savepoint", stderr).withAppFlag()
	to := f.String("to", "", "the new state `directory` to write")
	f.takesArgs = true
	return f.parseAndRun(args, func(ctx context.Context, r kafka.Runner) error {
		if *to == "" || f.NArg() == 0 {
			return usageError{errors.New("millrace savepoint needs -to, followed by the executable that the workers run and its flags")}
		}
		if err := checkProgramFlags(f.Args()[1:], map[string]string{"runner": "kafka", "brokers": strings.Join(r.Brokers, ","), "app": r.App, "save-to": *to}); err != nil {
			return usageError{err}
		}
		if err := r.SaveWhileRunning(ctx, *to, func(ctx context.Context) error {
			runnerArgs := []string{"-runner=kafka", "-brokers=" + strings.Join(r.Brokers, ","), "-app=" + r.App, "-save-to=" + *to}
			program := exec.CommandContext(ctx, f.Arg(0), withFirstFlags(f.Args()[1:], runnerArgs...)...)
			program.Stdout, program.Stderr = stderr, stderr
			// Cancel with SIGTERM so that the program can leave the consumer group. If it were killed, the workers could not
			// rejoin the group until its session timed out.
			program.Cancel, program.WaitDelay = func() error { return program.Process.Signal(syscall.SIGTERM) }, 30*time.Second
			return program.Run()
		}); err != nil {
			return err
		}
		if found, err := checkpoint.List(vfs.Default, *to); err != nil || len(found) == 0 {
			return fmt.Errorf("%s has exited without writing a savepoint to %s; pass the executable that the workers run, which must accept the flags of millrace.Program", f.Arg(0), *to)
		}
		_, err := fmt.Fprintln(stdout, *to)
		return err
	})
}

// checkProgramFlags returns an error if a program's arguments would override a flag that the command adds with another
// value. Two lists of brokers are equivalent if they have an address in common.
func checkProgramFlags(args []string, added map[string]string) error {
	for i, arg := range args {
		if arg == "--" {
			break
		}
		name, value, hasValue := strings.Cut(arg, "=")
		want, ok := added[strings.TrimLeft(name, "-")]
		if !ok || !strings.HasPrefix(name, "-") {
			continue
		}
		if !hasValue && i+1 < len(args) {
			value = args[i+1]
		}
		if strings.TrimLeft(name, "-") == "brokers" && slices.ContainsFunc(strings.Split(value, ","), func(address string) bool {
			return slices.Contains(strings.Split(want, ","), strings.TrimSpace(address))
		}) {
			continue
		}
		if value != want {
			return fmt.Errorf("the program's arguments set %s to %q, but millrace savepoint runs it with %q; remove %s from the program's arguments", name, value, want, name)
		}
	}
	return nil
}

func runKafkaReport(args []string, stdout, stderr io.Writer) error {
	return newKafkaFlags("report", stderr).withAppFlag().parseAndRun(args, func(ctx context.Context, r kafka.Runner) error {
		report, err := r.ReportApplication(ctx)
		if err != nil {
			return err
		}
		text, err := json.Marshal(report)
		if err != nil {
			return err
		}
		return printJSON(text, stdout)
	})
}

func runRewind(args []string, stdout, stderr io.Writer) error {
	f := newKafkaFlags("rewind", stderr).withAppFlag().withStorageFlag()
	to := f.String("to", "", "the record `time` from which to read again, such as 2026-03-01T00:00:00Z")
	var sources []string
	f.Func("source", "move only the Kafka source with this `name`, and start the others as in a new application; may be repeated", func(name string) error {
		sources = append(sources, name)
		return nil
	})
	return f.runDestructiveOperation(args, stdout, func(r kafka.Runner, ctx context.Context) (*kafka.Operation, error) {
		t, err := time.Parse(time.RFC3339Nano, *to)
		if err != nil {
			return nil, usageError{errors.New("millrace rewind needs -to with a time and its zone, such as 2026-03-01T00:00:00Z")}
		}
		return r.PlanRewind(ctx, t, sources...)
	})
}

func runEndTransaction(args []string, stdout, stderr io.Writer) error {
	f := newKafkaFlags("end-transaction", stderr)
	producer := f.Int64("producer", -1, "the producer `ID` that the diagnostic transaction-hangs names")
	outcome := f.String("outcome", "", "`commit` or abort; without this flag, the command prints the coordinator's state")
	return f.runDestructiveOperation(args, stdout, func(r kafka.Runner, ctx context.Context) (*kafka.Operation, error) {
		if *producer < 0 {
			return nil, usageError{errors.New("millrace end-transaction needs -producer with the ID that the diagnostic transaction-hangs names")}
		}
		return r.PlanEndTransaction(ctx, *producer, kafka.Outcome(*outcome))
	})
}

func runSkipGap(args []string, stdout, stderr io.Writer) error {
	return newKafkaFlags("skip-gap", stderr).withAppFlag().withStorageFlag().runDestructiveOperation(args, stdout, kafka.Runner.PlanSkipGap)
}
