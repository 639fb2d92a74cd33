//go:build unix

// Postgres (not for users) starts and stops a PostgreSQL server for tests. It is reachable only from this machine.
//
//	go run ./testing/services/postgres up
//	export MILLRACE_POSTGRES=postgres://postgres:...@127.0.0.1:25432/postgres
//	(cd testing/databases && go test .)
//	go run ./testing/services/postgres down
//
// It uses the PostgreSQL in PATH, or else Debian's. The up command is idempotent and returns when the server is
// ready, after a few seconds. The down command stops the server and removes its directory. The kill command
// crashes the server with SIGKILL, and returns when it has restarted and recovered. The backup command copies the
// server's files, restore returns to that copy, and promote does so on a new timeline, like a failover.
// The stop command keeps the data, for a later start command.
//
// PostgreSQL cannot run as root, so in that case the server runs as the user "nobody".
//
// Invariant: it stops only a server that was started with the same -dir, removes only a directory that up populated,
// and writes only to -dir.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "postgres:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	const usage = "usage: go run ./testing/services/postgres up|kill|stop|start|backup|restore|promote|down [-dir directory] [-port n]"
	if len(args) == 0 {
		return errors.New(usage)
	}
	flags := flag.NewFlagSet("postgres", flag.ContinueOnError)
	dir := flags.String("dir", filepath.Join(os.TempDir(), fmt.Sprintf("millrace-postgres-%d", os.Getuid())), "`directory` for the server's data and log")
	// The default is below the ephemeral port range, to avoid conflicts with outgoing connections.
	port := flags.Int("port", 25432, "up: server port")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	absDir, err := filepath.Abs(*dir)
	if err != nil {
		return err
	}
	s, err := serverInDir(absDir)
	if err != nil {
		return err
	}
	switch args[0] {
	case "up":
		url, err := s.up(*port)
		if err != nil {
			return err
		}
		fmt.Printf("export MILLRACE_POSTGRES=%s\n", url)
		return nil
	case "kill":
		return s.kill()
	case "stop":
		return s.control("stop", "-m", "fast")
	case "start": // a restart reuses the previous options
		return s.control("restart", "-l", s.filePath("log"))
	case "backup":
		return s.replaceWhileStopped("backup", "data", false)
	case "restore", "promote":
		return s.replaceWhileStopped("data", "backup", args[0] == "promote")
	case "down":
		return s.down()
	}
	return errors.New(usage)
}
