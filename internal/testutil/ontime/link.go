package ontime

import (
	"io"
	"net"
	"sync"
	"testing"
)

// A Link is a TCP proxy between a source and its server, which a test can interrupt. The writer of the events connects to
// the server directly.
type Link struct {
	// Address replaces the server's address in the source's options.
	Address string

	traffic sync.RWMutex // locked during an interruption
	mu      sync.Mutex
	conns   []net.Conn
}

// NewLink returns a link to the server at the given address.
func NewLink(t *testing.T, server string) *Link {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &Link{Address: listener.Addr().String()}
	t.Cleanup(func() {
		listener.Close()
		l.disconnect()
	})
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go l.serve(client, server)
		}
	}()
	return l
}

// Obstacles returns an interruption that the source cannot notice, and one that it can.
func (l *Link) Obstacles() []Obstacle {
	return []Obstacle{{Name: "a stalled connection", Begin: l.Stall}, {Name: "a lost connection", Begin: l.Cut}}
}

// Stall delays all traffic until end is called.
func (l *Link) Stall() (end func()) {
	l.traffic.Lock()
	return l.traffic.Unlock
}

// Cut closes all connections, and stalls the new ones.
func (l *Link) Cut() (end func()) {
	end = l.Stall()
	l.disconnect()
	return end
}

func (l *Link) disconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		c.Close()
	}
	l.conns = nil
}

func (l *Link) serve(client net.Conn, address string) {
	server, err := net.Dial("tcp", address)
	if err != nil {
		client.Close()
		return
	}
	l.mu.Lock()
	l.conns = append(l.conns, client, server)
	l.mu.Unlock()
	go l.forward(client, server)
	l.forward(server, client)
}

func (l *Link) forward(to, from net.Conn) {
	defer to.Close()
	_, _ = io.Copy(stallingWriter{to, l}, from) // the peer sees a failure as a closed connection
}

type stallingWriter struct {
	conn net.Conn
	link *Link
}

func (w stallingWriter) Write(b []byte) (int, error) {
	w.link.traffic.RLock()
	conn := w.conn
	w.link.traffic.RUnlock() // a blocked write must not delay an interruption
	return conn.Write(b)
}
