// Flink (not for users) starts and stops Apache Flink and Apache Beam's job service for tests. They are reachable only from this
// machine.
//
//	go run ./testing/services/flink up
//	export MILLRACE_TEST_ENGINE=localhost:28099
//	go test ./runners/distributed
//	go run ./testing/services/flink down
//
// It requires Java 25 and Maven, which downloads Flink and Beam (190 MB) into the user's cache directory on first
// use. The up command is idempotent and returns when the job service is ready, after about seven seconds.
//
// By default everything runs in one process. With -cluster, the job manager, two task managers and the job service
// are separate processes, and up also prints the variables that the failure tests need:
//
//	go run ./testing/services/flink up -cluster
//	go run ./testing/services/flink kill taskmanager1
//	go run ./testing/services/flink up -cluster
//	go run ./testing/services/flink down
//
// The kill command simulates a machine failure of jobmanager, taskmanager1, taskmanager2 or jobservice, and up
// restarts missing processes. The job manager persists only checkpoints, so killing it ends its jobs.
//
// With -jar, the cluster runs one job in standalone application mode, and recovers it after the job manager is killed.
// The run command instead submits a jar to a running -cluster, as "flink run --detached" does.
//
// With -hosts, the second task manager runs in a Linux network namespace that simulates a separate host. The "part"
// command partitions the network, and the "join" command heals the partition. The -hosts flag requires root, and makes
// the job manager reachable from other machines:
//
//	go run ./testing/services/flink up -cluster -hosts
//	go run ./testing/services/flink part
//	go run ./testing/services/flink join
//
// Invariant: it stops only processes that were started with the same -dir, and writes only to -dir and the cache
// directory.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/internal/testutil/flink"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "flink:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	const usage = "usage: go run ./testing/services/flink up|down|kill|run|part|join [-dir directory] [-port n] [-version v] [-cluster] [-jar path] [-savepoint path] [-hosts] [-install-beam] [-taskmanagers n] [-slots n] [-clean] [process...]"
	if len(args) == 0 {
		return errors.New(usage)
	}
	flags := flag.NewFlagSet("flink", flag.ContinueOnError)
	dir := flags.String("dir", filepath.Join(os.TempDir(), fmt.Sprintf("millrace-flink-%d", os.Getuid())), "`directory` for logs, checkpoints and PID files")
	port := flags.Int("port", 28099, "job service port; with -cluster, the next two ports are Flink's REST and job manager ports")
	version := flags.String("version", flink.DefaultVersion, "up: the `version` of Flink, for which Beam must have a runner")
	separate := flags.Bool("cluster", false, "up: start each component as a separate process")
	hosts := flags.Bool("hosts", false, "up -cluster: run the second task manager on a simulated separate host")
	installBeam := flags.Bool("install-beam", false, "up -cluster: put Beam on Flink's class path, so that jobs start in seconds")
	managers := flags.Int("taskmanagers", 2, "up -cluster: number of task managers")
	slots := flags.Int("slots", 4, "up -cluster: number of task slots per task manager")
	jar := flags.String("jar", "", "up: run the jar at this absolute `path` in application mode, with ZooKeeper at -port; run: the jar to submit")
	savepoint := flags.String("savepoint", "", "up -jar, run: the `path` of a savepoint to restore")
	clean := flags.Bool("clean", false, "down: remove the directory")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	absDir, err := filepath.Abs(*dir)
	if err != nil {
		return err
	}
	local := flink.Local{Dir: absDir, Port: *port, Version: *version}
	c := flink.Cluster{Dir: absDir, Port: *port, Version: *version, TaskManagers: *managers, Slots: *slots, Hosts: *hosts, InstallBeam: *installBeam, Jar: *jar, Savepoint: *savepoint}
	switch args[0] {
	case "up":
		if *jar != "" {
			return c.Up()
		}
		if *separate {
			err = c.Up()
		} else {
			err = local.Up()
		}
		if err != nil {
			return err
		}
		fmt.Printf("export MILLRACE_TEST_ENGINE=localhost:%d\nexport MILLRACE_TEST_FLINK_DIR=%s\n", *port, absDir)
		if *separate {
			jars, err := flink.FetchJars(*version)
			if err != nil {
				return err
			}
			fmt.Printf("export MILLRACE_TEST_FLINK=localhost:%d\nexport MILLRACE_TEST_FLINK_VERSION=%s\n", *port+1, *version)
			fmt.Printf("export MILLRACE_TEST_FLINK_JARS=%q\nexport MILLRACE_TEST_FLINK_HAS_BEAM=%t\n", jars, *installBeam)
		}
		if *hosts {
			fmt.Printf("export MILLRACE_TEST_FLINK_HOST=%s\n", flink.SecondHostNamespace)
		}
		return nil
	case "run":
		return c.Run(os.Stdout)
	case "part":
		return flink.PartitionNetwork()
	case "join":
		return flink.HealNetwork()
	case "kill":
		for _, name := range flags.Args() {
			if err := c.Kill(name); err != nil {
				return err
			}
		}
		return nil
	case "down":
		if err := errors.Join(local.Down(), c.Down()); err != nil || !*clean {
			return err
		}
		return os.RemoveAll(absDir)
	}
	return errors.New(usage)
}
