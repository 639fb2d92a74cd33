package queues

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

var (
	kills       = flag.Int("kills", 4, "how many times the program is killed")
	serverKills = flag.Int("server-kills", 1, "how many times the server is killed")
)

// sources are the inputs of the programs in the kill tests.
var sources = map[string]func() source.Source[message.Message]{
	"nats": natsSource, "mqtt": mqttSource, "rabbit": rabbitSource, "sqs": sqsSource, "google": googleSource,
}

// TestMain also runs the subprocesses, whose role and directory are in the environment.
func TestMain(m *testing.M) {
	role, dir := os.Getenv("QUEUES_ROLE"), os.Getenv("QUEUES_DIR")
	switch role {
	case "":
		useLocalClouds()
		os.Exit(m.Run())
	case "nats-server":
		serveNATS(dir)
	case "nats-node":
		serveNATSNode(dir)
	default:
		_, err := millrace.Run(context.Background(), copying(sources[role](), dir), jobOptions(dir))
		fmt.Fprintln(os.Stderr, "the job ended:", err)
		os.Exit(1)
	}
}

func subprocess(role, dir string) *exec.Cmd {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "QUEUES_ROLE="+role, "QUEUES_DIR="+dir)
	return cmd
}

// copying returns a pipeline that writes each message as a line.
func copying(src source.Source[message.Message], dir string, more ...model.Option) *model.Pipeline {
	p := new(model.Pipeline)
	textio.Write(message.Read(p, src, message.Options[string]{Codec: message.Text()}, more...), filepath.Join(dir, "out", "lines"), textio.WriteOptions{})
	return p
}

func jobOptions(dir string) millrace.Options {
	return millrace.Options{Parallelism: 1, StateDir: filepath.Join(dir, "state"), CheckpointEvery: 50 * time.Millisecond}
}

func committed(t testing.TB, dir string) (lines []string) {
	names, err := filepath.Glob(filepath.Join(dir, "out", "lines*"))
	must(t, err)
	for _, name := range names {
		data, err := os.ReadFile(name)
		must(t, err)
		lines = append(lines, strings.Fields(string(data))...)
	}
	return lines
}

// startCopying runs the pipeline in this process, and returns a function that stops it.
func startCopying(t testing.TB, src source.Source[message.Message], dir string) (stop func()) {
	job, err := millrace.Start(t.Context(), copying(src, dir), jobOptions(dir))
	must(t, err)
	t.Cleanup(func() { <-job.Done() })
	return func() {
		job.Stop()
		if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
	}
}

// failure returns the error of a job that cannot read src.
func failure(t *testing.T, src source.Source[message.Message]) string {
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	opts := jobOptions(dir)
	opts.Restart = restart.None{}
	_, err := millrace.Run(ctx, copying(src, dir), opts)
	return fmt.Sprint(err)
}

func write(ctx context.Context, s sink.Sink[string], values []string) error {
	var p model.Pipeline
	transforms.Write(transforms.Create(&p, values...), s)
	_, err := millrace.Run(ctx, &p, millrace.Options{Parallelism: 1})
	return err
}

func events(from, n int) (list []string) {
	for i := range n {
		list = append(list, "e"+strconv.Itoa(from+i))
	}
	return list
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// A process is a program or server that can be killed and restarted.
type process struct {
	t       testing.TB
	command func() *exec.Cmd
	address string // if set, start waits until this address accepts connections
	log     string
	cmd     *exec.Cmd
}

func startProcess(t testing.TB, address string, command func() *exec.Cmd) *process {
	p := &process{t: t, command: command, address: address, log: filepath.Join(t.TempDir(), "log")}
	t.Cleanup(func() {
		if p.kill(); t.Failed() {
			log := p.output()
			t.Logf("output of %s:\n%s", command().Path, log[max(0, len(log)-3000):])
		}
	})
	p.start()
	return p
}

func (p *process) output() string {
	log, _ := os.ReadFile(p.log)
	return string(log)
}

func (p *process) start() {
	if p.address != "" { // never test against a server that something else started
		l, err := net.Listen("tcp", p.address)
		must(p.t, err)
		l.Close()
	}
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o666)
	must(p.t, err)
	defer log.Close()
	cmd := p.command()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setpgid: true}
	must(p.t, cmd.Start())
	if p.cmd = cmd; p.address != "" {
		eventually(p.t, "a server at "+p.address, p.listening)
	}
}

func (p *process) listening() bool {
	conn, err := net.Dial("tcp", p.address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func (p *process) kill() {
	if p.cmd == nil {
		return
	}
	_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // fails if the process has already exited
	_ = p.cmd.Wait()
	if p.cmd = nil; p.address != "" {
		eventually(p.t, "the server to end", func() bool { return !p.listening() })
	}
}

func (p *process) restart() {
	p.kill()
	p.start()
}

func executable(t testing.TB, variable, example string) string {
	if os.Getenv(variable) == "" {
		t.Skipf("enable with %s=%s", variable, example)
	}
	return os.Getenv(variable)
}

// A killTest kills a program and its server with SIGKILL while messages are in flight. Each message that the server
// acknowledged must be committed exactly once.
type killTest struct {
	source  string
	batch   int                  // messages per kill
	publish func([]string) error // returns once the server has acknowledged the messages
	// restartServer is nil for an emulator that has no storage.
	restartServer func()
	// drained reports whether the server has no messages left to redeliver.
	drained func() bool
	// drainEvery, if not 0, is the number of kills after which the test waits for drained to return true. This bounds the
	// backlog.
	drainEvery int
}

func (k killTest) run(t *testing.T) {
	dir := t.TempDir()
	program := startProcess(t, "", func() *exec.Cmd { return subprocess(k.source, dir) })
	var want []string
	publish := func(n int) error {
		batch := events(len(want), n)
		want = append(want, batch...)
		return k.publish(batch)
	}
	progress := func() {
		files := func() int {
			names, _ := filepath.Glob(filepath.Join(dir, "out", "lines*"))
			return len(names)
		}
		before := files()
		must(t, publish(1))
		eventually(t, "a commit", func() bool { return files() > before })
	}
	serverKilled := 0
	for i := range *kills {
		// Three of four kills happen while the program is receiving messages; the others happen during recovery.
		if i%4 != 3 {
			progress()
		}
		if k.drainEvery > 0 && i%k.drainEvery == 0 {
			eventually(t, "the backlog", k.drained)
		}
		for ; k.restartServer != nil && serverKilled**kills < (i+1)**serverKills; serverKilled++ {
			progress()
			must(t, publish(k.batch))
			k.restartServer()
			progress() // the program must reconnect by itself
		}
		published := make(chan error)
		go func() { published <- publish(k.batch) }()
		time.Sleep(rand.N(60 * time.Millisecond))
		program.restart()
		must(t, <-published)
	}
	eventually(t, "all messages", func() bool { return len(slices.Compact(slices.Sorted(slices.Values(committed(t, dir))))) >= len(want) })
	eventually(t, "redeliveries", k.drained)
	must(t, publish(1)) // this message arrives after all redeliveries
	eventually(t, "the last message", func() bool { return slices.Contains(committed(t, dir), want[len(want)-1]) })
	program.kill()
	sameElements(t, committed(t, dir), want)
	t.Logf("%d messages committed exactly once; %d kills of the program (%d restores), %d of the server",
		len(want), *kills, strings.Count(program.output(), "restoring from a checkpoint"), serverKilled)
}

func sameElements(t testing.TB, got, want []string) {
	t.Helper()
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		t.Fatalf("got %d messages, %d of them distinct; want %d", len(got), len(slices.Compact(got)), len(want))
	}
}

// writeWithoutCommit returns the error with which a sink keeps a value out of the checkpoint.
func writeWithoutCommit(t testing.TB, s sink.Sink[string], value string) error {
	w, err := s.Open(t.Context(), sink.Shard{})
	must(t, err)
	defer w.Close()
	return w.Write(t.Context(), &value, new(model.Meta))
}
