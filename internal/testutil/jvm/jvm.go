// Package jvm starts and stops Java services for tests. Maven downloads them once, into the user's cache directory.
//
// Invariant: a service is stopped only if it was started for the same directory.
package jvm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// A Service is a Java program with a working directory. It may or may not be running.
type Service struct {
	Name string // used in messages, such as "the broker"
	// Dir holds the service's log and PID file.
	Dir string
	// Mark is a command-line argument unique to the process. It guards against PID reuse.
	Mark string
	// Ready is the log text that signals successful startup, and Limit is the startup timeout.
	Ready string
	Limit time.Duration
	// By is an optional wrapper command. It must exec Java, so that the PID stays the same.
	By []string
}

func (s Service) pidFile() string { return filepath.Join(s.Dir, "pid") }

// LogPath is the path of the service's log.
func (s Service) LogPath() string { return filepath.Join(s.Dir, "log") }

// Up starts java with the given arguments and waits until the service is ready. If it is already running, Up only
// waits.
func (s Service) Up(args ...string) error {
	if pid, ok := s.Running(); ok {
		fmt.Fprintf(os.Stderr, "%s is already running as process %d\n", s.Name, pid)
		return s.waitReady(pid)
	}
	log, err := os.Create(s.LogPath())
	if err != nil {
		return err
	}
	defer log.Close()
	command := slices.Concat(s.By, []string{"java"}, args)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.Dir, log, log
	detach(cmd)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("starting java: %w; Java must be in the PATH", err)
	}
	pid := cmd.Process.Pid
	if err := os.WriteFile(s.pidFile(), []byte(strconv.Itoa(pid)), 0o644); err != nil {
		return errors.Join(err, cmd.Process.Kill())
	}
	go cmd.Wait() // reap the process when it exits
	return s.waitReady(pid)
}

// waitReady waits until s.Ready appears in the log.
func (s Service) waitReady(pid int) error {
	for deadline := time.Now().Add(s.Limit); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		log, err := os.ReadFile(s.LogPath())
		if err != nil {
			return err
		}
		if strings.Contains(string(log), s.Ready) {
			return nil
		}
		if _, ok := s.Running(); !ok {
			return fmt.Errorf("%s (process %d) has exited; tail of %s:\n%s", s.Name, pid, s.LogPath(), logTail(log))
		}
	}
	return fmt.Errorf("%s did not start within %v; see %s", s.Name, s.Limit, s.LogPath())
}

// Down stops the service and waits for it to exit.
func (s Service) Down() error {
	pid, ok := s.Running()
	if !ok {
		return nil
	}
	if err := signal(pid, syscall.SIGTERM); err != nil {
		return fmt.Errorf("stopping process %d: %w", pid, err)
	}
	for deadline := time.Now().Add(s.Limit); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if _, ok := s.Running(); !ok {
			reap(pid)
			return os.Remove(s.pidFile())
		}
	}
	return fmt.Errorf("process %d did not exit within %v; see %s", pid, s.Limit, s.LogPath())
}

// Kill sends SIGKILL to the service and waits for it to exit.
func (s Service) Kill() error {
	pid, ok := s.Running()
	if !ok {
		return fmt.Errorf("%s is not running", s.Name)
	}
	if err := signal(pid, syscall.SIGKILL); err != nil {
		return fmt.Errorf("killing process %d: %w", pid, err)
	}
	for ; ok; _, ok = s.Running() {
		time.Sleep(time.Millisecond)
	}
	return nil
}

// Running returns the service's PID and reports whether it is running.
func (s Service) Running() (pid int, ok bool) {
	text, err := os.ReadFile(s.pidFile())
	if err != nil {
		return 0, false
	}
	pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid <= 0 || signal(pid, 0) != nil {
		return 0, false
	}
	command, err := exec.Command("ps", "-ww", "-o", "command=", "-p", strconv.Itoa(pid)).Output()
	return pid, err == nil && strings.Contains(string(command), s.Mark)
}

// DownloadJars returns a directory with the POM file's dependencies, which Maven downloads on first use. The name is the
// cache key and must include the version.
func DownloadJars(name string, pom []byte) (string, error) {
	return cacheDir(name, func(dir string) error {
		fmt.Fprintln(os.Stderr, "fetching", name)
		return writeAndRun(dir, "pom.xml", pom, "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=.")
	})
}

// CompileClass compiles the source of the named class against the jars in the given directory, and returns the directory
// of the class files. The result is cached.
func CompileClass(class string, source []byte, jars string) (string, error) {
	sum := sha256.Sum256(append([]byte(jars), source...))
	return cacheDir(fmt.Sprintf("%s-%x", class, sum[:8]), func(dir string) error {
		return writeAndRun(dir, class+".java", source, "javac", "-nowarn", "-d", ".", "-cp", filepath.Join(jars, "*"), class+".java")
	})
}

// writeAndRun writes a file into the directory and runs a command there.
func writeAndRun(dir, file string, text []byte, command ...string) error {
	if err := os.WriteFile(filepath.Join(dir, file), text, 0o644); err != nil {
		return err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w; Maven and Java must be in the PATH\n%s", strings.Join(command, " "), err, logTail(out))
	}
	return nil
}

// cacheDir returns the named cache directory. If it does not exist, cacheDir creates it atomically by calling fill.
func cacheDir(name string, fill func(dir string) error) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	parent := filepath.Join(cache, "millrace")
	dir := filepath.Join(parent, name)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return "", err
	}
	part, err := os.MkdirTemp(parent, "part-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(part)
	if err := fill(part); err != nil {
		return "", err
	}

	// Another process may have filled the same directory meanwhile.
	if err := os.Rename(part, dir); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	return dir, nil
}

// logTail returns the end of a log.
func logTail(log []byte) string {
	const maxBytes = 2000
	return string(log[max(0, len(log)-maxBytes):])
}
