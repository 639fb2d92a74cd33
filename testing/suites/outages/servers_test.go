//go:build linux

package outages

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The ports are below the ephemeral range. SeaweedFS takes eight from weedPort on, and the jobs one each from statusPort on.
const postgresPort, kafkaPort, weedPort, inboxPort, statusPort = 26532, 26592, 26540, 26550, 26551

func addressOf(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// A server keeps its data while it is stopped.
type server struct{ stop, start func() }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) || t.Failed() {
			t.Fatal(err)
		}
		time.Sleep(250 * time.Millisecond)
	}
}

// controller returns a function that runs a subcommand of a program in testing/services.
func controller(t *testing.T, program string, port int) func(subcommand string) string {
	dir, err := os.MkdirTemp("", program) // PostgreSQL's user cannot enter the test's directory
	must(t, err)
	run := func(subcommand string) string {
		cmd := exec.Command(filepath.Join(*programs, program), subcommand, "-dir", dir, "-port", fmt.Sprint(port))
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		must(t, err)
		return strings.TrimSpace(string(out))
	}
	t.Cleanup(func() {
		run("down")
		os.RemoveAll(dir)
	})
	return run
}

func startPostgres(t *testing.T) (_ server, url string) {
	run := controller(t, "postgres", postgresPort)
	_, url, _ = strings.Cut(run("up"), "=")
	return server{stop: func() { run("stop") }, start: func() { run("start") }}, url
}

func startKafka(t *testing.T) server {
	run := controller(t, "kafka", kafkaPort)
	run("up")
	client, err := kgo.NewClient(kgo.SeedBrokers(addressOf(kafkaPort)))
	must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 2, 1, nil, "events")
	must(t, err)
	return server{stop: func() { run("kill") }, start: func() { run("up") }}
}

func startObjectStore(t *testing.T) server {
	dir := t.TempDir()
	const identities = `{"identities": [{"name": "writer", "credentials": [{"accessKey": "writer", "secretKey": "secret"}], "actions": ["Admin", "Read", "List", "Write"]}]}`
	must(t, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600))
	args := []string{
		"weed", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=40", "-volume.minFreeSpace=0",
		"-s3", "-s3.ip.bind=127.0.0.1", "-s3.config=s3.json", "-s3.port.iceberg=0", "-filer.localSocket=" + dir + "/f", "-s3.localSocket=" + dir + "/s",
	}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, weedPort+i), fmt.Sprintf("-%s.port.grpc=%d", part, weedPort+4+i))
	}
	p := startProcess(t, "weed", dir, nil, args)
	eventually(t, func() error {
		_, _, err := get(weedPort, "/")
		return err
	})
	shell := exec.CommandContext(t.Context(), "weed", "shell", fmt.Sprintf("-master=%s.%d", addressOf(weedPort+1), weedPort+5))
	shell.Stdin = strings.NewReader("s3.bucket.create -name files\n")
	must(t, shell.Run())
	return server{stop: p.kill, start: p.start}
}

// A process can be killed and started again. A failed test shows the end of its log.
type process struct {
	t         *testing.T
	name, dir string
	env, args []string
	log       *os.File
	cmd       *exec.Cmd
	exited    chan struct{}
	peakKiB   int64
}

func startProcess(t *testing.T, name, dir string, env, args []string) *process {
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	p := &process{t: t, name: name, dir: dir, env: env, args: args, log: log}
	p.start()
	t.Cleanup(func() {
		p.kill()
		log.Close()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("the log of %s:\n%s", name, text[max(0, len(text)-3000):])
		}
	})
	return p
}

func (p *process) start() {
	p.cmd = exec.Command(p.args[0], p.args[1:]...)
	p.cmd.Dir = p.dir
	p.cmd.Env = p.env
	p.cmd.Stderr = p.log
	must(p.t, p.cmd.Start())
	p.exited = make(chan struct{})
	go func() {
		defer close(p.exited)
		p.cmd.Wait()
		if p.cmd.ProcessState.Exited() {
			p.t.Errorf("%s has ended: %v", p.name, p.cmd.ProcessState)
		}
	}()
}

func (p *process) kill() {
	p.cmd.Process.Kill()
	<-p.exited
	p.peakKiB = max(p.peakKiB, int64(p.cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss))
}

var client = http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}

func get(port int, route string) (status int, body string, err error) {
	response, err := client.Get("http://" + addressOf(port) + route)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, string(text), err
}
