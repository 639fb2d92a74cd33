// Spark (not for users) starts and stops Apache Spark and Apache Beam's job service for tests. They run in one process,
// which is reachable only from this machine and runs one job at a time.
//
//	eval "$(go run ./testing/services/spark up)"
//	go test -p 1 -run Spark ./testing/runnertest ./runners/distributed
//	go run ./testing/services/spark down
//
// It requires Java 17 and Maven, which downloads Spark and Beam (280 MB) into the user's cache directory on first use.
// The up command is idempotent and returns when the job service is ready.
//
// Invariant: it stops only a process that was started with the same -dir, and writes only to -dir and the cache
// directory.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/internal/testutil/spark"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "spark:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	const usage = "usage: go run ./testing/services/spark up|down [-dir directory] [-port n] [-cores n] [-clean]"
	if len(args) == 0 {
		return errors.New(usage)
	}
	flags := flag.NewFlagSet("spark", flag.ContinueOnError)
	dir := flags.String("dir", filepath.Join(os.TempDir(), fmt.Sprintf("millrace-spark-%d", os.Getuid())), "`directory` for the log, shuffle files and the PID file")
	port := flags.Int("port", 28299, "job service port")
	cores := flags.Int("cores", 2, "up: number of concurrent tasks")
	clean := flags.Bool("clean", false, "down: remove the directory")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	absDir, err := filepath.Abs(*dir)
	if err != nil {
		return err
	}

	local := spark.Local{Dir: absDir, Port: *port, Cores: *cores}
	switch args[0] {
	case "up":
		if err := local.Up(); err != nil {
			return err
		}
		fmt.Printf("export MILLRACE_TEST_SPARK=localhost:%d\nexport MILLRACE_TEST_SPARK_DIR=%s\n", *port, absDir)
		return nil
	case "down":
		if err := local.Down(); err != nil || !*clean {
			return err
		}
		return os.RemoveAll(absDir)
	}
	return errors.New(usage)
}
