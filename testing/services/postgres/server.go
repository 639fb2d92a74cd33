//go:build unix

package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// A server is the PostgreSQL instance in a directory. It may or may not be running.
type server struct {
	dir    string
	binDir string              // directory of the PostgreSQL binaries
	user   *syscall.Credential // user to run as, or nil for the current user
}

func serverInDir(dir string) (server, error) {
	programs, err := findBinDir()
	if err != nil || os.Getuid() != 0 {
		return server{dir: dir, binDir: programs}, err
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return server{}, fmt.Errorf("PostgreSQL cannot run as root; looking up an unprivileged user: %w", err)
	}
	uid, err := strconv.ParseUint(nobody.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(nobody.Gid, 10, 32)
	return server{dir, programs, &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}, errors.Join(err, err2)
}

// findBinDir returns the directory of the installed PostgreSQL binaries.
func findBinDir() (string, error) {
	if initdb, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(initdb), nil
	}
	// Debian installs them outside PATH, in a directory per version.
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if err != nil || len(found) == 0 {
		return "", errors.New("PostgreSQL not found; install it (Debian: apt-get install postgresql), or add the directory of initdb to PATH")
	}
	return filepath.Dir(found[len(found)-1]), nil
}

func (s server) filePath(name string) string { return filepath.Join(s.dir, name) }

// markerFile returns the path of the file that holds the server's URL. The file is created first, and marks the
// directory as safe for down to remove.
func (s server) markerFile() string { return s.filePath("millrace-postgres-url") }

// up starts the server, waits until it is ready, and returns its URL.
func (s server) up(port int) (url string, err error) {
	if url, err := os.ReadFile(s.markerFile()); err == nil && s.isRunning() {
		fmt.Fprintln(os.Stderr, "the server is already running")
		return string(url), nil
	}
	if err := s.down(); err != nil { // clean up after an unclean shutdown
		return "", err
	}
	// Without a password, any user of this machine could run programs as the server's user.
	password := rand.Text()
	url = fmt.Sprintf("postgres://postgres:%s@127.0.0.1:%d/postgres", password, port)
	if err := s.createDir(url, password); err != nil {
		return "", err
	}
	if err := s.start(port); err != nil {
		return "", errors.Join(err, s.down())
	}
	return url, nil
}

// createDir creates the server's directory, owned by the server's user.
func (s server) createDir(url, password string) error {
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return err
	}
	files, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	if len(files) > 0 {
		return fmt.Errorf("%s is not empty; choose another -dir", s.dir)
	}
	err = errors.Join(os.WriteFile(s.markerFile(), []byte(url), 0o600), os.WriteFile(s.filePath("password"), []byte(password), 0o600))
	if err != nil || s.user == nil {
		return err
	}
	return errors.Join(os.Chown(s.dir, int(s.user.Uid), int(s.user.Gid)), os.Chown(s.filePath("password"), int(s.user.Uid), int(s.user.Gid)))
}

// start initializes the data directory and starts the server.
func (s server) start(port int) error {
	if err := runCommand(s.command("initdb", "-D", s.filePath("data"), "--no-sync", "--no-locale", "--encoding=UTF8",
		"--username=postgres", "--auth=scram-sha-256", "--pwfile="+s.filePath("password"))); err != nil {
		return err
	}

	// An option of the command would take precedence over a test's ALTER SYSTEM.
	const settings = "wal_level = logical\nmax_replication_slots = 100\nmax_wal_senders = 100\nmax_connections = 400\n"
	if err := os.WriteFile(s.filePath("data/postgresql.auto.conf"), []byte(settings), 0o600); err != nil {
		return err
	}
	options := fmt.Sprintf("-p %d -c listen_addresses=127.0.0.1 -c unix_socket_directories=''", port)
	if err := s.runPgCtl("start", "-l", s.filePath("log"), "-o", options); err != nil { // waits until the server is ready
		log, _ := os.ReadFile(s.filePath("log"))
		return fmt.Errorf("%w\n%s", err, log)
	}
	return nil
}

// down stops the server if it is running, and removes its directory.
func (s server) down() error {
	if _, err := os.Stat(s.markerFile()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if s.isRunning() {
		if err := s.runPgCtl("stop", "-m", "fast"); err != nil { // waits until the server has exited
			return err
		}
	}
	return os.RemoveAll(s.dir)
}

// kill sends SIGKILL to the server and its child processes, and restarts it with the same data and options.
func (s server) kill() error {
	if _, err := os.Stat(s.markerFile()); err != nil || !s.isRunning() {
		return fmt.Errorf("no server is running in %s; start one with the \"up\" subcommand", s.dir)
	}
	lock, err := os.ReadFile(s.filePath("data/postmaster.pid"))
	if err != nil {
		return err
	}
	first, _, _ := strings.Cut(string(lock), "\n")
	pid, err := strconv.Atoi(first)
	if err != nil || pid <= 1 {
		return fmt.Errorf("invalid process ID %q in postmaster.pid", first)
	}
	// Each child has its own process group. Any that pgrep misses exit when they notice that their parent has died.
	children, _ := exec.Command("pgrep", "-P", first).Output()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		return err
	}
	for _, child := range strings.Fields(string(children)) {
		if pid, err := strconv.Atoi(child); err == nil {
			_ = syscall.Kill(pid, syscall.SIGKILL) // fails if it has just exited
		}
	}
	// The server cannot start until the old processes have been reaped. "pg_ctl restart" reuses the previous options.
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		if syscall.Kill(pid, 0) != nil {
			if err = s.runPgCtl("restart", "-l", s.filePath("log")); err == nil {
				return nil
			}
		}
		if time.Now().After(deadline) {
			return errors.Join(errors.New("the server did not restart within a minute"), err)
		}
	}
}

// replaceWhileStopped stops the server, replaces one of its directories with a copy of another, and starts it again.
func (s server) replaceWhileStopped(to, from string, promote bool) error {
	if _, err := os.Stat(s.markerFile()); err != nil || !s.isRunning() {
		return fmt.Errorf("no server is running in %s; start one with the \"up\" subcommand", s.dir)
	}
	if _, err := os.Stat(s.filePath(from)); err != nil {
		return fmt.Errorf("%w; run the \"backup\" subcommand first", err)
	}
	if err := s.runPgCtl("stop", "-m", "fast"); err != nil {
		return err
	}
	err := errors.Join(os.RemoveAll(s.filePath(to)), runCommand(exec.Command("cp", "-Rp", s.filePath(from), s.filePath(to))))
	if err == nil && promote {
		err = os.WriteFile(s.filePath("data/standby.signal"), nil, 0o644)
	}
	if err == nil {
		err = s.runPgCtl("restart", "-l", s.filePath("log"))
	}
	if err == nil && promote {
		err = s.runPgCtl("promote")
	}
	return err
}

// control runs pg_ctl on a directory that up has populated.
func (s server) control(args ...string) error {
	if _, err := os.Stat(s.markerFile()); err != nil {
		return fmt.Errorf("%s has no server; create one with the \"up\" subcommand", s.dir)
	}
	return s.runPgCtl(args...)
}

func (s server) isRunning() bool { return s.runPgCtl("status") == nil }

// runPgCtl runs pg_ctl.
func (s server) runPgCtl(args ...string) error {
	return runCommand(s.command("pg_ctl", append(args, "-D", s.filePath("data"))...))
}

// command returns a PostgreSQL command that runs as the server's user.
func (s server) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(s.binDir, name), args...)
	cmd.Dir = s.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.user}
	return cmd
}

// runCommand runs a command and includes its output in the error.
func runCommand(cmd *exec.Cmd) error {
	out, err := cmd.CombinedOutput()
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; the PostgreSQL user (\"nobody\" if started by root) needs access to %s; choose another -dir", err, cmd.Dir)
	}
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd.Path, err, out)
	}
	return nil
}
