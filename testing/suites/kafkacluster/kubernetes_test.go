//go:build unix

package kafkacluster

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

const ordersProgram, ordersTopic = "orders", "orders"

// runOrdersProgram is the program that the Deployment in the Kafka runner's documentation runs.
func runOrdersProgram(args []string) int {
	return millrace.Program{Flags: flag.NewFlagSet(ordersProgram, flag.ContinueOnError), Build: func(p *model.Pipeline) error {
		records := kafkaio.Read(p, kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: brokers()}, Topics: []string{ordersTopic}, Start: kafkaio.Earliest()})
		transforms.ForEach(records, func(kafkaio.Record) {})
		return nil
	}}.Run(args, os.Stdout, os.Stderr)
}

// A manifest is the documentation section that contains the Kubernetes Deployment.
type manifest struct {
	t    *testing.T
	text string
}

// find returns the text matched by the first capture group of pattern.
func (m manifest) find(pattern string) string {
	m.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(m.text)
	if found == nil {
		m.t.Fatalf("the Deployment contains no match for %s", pattern)
	}
	return found[1]
}

// args returns the container's arguments. It checks that each address and path is consistent with the rest of the
// manifest, and replaces it with a local value for the test.
func (m manifest) args(token string) (args []string) {
	m.t.Helper()
	if err := json.Unmarshal([]byte(m.find(`args: (.*)`)), &args); err != nil {
		m.t.Fatal(err)
	}
	for there, here := range map[string]string{
		"-brokers=" + m.find("the brokers are at `(.*?)`"):                                   "-brokers=" + brokers()[0],
		"-status=:" + m.find(`name: status, containerPort: (\d+)`):                           "-status=127.0.0.1:0",
		"-status-token-file=" + m.find(`mountPath: ([^,]*)`) + "/" + m.find("a key `(.*?)`"): "-status-token-file=" + token,
	} {
		i := slices.Index(args, there)
		if i < 0 {
			m.t.Fatalf("the arguments %q lack %s", args, there)
		}
		args[i] = here
	}
	return args
}

func readManifest(t *testing.T) manifest {
	t.Helper()
	page, err := os.ReadFile("../../../docs/runners/kafka-runner.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "## On Kubernetes")
	return manifest{t, text}
}

func TestDocumentedDeploymentMatchesTheProgram(t *testing.T) {
	m, folder := readManifest(t), t.TempDir()
	token := filepath.Join(folder, "token")
	if err := os.WriteFile(token, []byte("sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, ordersTopic))
	t.Cleanup(cluster.Close)
	t.Setenv("MILLRACE_KAFKA", cluster.ListenAddrs()[0])
	cl := connect(t, kgo.DefaultProduceTopic(ordersTopic))
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("one"), kgo.StringRecord("two")).FirstErr(); err != nil {
		t.Fatal(err)
	}

	p := start(t, filepath.Join(folder, "log"), append([]string{ordersProgram}, m.args(token)...)...)
	until := func(what string, holds func() bool) {
		t.Helper()
		for began := time.Now(); !holds(); time.Sleep(10 * time.Millisecond) {
			if p.mustRun(t); time.Since(began) > progressTimeout/3 {
				p.fatal(t, "timed out waiting until "+what)
			}
		}
	}
	var server string
	until("the log names the server", func() bool {
		server = regexp.MustCompile(`http://127\.0\.0\.1:\d+/`).FindString(p.output(t))
		return server != ""
	})
	for probe, route := range map[string]string{"livenessProbe": "healthz", "readinessProbe": "readyz"} {
		m.find(probe + `:\s+httpGet: {path: /(` + route + `), port: status}`)
		until(probe+" succeeds", func() bool { return probeStatus(t, server+route) == http.StatusOK })
	}
	m.find(`query: >-\s+(` + regexp.QuoteMeta(scalingQuery) + `)\n`)
	until("the scaler sees no backlog", func() bool {
		backlog, ok := scrapeBacklog(t, []*process{p})
		return ok && backlog == 0
	})
	p.signal(syscall.SIGTERM)
	p.mustEndWell(t)

	// A graceful stop waits up to 10 s each for long-running work, the last transaction and user code, and then waits for
	// the consumer group.
	if grace, _ := strconv.Atoi(m.find(`terminationGracePeriodSeconds: (\d+)`)); grace < 60 {
		t.Errorf("a member may need more than %d s to stop", grace)
	}
	m.find(fmt.Sprintf(`scaleTargetRef: {name: (%s)}`, m.find(`kind: Deployment\s+metadata:\s+name: (.*)`)))
}

// probeStatus sends a request the way the kubelet does, addressed to the pod's IP and without a token. It returns the HTTP
// status.
func probeStatus(t *testing.T, url string) (status int) {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host = "192.0.2.1:8080" // sets only the Host header; the request still goes to url
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}
