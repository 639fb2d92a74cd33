// Kafka starts and stops an Apache Kafka broker for tests. Only this machine can reach it, unless
// -host names another address: that is for network namespaces, since the broker asks for no password. With
// -nodes 2, there are two, so that a partition can move. With -replicas 2, both have each partition,
// so that the second may die: kill ends the last of -nodes with SIGKILL, and up starts it again.
//
//	go run ./testing/services/kafka up
//	export MILLRACE_KAFKA=127.0.0.1:29092
//	go test ./io/kafkaio/...
//	go run ./testing/services/kafka down
//
// It needs Java 17 and Maven. Maven copies the broker (43 MB) into the user's cache
// folder, once. Up returns when the broker answers, after about four seconds. If the
// broker runs already, up does nothing. Down stops the broker, and keeps its data for the
// next up, unless -clean is given.
//
// The invariant: it stops only the process that an up with the same -dir started, and
// writes only to -dir and the cache folder.
package main

import (
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "kafka:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	const usage = "usage: go run ./testing/services/kafka up|down|kill [-dir folder] [-host address] [-port n] [-nodes n] [-replicas n] [-clean]"
	if len(args) == 0 {
		return errors.New(usage)
	}
	flags := flag.NewFlagSet("kafka", flag.ContinueOnError)
	dir := flags.String("dir", filepath.Join(os.TempDir(), fmt.Sprintf("millrace-kafka-%d", os.Getuid())), "the `folder` of its data, its log and its process id")
	// Below the ports that systems give to connections, one of which may have it for a while.
	port := flags.Int("port", 29092, "the port of the broker; the one after it is the controller's, and then come those of further nodes")
	host := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	flags.TextVar(&host, "host", host, "up: the IPv4 `address` at which the brokers listen")
	nodes := flags.Int("nodes", 1, "up, kill: how many brokers there are")
	replicas := flags.Int("replicas", 1, "up: how many brokers have each partition of a new topic")
	clean := flags.Bool("clean", false, "down: remove the folder")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if !host.Is4() || host.IsUnspecified() {
		return fmt.Errorf("-host is %s, and must be one IPv4 address of this machine", host)
	}
	if *replicas < 1 || *replicas > *nodes {
		return fmt.Errorf("-replicas is %d, and must be from 1 to -nodes, which is %d", *replicas, *nodes)
	}
	folder, err := filepath.Abs(*dir)
	if err != nil {
		return err
	}
	switch args[0] {
	case "up":
		brokers := cluster(folder, host, *port, *nodes, *replicas)
		for _, b := range brokers {
			if err := b.up(); err != nil {
				return err
			}
		}
		fmt.Printf("export MILLRACE_KAFKA=%s\n", brokers[0].address())
		return nil
	case "kill":
		return cluster(folder, host, *port, *nodes, *replicas)[*nodes-1].service().Kill()
	case "down":
		const most = 10 // nodes; those that do not run are left alone
		for _, b := range slices.Backward(cluster(folder, host, *port, most, *replicas)) {
			if err := b.down(); err != nil {
				return err
			}
		}
		if *clean {
			return os.RemoveAll(folder)
		}
		return nil
	}
	return errors.New(usage)
}
