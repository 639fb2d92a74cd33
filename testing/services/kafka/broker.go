package main

import (
	_ "embed"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/template"
	"time"

	"github.com/millrace/millrace/internal/testutil/jvm"
)

//go:embed pom.xml
var pom string

//go:embed server.properties.tmpl
var serverPropertiesTemplate string

const defaultVersion = "4.4.0"

// A broker is a node of the cluster identified by -dir and -port. It may or may not be running.
type broker struct {
	dir               string
	version           string
	nodeID            int // 1-based
	host              netip.Addr
	port              int
	controllerPort    int // the port of the first node's controller
	replicationFactor int // replication factor
	secure            bool
}

// clusterBrokers returns the first n nodes of the cluster in dir.
func clusterBrokers(dir string, host netip.Addr, port, n, replicas int) []broker {
	nodes := []broker{{dir: dir, nodeID: 1, host: host, port: port, controllerPort: port + 1, replicationFactor: replicas}}
	for i := 2; i <= n; i++ {
		nodes = append(nodes, broker{dir: filepath.Join(dir, fmt.Sprint("node-", i)), nodeID: i, host: host, port: port + i, controllerPort: port + 1, replicationFactor: replicas})
	}
	return nodes
}

func (b broker) address() string             { return fmt.Sprintf("%s:%d", b.host, b.port) }
func (b broker) filePath(name string) string { return filepath.Join(b.dir, name) }

func (b broker) service() jvm.Service {
	return jvm.Service{Name: "the broker", Dir: b.dir, Mark: b.filePath("server.properties"), Ready: "Kafka Server started", Limit: time.Minute}
}

// up starts the broker and waits until it is ready.
func (b broker) up() error {
	s := b.service()
	if _, ok := s.Running(); !ok {
		if c, err := net.DialTimeout("tcp", b.address(), time.Second); err == nil {
			c.Close()
			return fmt.Errorf("another process is listening on %s; stop it, or choose another -port", b.address())
		}
	}
	jars, err := jvm.DownloadJars("kafka-"+b.version, []byte(strings.Replace(pom, "${kafka}", b.version, 1)))
	if err != nil {
		return err
	}
	if err := b.formatStorage(jars); err != nil {
		return err
	}
	return s.Up("-Xms256m", "-Xmx768m", "-XX:+UseG1GC", "-cp", jars+"/*", "kafka.Kafka", b.filePath("server.properties"))
}

// down stops the broker and waits for it to exit.
func (b broker) down() error { return b.service().Down() }

// formatStorage writes the broker's configuration and formats its storage, unless it is already formatted.
func (b broker) formatStorage(jars string) error {
	if err := os.MkdirAll(b.dir, 0o755); err != nil {
		return err
	}
	if b.secure {
		if err := b.writeCertificates(); err != nil {
			return err
		}
	}
	f, err := os.Create(b.filePath("server.properties"))
	if err != nil {
		return err
	}
	err = template.Must(template.New("").Parse(serverPropertiesTemplate)).Execute(f, map[string]any{
		"Node": b.nodeID, "Host": b.host, "Port": b.port, "Controller": b.controllerPort, "Data": b.filePath("data"), "Replicas": b.replicationFactor,
		"Secure": b.secure, "SecurePort": b.securePort(), "Authority": b.filePath("ca.pem"), "Certificate": b.filePath("broker.pem"),
	})
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if _, err := os.Stat(b.filePath("data/meta.properties")); err == nil {
		return nil
	}
	const cluster = "bWlsbHJhY2Utb2YtdGVzdA" // cluster ID, shared by all nodes
	out, err := exec.Command("java", "-cp", jars+"/*", "kafka.tools.StorageTool", "format", "-t", cluster, "-c", b.filePath("server.properties")).CombinedOutput()
	if err != nil {
		return fmt.Errorf("formatting %s: %w\n%s", b.filePath("data"), err, out)
	}
	return nil
}
