// Kafka (not for users) starts and stops an Apache Kafka broker for tests. The broker has no authentication, so it listens on loopback;
// -host selects another address, for use with network namespaces. With -nodes 2, partitions can move between brokers.
// With -replicas 2, the cluster also survives the loss of the second broker. The kill command sends SIGKILL to the
// broker selected by -node, and the up command starts it again. The restart command stops one broker gracefully and
// starts it again. The first broker is also the only controller.
//
//	go run ./testing/services/kafka up
//	export MILLRACE_KAFKA=127.0.0.1:29092
//	go test ./io/kafkaio/...
//	go run ./testing/services/kafka down
//
// With -secure, a second listener requires TLS, a client certificate and SCRAM-SHA-512, and denies whatever no ACL
// allows. Tests create users and ACLs through the first listener, and issue certificates with ca.pem in -dir.
//
// It requires Java 25 and Maven, which downloads the broker (43 MB) into the user's cache directory on first use.
// The up command is idempotent and returns when the broker is ready, after about four seconds. The down command
// stops the broker and keeps its data, unless -clean is set.
//
// Invariant: it stops only processes that were started with the same -dir, and writes only to -dir and the cache
// directory.
package main

import (
	"cmp"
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
	const usage = "usage: go run ./testing/services/kafka up|down|kill|restart [-dir directory] [-version v] [-host address] [-port n] [-nodes n] [-replicas n] [-node n] [-secure] [-clean]"
	if len(args) == 0 {
		return errors.New(usage)
	}
	flags := flag.NewFlagSet("kafka", flag.ContinueOnError)
	dir := flags.String("dir", filepath.Join(os.TempDir(), fmt.Sprintf("millrace-kafka-%d", os.Getuid())), "`directory` for the data, log and PID file")
	// The default is below the ephemeral port range, to avoid conflicts with outgoing connections.
	port := flags.Int("port", 29092, "broker port; the controller and further nodes use the following ports")
	host := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	flags.TextVar(&host, "host", host, "up: the IPv4 `address` at which the brokers listen")
	version := flags.String("version", defaultVersion, "up, restart: the `version` of Kafka")
	nodes := flags.Int("nodes", 1, "up, kill, restart: number of brokers")
	node := flags.Int("node", 0, "kill, restart: the broker, counted from 1 (default: the last)")
	replicas := flags.Int("replicas", 1, "up: replication factor of new topics")
	secure := flags.Bool("secure", false, "up: add a listener that requires a client certificate and SCRAM, and enforces ACLs")
	clean := flags.Bool("clean", false, "down: remove the directory")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if !host.Is4() || host.IsUnspecified() {
		return fmt.Errorf("-host is %s, but must be a specific IPv4 address of this machine", host)
	}
	if *replicas < 1 || *replicas > *nodes {
		return fmt.Errorf("-replicas is %d, but must be between 1 and -nodes (%d)", *replicas, *nodes)
	}
	if *secure && *nodes > 1 {
		return errors.New("-secure supports only one node")
	}
	absDir, err := filepath.Abs(*dir)
	if err != nil {
		return err
	}
	if *node = cmp.Or(*node, *nodes); *node < 1 || *node > *nodes {
		return fmt.Errorf("-node is %d, but must be between 1 and -nodes (%d)", *node, *nodes)
	}
	brokers := clusterBrokers(absDir, host, *port, *nodes, *replicas)
	for i := range brokers {
		brokers[i].version, brokers[i].secure = *version, *secure
	}
	switch args[0] {
	case "up":
		for _, b := range brokers {
			if err := b.up(); err != nil {
				return err
			}
		}
		fmt.Printf("export MILLRACE_KAFKA=%s\n", brokers[0].address())
		if *secure {
			brokers[0].printSecureVariables()
		}
		return nil
	case "kill":
		return brokers[*node-1].service().Kill()
	case "restart":
		if err := brokers[*node-1].down(); err != nil {
			return err
		}
		return brokers[*node-1].up()
	case "down":
		const maxNodes = 10 // maximum number of nodes; nodes that are not running are skipped
		for _, b := range slices.Backward(clusterBrokers(absDir, host, *port, maxNodes, *replicas)) {
			if err := b.down(); err != nil {
				return err
			}
		}
		if *clean {
			return os.RemoveAll(absDir)
		}
		return nil
	}
	return errors.New(usage)
}
