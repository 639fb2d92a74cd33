// Package control sends requests to the running job that owns a state directory. A request can take a checkpoint or
// savepoint, stop the job, or fetch a report, rows of a queryable table, element samples or a key trace.
//
// The server listens on a Unix socket in a directory that only its user can access, and writes the socket's path to
// the file CONTROL in the state directory. The socket is elsewhere because the state directory's path may be too
// long for a socket. If the process is killed, the file remains but connections fail.
//
// The runner and the command line use this package; it depends on neither. Every request that is read gets exactly
// one response, or the connection is closed.
package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// fileName is the file in a state directory that contains the socket's path.
const fileName = "CONTROL"

// A Request is a request to a running process.
type Request struct {
	// Savepoint is the name of the savepoint to take. If it is empty, the job takes an ordinary checkpoint, which later
	// checkpoints replace.
	Savepoint string
	// Stop ends the process after the checkpoint. Drain ends the input before the checkpoint, so that all windows
	// and event-time timers fire first.
	Stop, Drain bool
	// SkipBacklog makes a drain stop reading immediately. Otherwise the current backlog is read first.
	SkipBacklog bool
	// Report requests only the job's report.
	Report bool
	// Query, if set, requests rows of a queryable table instead of a checkpoint. Set Report too, because an older program
	// ignores Query and would otherwise take a checkpoint.
	Query *Query
	// Inspect, if set, is a trace.Request for samples or a key's trace. Set Report too, as for Query.
	Inspect json.RawMessage `json:",omitempty"`
}

// A Query is the wire form of a runners.Query, with keys given as text. The keys are byte slices, because they may be
// invalid UTF-8, which JSON strings cannot hold.
type Query struct {
	Table         string
	Key, From, To *[]byte
	Prefix        []byte
	Limit         int
}

// A Response is the result of a Request.
type Response struct {
	Checkpoint uint64
	Dir        string // checkpoint path within the state directory; "" after a stop without a checkpoint
	Error      string
	Report     json.RawMessage
	Rows       json.RawMessage // a runners.Answer
	Inspected  json.RawMessage `json:",omitempty"` // a trace.Response
}

// ErrNotRunning is returned by [SendRequest] if no process responds.
var ErrNotRunning = errors.New("no running process responds on this state directory")

// A Server serves control requests until it is closed.
type Server struct {
	addressFile, socketDir string
	listener               net.Listener
	handler                func(Request) Response
	conns                  sync.WaitGroup
}

// Listen serves requests for the state directory dir, which the process must have locked. It first removes any files
// left by a killed process. The handler function may be called concurrently, and must return promptly once the server
// is closing.
func Listen(dir string, handler func(Request) Response) (*Server, error) {
	removeStaleSocket(dir)
	socketDir, err := os.MkdirTemp("", socketDirPrefix)
	if err != nil {
		return nil, err
	}
	s := &Server{addressFile: filepath.Join(dir, fileName), socketDir: socketDir, handler: handler}
	path := filepath.Join(socketDir, "control")
	if s.listener, err = net.Listen("unix", path); err == nil {
		if err = os.WriteFile(s.addressFile, []byte(path+"\n"), 0o644); err == nil {
			s.conns.Add(1)
			go s.serve()
			return s, nil
		}
		err = errors.Join(err, s.listener.Close())
	}
	return nil, errors.Join(err, os.RemoveAll(socketDir))
}

const socketDirPrefix = "millrace-"

// removeStaleSocket removes the socket of a killed process, and its directory if that is then empty. It ignores errors.
func removeStaleSocket(dir string) {
	b, err := os.ReadFile(filepath.Join(dir, fileName))
	path := strings.TrimSuffix(string(b), "\n")
	if info, statErr := os.Lstat(path); err != nil || statErr != nil || info.Mode().Type() != fs.ModeSocket {
		return
	}
	if socketDir := filepath.Dir(path); strings.HasPrefix(filepath.Base(socketDir), socketDirPrefix) {
		_, _ = os.Remove(path), os.Remove(socketDir)
	}
}

// acceptBackoff is the pause after a failed Accept.
const acceptBackoff = 100 * time.Millisecond

func (s *Server) serve() {
	defer s.conns.Done()
	for {
		conn, err := s.listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // the process may have too many open files at the moment
			time.Sleep(acceptBackoff)
			continue
		}
		s.conns.Add(1)
		go func() {
			defer s.conns.Done()
			defer conn.Close()
			s.handle(conn)
		}()
	}
}

// requestTimeout is how long a client may take to send its request.
const requestTimeout = 10 * time.Second

func (s *Server) handle(conn net.Conn) {
	var q Request
	if err := conn.SetReadDeadline(time.Now().Add(requestTimeout)); err != nil {
		return
	}
	if err := json.NewDecoder(conn).Decode(&q); err != nil {
		return
	}
	_ = json.NewEncoder(conn).Encode(s.handler(q)) // the client may have disconnected
}

// Close stops accepting requests, waits for those in progress, and removes the files that Listen created.
func (s *Server) Close() error {
	err := s.listener.Close()
	s.conns.Wait()
	return errors.Join(err, os.RemoveAll(s.socketDir), os.Remove(s.addressFile))
}

// SendRequest sends q to the process that runs on the state directory dir, and waits for the response.
func SendRequest(dir string, q Request) (Response, error) {
	path, err := os.ReadFile(filepath.Join(dir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return Response{}, fmt.Errorf("state directory %s: no such directory", dir)
		}
		return Response{}, fmt.Errorf("state directory %s: %w", dir, ErrNotRunning)
	}
	if err != nil {
		return Response{}, err
	}
	conn, err := net.Dial("unix", strings.TrimSuffix(string(path), "\n"))
	if err != nil {
		return Response{}, fmt.Errorf("state directory %s: %w; the previous process was killed, or runs on another machine: %w", dir, ErrNotRunning, err)
	}
	defer conn.Close()
	if err := json.NewEncoder(conn).Encode(q); err != nil {
		return Response{}, err
	}
	var a Response
	if err := json.NewDecoder(conn).Decode(&a); err != nil {
		return Response{}, fmt.Errorf("state directory %s: the process ended before it answered: %w", dir, err)
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}
