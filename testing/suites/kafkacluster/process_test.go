//go:build unix

package kafkacluster

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// programVariable is the environment variable that makes the test binary run a pipeline program instead of the tests.
const programVariable = "MILLRACE_MEMBERS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) != "" {
		go func() { // exit when the test closes stdin, so that no worker outlives the test
			_, _ = os.Stdin.Read(make([]byte, 1))
			os.Exit(1)
		}()
		switch os.Args[1] {
		case heavyProgram:
			os.Exit(runHeavyProgram(os.Args[2:]))
		case largeProgram:
			os.Exit(runLargeProgram(os.Args[2:]))
		case limitedProgram:
			os.Exit(runLimitedProgram(os.Args[2:]))
		case ordersProgram:
			os.Exit(runOrdersProgram(os.Args[2:]))
		}
		os.Exit(program(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// A process is a subprocess that runs a pipeline program.
type process struct {
	cmd   *exec.Cmd
	log   string
	ended chan struct{}
	wakes time.Time // when the process's latest pause ends
}

func start(t testing.TB, log string, args ...string) *process {
	t.Helper()
	f, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	p := &process{cmd: exec.Command(os.Args[0], args...), log: log, ended: make(chan struct{})}
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = append(os.Environ(), programVariable+"=1"), f, f
	if _, err := p.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.ended)
		_ = p.cmd.Wait() // the result is in ProcessState
	}()
	t.Cleanup(p.kill)
	return p
}

// signal sends s to the process. It has no effect if the process has exited.
func (p *process) signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

func (p *process) kill() {
	p.signal(syscall.SIGKILL)
	<-p.ended
}

func (p *process) pause(d time.Duration) {
	p.signal(syscall.SIGSTOP)
	p.wakes = time.Now().Add(d)
	time.AfterFunc(d, func() { p.signal(syscall.SIGCONT) })
}

func (p *process) output(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(p.log)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (p *process) works(t testing.TB) bool { return strings.Contains(p.output(t), committedMessage) }

// fatal fails the test and prints the tail of the process's log.
func (p *process) fatal(t testing.TB, what string) {
	t.Helper()
	text := p.output(t)
	t.Fatalf("%s; the end of %s:\n%s", what, p.log, text[max(0, len(text)-3000):])
}

func (p *process) mustRun(t testing.TB) {
	t.Helper()
	select {
	case <-p.ended:
		p.fatal(t, "a worker exited unexpectedly with "+p.cmd.ProcessState.String())
	default:
	}
}

func (p *process) mustEndWell(t testing.TB) {
	t.Helper()
	select {
	case <-p.ended:
	case <-time.After(progressTimeout):
		p.signal(syscall.SIGQUIT) // dump the process's stack traces
		<-p.ended
	}
	if !p.cmd.ProcessState.Success() {
		p.fatal(t, "a process failed: "+p.cmd.ProcessState.String())
	}
}
