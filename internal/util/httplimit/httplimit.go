// Package httplimit builds the HTTP servers of a job, with timeouts and with limits on connections and requests.
//
// Invariant: neither idle connections nor requests of one class can lock out requests of another class, such as health
// probes. A listener that only stops accepting, as netutil.LimitListener does, would leave probes waiting.
package httplimit

import (
	"container/list"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// MaxConnections is the limit on open connections. At the limit, a new connection replaces the connection that has
	// been idle longest.
	MaxConnections = 1024
	// MaxRequests is the limit on concurrent requests of one class. Further ones get status 503.
	MaxRequests = 250
)

// NewServer returns a server for h. The classify function assigns each request to a class, and each class has its own
// limit of [MaxRequests]. With up to four classes, requests cannot occupy all connections, so a new connection can
// always replace an idle connection. If classify is nil, all requests have the same class.
func NewServer(h http.Handler, classify func(*http.Request) string) *http.Server {
	l := &limiter{next: h, classify: classify, conns: map[net.Conn]*conn{}, activeRequestsByClass: map[string]int{}}
	return &http.Server{
		Handler:           l,
		ConnContext:       l.accept,
		ConnState:         l.onConnStateChange,
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       30 * time.Second,
		WriteTimeout:      30 * time.Second, // an event stream sets its own deadline for each event
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
	}
}

type limiter struct {
	next     http.Handler
	classify func(*http.Request) string

	mu                    sync.Mutex
	conns                 map[net.Conn]*conn
	idleConns             list.List // connections (net.Conn) with no request in progress, oldest first
	activeRequestsByClass map[string]int
}

type conn struct {
	net.Conn
	activeRequests  int           // requests in progress; HTTP/2 allows several
	idleListElement *list.Element // position in limiter.idleConns; nil while the connection has requests, and after its removal
}

type connKey struct{}

func (l *limiter) accept(ctx context.Context, nc net.Conn) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &conn{Conn: nc}
	l.conns[nc], c.idleListElement = c, l.idleConns.PushBack(nc)
	if len(l.conns) > MaxConnections {
		oldest := l.idleConns.Front().Value.(net.Conn)
		l.remove(oldest)
		if t, ok := oldest.(*tls.Conn); ok { // tls.Conn.Close writes to the peer, which may block
			oldest = t.NetConn()
		}
		oldest.Close()
	}
	return context.WithValue(ctx, connKey{}, c)
}

func (l *limiter) onConnStateChange(nc net.Conn, state http.ConnState) {
	if state == http.StateClosed || state == http.StateHijacked {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.remove(nc)
	}
}

func (l *limiter) remove(nc net.Conn) {
	if c := l.conns[nc]; c != nil {
		l.removeFromIdleList(c)
		delete(l.conns, nc)
	}
}

func (l *limiter) removeFromIdleList(c *conn) {
	if c.idleListElement != nil {
		l.idleConns.Remove(c.idleListElement)
		c.idleListElement = nil
	}
}

func (l *limiter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, class := r.Context().Value(connKey{}).(*conn), ""
	if l.classify != nil {
		class = l.classify(r)
	}
	if !l.tryBeginRequest(c, class) {
		w.Header().Set("Connection", "close")
		w.Header().Set("Retry-After", "1")
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, `{"error":"the limit of %d concurrent requests of this kind is reached; close other pages or clients, or retry later"}`+"\n", MaxRequests)
		return
	}
	defer l.endRequest(c, class)
	l.next.ServeHTTP(w, r)
}

func (l *limiter) tryBeginRequest(c *conn, class string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.activeRequestsByClass[class] >= MaxRequests {
		return false
	}
	l.activeRequestsByClass[class]++
	c.activeRequests++
	l.removeFromIdleList(c)
	return true
}

func (l *limiter) endRequest(c *conn, class string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.activeRequestsByClass[class]--
	if c.activeRequests--; c.activeRequests == 0 && l.conns[c.Conn] != nil {
		c.idleListElement = l.idleConns.PushBack(c.Conn)
	}
}
