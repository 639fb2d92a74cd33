// Package status serves a job's status page, health checks, metrics and tables over HTTP.
//
// It depends only on the runners' reports and query results. No request modifies the job, and no client delays the
// job or another client. The runner produces the diagnostics; the page only displays them.
//
// [Listen] starts a dedicated server. [NewHandler] returns a handler for an existing one.
package status

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/util/httpauth"
	"github.com/millrace/millrace/internal/util/httplimit"
	"github.com/millrace/millrace/runners"
)

// A Server serves a [Handler] on an address. Its methods are safe for concurrent use.
type Server struct {
	handler *Handler
	http    *http.Server
	addr    *net.TCPAddr
	usesTLS bool
	close   func() error
}

// Listen listens on address, such as "localhost:8080". Until [Server.Serve] is called, the server reports that the
// job is starting, so that probes succeed while a large state is restored.
//
// Listen rejects a non-loopback address unless access requires a token or client certificates.
//
// The server keeps at most 1,024 connections; at that limit, a new connection replaces the one that has been idle
// longest. Requests fall into four classes: health probes, metrics, event streams and all other routes. The server
// handles at most 250 concurrent requests per class, and rejects further requests with status 503.
func Listen(address string, access Access) (*Server, error) {
	return listen(address, access, systemClock)
}

func listen(address string, access Access, c clock) (*Server, error) {
	if err := access.checkAddress(address); err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("status: %w; give -status another address, or port 0 to pick a free port", err)
	}
	s := &Server{handler: newHandler(access, c), addr: listener.Addr().(*net.TCPAddr), usesTLS: access.TLS != nil}
	s.http = httplimit.NewServer(s.handler, requestClassOf)
	s.http.TLSConfig, s.http.ErrorLog = httpauth.ServerTLS(access.TLS), log.New(handshakeErrorFilter{}, "status: ", 0)
	served := make(chan error, 1)
	go func() {
		defer listener.Close() // ServeTLS does not close the listener if the TLS configuration is invalid
		if s.usesTLS {
			served <- s.http.ServeTLS(listener, "", "")
		} else {
			served <- s.http.Serve(listener)
		}
	}()
	s.close = sync.OnceValue(func() error { return s.shutDown(served) })
	return s, nil
}

// requestClassOf returns the class of r. Each class has its own concurrency limit, so that page views and queries
// cannot starve health probes and metric scrapes.
func requestClassOf(r *http.Request) string {
	switch path := r.URL.Path; path {
	case "/healthz", "/readyz":
		return "probes"
	case "/metrics", "/events":
		return path
	}
	return ""
}

// Serve attaches job to the server and returns immediately. A server has one job: a second call panics.
func (s *Server) Serve(job runners.Job) { s.handler.poller.start(job) }

// Addr is the address on which the server listens.
func (s *Server) Addr() net.Addr { return s.addr }

// URL returns the URL of the page, with a trailing slash. Its host is localhost if the server listens on all
// addresses.
func (s *Server) URL() string {
	scheme, host := "http", s.addr.IP.String()
	if s.usesTLS {
		scheme = "https"
	}
	if s.addr.IP.IsUnspecified() {
		host = "localhost"
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(s.addr.Port)) + "/"
}

// Close stops the server, but not the job. If the job has ended, clients first receive its final report. Requests in
// progress have one second to finish.
func (s *Server) Close() error { return s.close() }

func (s *Server) shutDown(served <-chan error) error {
	s.handler.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if s.http.Shutdown(ctx) != nil {
		s.http.Close()
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("status: the server on %v stopped unexpectedly: %w", s.addr, err)
	}
	return nil
}

// handshakeErrorFilter is a log writer that drops TLS handshake errors, because every TCP probe causes one.
type handshakeErrorFilter struct{}

func (handshakeErrorFilter) Write(line []byte) (int, error) {
	if !bytes.Contains(line, []byte("TLS handshake error")) {
		log.Print(string(line))
	}
	return len(line), nil
}
