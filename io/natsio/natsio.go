// Package natsio reads and writes NATS JetStream streams.
//
// [Source] reads by stream sequence number, and checkpoints store that number, so the server keeps no durable
// consumer. [Sink] publishes after each checkpoint, with a Nats-Msg-Id for the server's deduplication.
//
// Invariant: the source emits each message of the stream once and in order, or reports that it was removed. See
// docs/connectors/nats.md.
package natsio

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/internal/broker"
)

// A Server specifies how to connect to NATS.
type Server struct {
	// URL is a server's URL, such as "nats://localhost:4222", or several separated by commas.
	URL string
	// Domain is the JetStream domain, if there is one.
	Domain string
	// Options configure authentication and TLS, for example [nats.UserCredentials]. Reconnect options are ignored.
	Options []nats.Option
}

func (s Server) validate() error {
	if s.URL == "" {
		return errors.New(`Server.URL is empty; set it to a URL such as "nats://localhost:4222"`)
	}
	return nil
}

// connect opens a connection with automatic reconnection disabled, because after an interruption a reader must first
// verify that the stream was not recreated.
func (s Server) connect() (jetstream.JetStream, error) {
	conn, err := nats.Connect(s.URL, slices.Concat([]nats.Option{nats.Name("millrace"), nats.Timeout(requestTimeout)}, s.Options, []nats.Option{nats.NoReconnect()})...)
	if err != nil {
		return nil, broker.Redact(outage.MarkIf(errors.Is(err, nats.ErrNoServers), err))
	}
	js, err := jetstream.NewWithAPIPrefix(conn, s.apiPrefix(), jetstream.WithPublishAsyncTimeout(requestTimeout))
	if err != nil {
		conn.Close()
	}
	return js, err
}

const requestTimeout = 10 * time.Second

func (s Server) apiPrefix() string {
	if s.Domain == "" {
		return jetstream.DefaultAPIPrefix
	}
	return "$JS." + s.Domain + ".API."
}

// validSubject reports whether s is a subject, or a subject filter if wildcards is true.
func validSubject(s string, wildcards bool) bool {
	for more := true; more; {
		var token string
		token, s, more = strings.Cut(s, ".")
		if token == "" || strings.ContainsAny(token, " \t\r\n") || token == ">" && more || !wildcards && (token == "*" || token == ">") {
			return false
		}
	}
	return true
}

// subjectMatchesFilter reports whether subject matches filter.
func subjectMatchesFilter(filter, subject string) bool {
	for {
		f, filterRest, filterMore := strings.Cut(filter, ".")
		s, subjectRest, subjectMore := strings.Cut(subject, ".")
		switch {
		case f == ">":
			return true
		case f != "*" && f != s || filterMore != subjectMore:
			return false
		case !filterMore:
			return true
		}
		filter, subject = filterRest, subjectRest
	}
}
