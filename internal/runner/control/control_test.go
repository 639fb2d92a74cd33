package control

import (
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestRequestsAreAnswered(t *testing.T) {
	// The directory's path exceeds the maximum length of a socket path.
	dir := filepath.Join(t.TempDir(), strings.Repeat("long/", 40))
	if _, err := SendRequest(dir, Request{}); err == nil || !strings.Contains(err.Error(), "no such directory") {
		t.Errorf("request to a missing directory returned %v", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := SendRequest(dir, Request{}); !errors.Is(err, ErrNotRunning) {
		t.Errorf("request without a listener returned %v", err)
	}
	s, err := Listen(dir, func(q Request) Response {
		if q.Stop {
			return Response{Error: "not now"}
		}
		return Response{Checkpoint: 7, Dir: "000000000007-" + q.Savepoint}
	})
	if err != nil {
		t.Fatal(err)
	}
	if a, err := SendRequest(dir, Request{Savepoint: "v2"}); err != nil || a.Checkpoint != 7 || a.Dir != "000000000007-v2" {
		t.Errorf("%+v, %v", a, err)
	}
	if _, err := SendRequest(dir, Request{Stop: true}); err == nil || err.Error() != "not now" {
		t.Errorf("%v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestTheSocketOfAKilledProcessIsIgnored(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, fileName), []byte(filepath.Join(dir, "gone")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := SendRequest(dir, Request{}); !errors.Is(err, ErrNotRunning) {
		t.Errorf("got %v", err)
	}
	none := func(Request) Response { return Response{} }
	killed, err := Listen(dir, none)
	if err != nil {
		t.Fatal(err)
	}
	next, err := Listen(dir, none) // simulates the next process, which listens in the same directory
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(killed.socketDir); !os.IsNotExist(err) {
		t.Errorf("the killed server's directory still exists: %v", err)
	}
	if _, err := SendRequest(dir, Request{}); err != nil {
		t.Error(err)
	}
	if err := next.Close(); err != nil {
		t.Error(err)
	}
	_ = killed.Close() // this server's files were already removed
}

// A fdExhaustedListener is a listener whose Accept fails for lack of file descriptors until a given time.
type fdExhaustedListener struct {
	net.Listener
	until time.Time
	conns chan net.Conn
	tried int
}

func (c *fdExhaustedListener) Accept() (net.Conn, error) {
	c.tried++
	if time.Now().Before(c.until) {
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	if conn, ok := <-c.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

// The process has too many open files for a minute. After that, the server must respond again.
func TestAServerOutlivesAFailedAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &fdExhaustedListener{until: time.Now().Add(time.Minute), conns: make(chan net.Conn)}
		s := &Server{listener: l, handler: func(Request) Response { return Response{Checkpoint: 7} }}
		ended := make(chan struct{})
		s.conns.Add(1)
		go func() {
			defer close(ended)
			s.serve()
		}()
		here, there := net.Pipe()
		select {
		case l.conns <- there:
		case <-ended:
			t.Fatal("the server stopped accepting connections")
		}
		if err := json.NewEncoder(here).Encode(Request{}); err != nil {
			t.Fatal(err)
		}
		var a Response
		if err := json.NewDecoder(here).Decode(&a); err != nil || a.Checkpoint != 7 {
			t.Errorf("the response is %+v, %v", a, err)
		}
		close(l.conns)
		s.conns.Wait()
		if l.tried > 1000 {
			t.Errorf("the server called Accept %d times in a minute", l.tried)
		}
	})
}
