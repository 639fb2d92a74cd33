// Package sqljob runs SQL scripts in child processes of a test binary, so that tests can stop and restart them.
package sqljob

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/certs"
)

const childVariable = "MILLRACE_TEST_SQL_JOB"

// Main runs the tests, or the command if this process is a job.
func Main(m *testing.M, command func()) {
	if os.Getenv(childVariable) != "" {
		command()
	}
	os.Exit(m.Run())
}

// A Job is a running script.
type Job struct {
	t     testing.TB
	cmd   *exec.Cmd
	log   string
	ended chan struct{}
}

// Start runs a script with the given flags.
func Start(t testing.TB, script string, flags ...string) *Job {
	t.Helper()
	return StartProgram(t, os.Args[0], script, flags...)
}

// StartProgram is like Start, with another program that has the flags of millrace sql.
func StartProgram(t testing.TB, program, script string, flags ...string) *Job {
	t.Helper()
	j := &Job{t, exec.Command(program, append(flags, script)...), filepath.Join(t.TempDir(), "log"), make(chan struct{})}
	log, err := os.Create(j.log)
	Must(t, err)
	defer log.Close()
	j.cmd.Env, j.cmd.Stdout, j.cmd.Stderr = append(os.Environ(), childVariable+"=1"), log, log
	Must(t, j.cmd.Start())
	go func() {
		_ = j.cmd.Wait() // Wait reports the exit code
		close(j.ended)
	}()
	t.Cleanup(j.Kill)
	return j
}

// Serve starts a script with a state directory and a status server.
func Serve(t testing.TB, script, stateDir string, flags ...string) *Job {
	t.Helper()
	return Start(t, script, append(flags, "-state-dir", stateDir, "-checkpoint-every", "100ms", "-status", "127.0.0.1:0")...)
}

// Run runs a script to its end, and returns its output. The test fails if the script does.
func Run(t testing.TB, script string, flags ...string) string {
	t.Helper()
	j := Start(t, script, append(flags, "-format", "csv")...)
	if j.Wait() != 0 {
		t.Fatalf("the script failed:\n%s", j.Output())
	}
	return j.Output()
}

// Fails checks that the job fails with an output that has each of the texts.
func (j *Job) Fails(texts ...string) *Job {
	j.t.Helper()
	if j.Wait() == 0 {
		j.t.Fatalf("the script succeeded:\n%s", j.Output())
	}
	Contains(j.t, j.Output(), texts...)
	return j
}

// Wait returns the exit code.
func (j *Job) Wait() int {
	j.t.Helper()
	select {
	case <-j.ended:
	case <-time.After(time.Minute):
		j.t.Fatalf("the job has not ended:\n%s", j.Output())
	}
	return j.cmd.ProcessState.ExitCode()
}

// HasEnded reports whether the process has exited.
func (j *Job) HasEnded() bool {
	select {
	case <-j.ended:
		return true
	default:
		return false
	}
}

// TryStop is like Stop for a job that may fail, or have failed. It reports whether the job has stopped gracefully.
func (j *Job) TryStop() bool {
	j.t.Helper()
	_ = j.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	return j.Wait() == 0
}

// Stop stops the job gracefully.
func (j *Job) Stop() {
	j.t.Helper()
	if Must(j.t, j.cmd.Process.Signal(syscall.SIGTERM)); j.Wait() != 0 {
		j.t.Fatalf("stopping failed:\n%s", j.Output())
	}
}

// CPUTime returns the CPU time of a job that has ended.
func (j *Job) CPUTime() time.Duration {
	return j.cmd.ProcessState.UserTime() + j.cmd.ProcessState.SystemTime()
}

// ResidentMegabytes returns the current and the peak resident memory of a running job. It needs Linux.
func (j *Job) ResidentMegabytes() (now, peak float64) {
	j.t.Helper()
	status, err := os.ReadFile("/proc/" + strconv.Itoa(j.cmd.Process.Pid) + "/status")
	Must(j.t, err)
	read := func(field string) float64 {
		_, rest, _ := strings.Cut(string(status), field)
		kilobytes, err := strconv.ParseFloat(strings.Fields(rest)[0], 64)
		Must(j.t, err)
		return kilobytes / 1024
	}
	return read("VmRSS:"), read("VmHWM:")
}

// Kill crashes the job.
func (j *Job) Kill() {
	_ = j.cmd.Process.Kill() // it may have ended
	<-j.ended
}

// Output returns the standard output and the log so far.
func (j *Job) Output() string {
	text, _ := os.ReadFile(j.log) // Start has created it
	return string(text)
}

// Await waits until a function returns the wanted text.
func (j *Job) Await(want string, get func() string) {
	j.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		select {
		case <-j.ended:
			deadline = time.Time{}
		default:
		}
		if got := get(); got == want {
			return
		} else if time.Now().After(deadline) {
			j.t.Fatalf("got  %s\nwant %s\n%s", got, want, j.Output())
		}
	}
}

// AwaitOutput waits until the output has the given text.
func (j *Job) AwaitOutput(text string) {
	j.t.Helper()
	j.Await("true", func() string { return strconv.FormatBool(strings.Contains(j.Output(), text)) })
}

// Address waits for a line of the log with the given text and a local address, and returns the address.
func (j *Job) Address(line string) (address string) {
	j.t.Helper()
	pattern := regexp.MustCompile(line + `.*?(127\.0\.0\.1:[1-9]\d*)`)
	j.Await(line, func() string {
		if m := pattern.FindStringSubmatch(j.Output()); m != nil {
			address = m[1]
			return line
		}
		return ""
	})
	return address
}

// Get returns a page of the status server without its whitespace.
func (j *Job) Get(path string) string {
	j.t.Helper()
	response, err := http.Get("http://" + j.Address("status") + path)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // the caller compares it
	return strings.Join(strings.Fields(string(body)), "")
}

// AwaitRow waits until a row of a materialized view is the given JSON object.
func (j *Job) AwaitRow(path, want string) {
	j.t.Helper()
	j.Await(want, func() string {
		got := j.Get("/tables/" + path)
		if strings.Contains(got, want) {
			return want
		}
		return got
	})
}

// StopAndCheckSecret stops the job, and checks that its status pages, log and state directory lack a secret.
func (j *Job) StopAndCheckSecret(secret, stateDir string) {
	j.t.Helper()
	for _, path := range []string{"/", "/report", "/metrics", "/tables"} {
		Lacks(j.t, j.Get(path), secret)
	}
	j.Stop()
	Lacks(j.t, j.Output(), secret)
	size := 0
	Must(j.t, filepath.WalkDir(stateDir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if size += len(data); bytes.Contains(data, []byte(secret)) {
			j.t.Errorf("%s has the secret", path)
		}
		return err
	}))
	if size == 0 {
		j.t.Error("the state directory is empty")
	}
}

// Contains checks that a text has each of the parts.
func Contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

// Lacks checks that a text does not have a secret.
func Lacks(t testing.TB, text, secret string) {
	t.Helper()
	if strings.Contains(text, secret) {
		t.Errorf("%q appears in:\n%s", secret, text)
	}
}

// Equal checks that two texts are equal.
func Equal(t testing.TB, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TLS returns the configuration of a server on 127.0.0.1 that requires a client certificate. It also returns the files of
// the authority, and of a certificate that suits both servers and clients. Clients can use the same configuration.
func TLS(t testing.TB) (config *tls.Config, caFile, certFile string) {
	t.Helper()
	ca, err := certs.NewCA()
	Must(t, err)
	cert, err := certs.Issue(ca, "test", time.Now().Add(time.Hour), net.IPv4(127, 0, 0, 1))
	Must(t, err)
	pair, err := tls.X509KeyPair(cert, cert)
	Must(t, err)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	caFile, certFile = filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "cert.pem")
	Must(t, errors.Join(os.WriteFile(caFile, ca, 0o600), os.WriteFile(certFile, cert, 0o600)))
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}, caFile, certFile
}
