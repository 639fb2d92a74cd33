package distributed_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
)

// workLaunched runs the test binary as a worker started by the portable runner. The arguments are either a single
// directory for the word count, or the description of an unbounded test pipeline.
func workLaunched(l *distributed.Launch) error {
	r, folder := distributed.Runner{Launch: l}, l.Arguments[0]
	if len(l.Arguments) == 1 {
		program, err := os.Executable()
		if err != nil {
			return err
		}
		if err := os.WriteFile(folder+"/program", []byte(program), 0o600); err != nil {
			return err
		}
		return r.Work(context.Background(), wordCountPipeline(folder))
	}
	if _, err := os.Stat(folder + "/over"); err == nil {
		return errors.New("the test is over")
	}
	if err := os.WriteFile(folder+"/worker", fmt.Append(nil, os.Getpid()), 0o600); err != nil {
		return err
	}
	return runTestWorker(r, l.Arguments)
}

// wordCountPipeline returns a word count pipeline that writes to the given directory.
func wordCountPipeline(folder string) *model.Pipeline {
	var p model.Pipeline
	words := transforms.FlatMap(transforms.Create(&p, "a b a", "c a b"), strings.FieldsSeq)
	textio.Write(transforms.Map(transforms.Count(words), model.KV[string, int64].String), folder+"/counts", textio.WriteOptions{})
	return &p
}

// newProcessWorkerRunner returns a Runner that makes the portable runner start the test binary with the given arguments.
func newProcessWorkerRunner(t *testing.T, args ...string) distributed.Runner {
	t.Helper()
	at := endpoint(t)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return distributed.Runner{Endpoint: at, Workers: "process:" + program, WorkerBinary: "none", Arguments: args}
}

func TestTheEngineStartsWorkers(t *testing.T) {
	folder := t.TempDir()
	runCounts(t, newProcessWorkerRunner(t, folder), folder)
}

// The cluster's machines have only Beam's boot program, which fetches the test binary and runs the copy.
func TestBeamsBootProgramFetchesTheProgram(t *testing.T) {
	boot := os.Getenv("MILLRACE_TEST_BOOT")
	if boot == "" {
		t.Skip("enable with: MILLRACE_TEST_BOOT=PATH of Beam's boot program, and MILLRACE_TEST_ENGINE=localhost:PORT of a Flink; .ci/soak flink does it")
	}
	t.Run("as a process", func(t *testing.T) { bootCounts(t, t.TempDir(), boot) })
	t.Run("with a container's directory and environment", func(t *testing.T) {
		folder := t.TempDir()
		script := fmt.Sprintf("#!/bin/sh\nunset MILLRACE_ARGUMENTS\ncd '%s' && exec '%s' \"$@\"\n", folder, boot)
		if err := os.WriteFile(folder+"/container", []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		bootCounts(t, folder, folder+"/container")
	})
}

// bootCounts runs the word count on workers started by the given boot program.
func bootCounts(t *testing.T, folder, boot string) {
	r := newProcessWorkerRunner(t, folder).WithOption("semi_persist_dir", folder)
	r.Workers, r.WorkerBinary = "process:"+boot, ""
	runCounts(t, r, folder)
	program, err := os.ReadFile(folder + "/program")
	if err != nil {
		t.Fatal(err)
	}
	if filepath.Base(string(program)) != "worker" {
		t.Fatalf("the worker runs %s, which is not a staged copy", program)
	}
	if err := os.RemoveAll(filepath.Dir(string(program))); err != nil { // the boot program does not delete the staged copy
		t.Error(err)
	}
}

// runCounts runs the word count with r and checks the output.
func runCounts(t *testing.T, r distributed.Runner, folder string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := r.Run(ctx, wordCountPipeline(folder)); err != nil {
		t.Fatal(err)
	}
	if got, want := linesOf(t, folder+"/counts-*"), []string{"a: 3", "b: 2", "c: 1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The portable runner replaces a worker that is killed.
func TestTheEngineReplacesKilledWorkers(t *testing.T) {
	needsKills(t)
	folder, began := t.TempDir(), time.Now().UTC().Truncate(time.Second)
	// Flink keeps running a cancelled job, so the cleanup kills the last worker and prevents new ones from starting.
	r := newProcessWorkerRunner(t, testWorkerArgs("sums", folder, began)...).WithOption("number_of_execution_retries", 2**kills+5).WithOption("execution_retry_delay", 1000)
	t.Cleanup(func() {
		if err := os.WriteFile(folder+"/over", nil, 0o600); err != nil {
			t.Error(err)
		}
		killLaunched(t, folder)
	})
	checkKills(t, r, "sums", folder, began, func(*rand.Rand) func() {
		killLaunched(t, folder)
		return func() {}
	})
}

// killLaunched kills the worker that the portable runner started, and waits for it to exit.
func killLaunched(t *testing.T, folder string) {
	b, err := os.ReadFile(folder + "/worker")
	if err != nil {
		t.Fatal(err)
	}
	id, err := strconv.Atoi(string(b))
	if err != nil {
		t.Fatal(err)
	}
	worker, err := os.FindProcess(id)
	if err != nil {
		t.Fatal(err)
	}
	for worker.Signal(syscall.SIGKILL) == nil { // wait until the parent process has reaped the worker
		time.Sleep(time.Millisecond)
	}
}
