// Package httpio receives events by HTTP, and posts results to HTTP endpoints.
//
//	endpoint := httpio.Source(httpio.Options{Inbox: inbox.Options{Name: "usage"}, Listen: "localhost:8081"})
//	events := message.Read(p, endpoint, message.Options[Event]{})
//
// The source stores requests in an inbox (package io/inbox), and the sink is built on package io/outbox. See
// docs/connectors/http.md.
//
// Invariant: the source responds with status 202 only when all events of the request are durable.
package httpio

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/httpauth"
	"github.com/millrace/millrace/internal/util/httplimit"
	"github.com/millrace/millrace/io/inbox"
)

// Options configure an HTTP source. Without Token, Signature or client certificates, it accepts only local clients.
// If several are set, any one of them is sufficient.
type Options struct {
	Inbox inbox.Options
	// Listen is the address of the source's own server, which every process of the job starts. If it is "", mount
	// the [Endpoint] in your own server.
	Listen string

	// Token must be sent as "Authorization: Bearer TOKEN", or as the password of Basic authentication.
	Token string
	// Signature verifies webhook signatures; see [BodyHMAC], [StandardWebhooks] and [Stripe].
	Signature Signature
	// TLS enables HTTPS on Listen. If its ClientCAs is set, a client certificate issued by one of them grants access.
	TLS *tls.Config
	// Authenticated declares that your own server has authenticated each request. It cannot be used with Listen.
	Authenticated bool

	// IDHeader names the header that identifies a request, so that a retry is not counted twice. A request without it
	// is rejected. By default, Idempotency-Key, or else Webhook-Id or Svix-Id, is used if present.
	IDHeader string
	// IDField names the JSON field that identifies each event, such as "id" or "meta.event_id". It replaces IDHeader,
	// and a request is rejected if an event lacks the field. The Signature of GitHub, Shopify, Standard Webhooks or
	// Stripe selects that provider's ID and, as the only credential, makes Inbox.DeduplicateFor default to four days.
	// Without such a Signature, IDHeader or IDField, the job reports its guarantee as at least once.
	IDField string
	// AllowMissingIDs accepts a request without the ID that IDHeader or the Signature selects. Its retry is processed
	// again, so the job reports its guarantee as at least once. The option does not apply to IDField.
	AllowMissingIDs bool
	// RejectReusedIDs responds with 422 if an ID was used for a different body. That is the default, except with
	// Inbox.SkipReusedIDs, which the Signature of Stripe implies as the only credential.
	//
	// If the two requests overlap or reach different Kafka workers, or while a restarted job rereads its IDs, both get 202.
	// Without Inbox.SkipReusedIDs, both are then processed.
	RejectReusedIDs bool
	// Headers lists the request headers to copy into the attributes of each message. They are stored in the inbox.
	Headers []string
	// Raw makes each body one message, whatever its content type.
	Raw bool
	// MaxBodyBytes limits the size of a request body as sent; 0 means 4 MiB. MaxDecompressedBytes limits the size after
	// gzip decompression; 0 means four times MaxBodyBytes.
	MaxBodyBytes, MaxDecompressedBytes int64
	// Timeout limits the time to receive and store a request. 0 means 30 seconds.
	Timeout time.Duration
}

// An Endpoint is a source for message.Read, and the [http.Handler] that feeds it. A message's Topic is the request's
// path.
type Endpoint struct {
	*inbox.Inbox
	opts Options
	// largeRequestSlots is a semaphore that limits the large or compressed requests in progress, because decoding them
	// may take much more memory than their size as sent.
	largeRequestSlots chan struct{}
	// bodyBytes limits the total size of the large bodies in memory. Requests that are not yet authenticated have
	// their own limit, under the key false, so that they cannot lock out the others.
	bodyBytes   map[bool]*semaphore.Weighted
	requiresIDs bool // the reported guarantee relies on an ID in every request
}

// Source returns an endpoint that accepts POST requests. A body may be compressed with gzip. Its content type
// determines the messages:
//
//   - JSON, text, a form or no content type: one JSON value, an array of values, or a sequence such as JSON lines.
//     A form is JSON itself, or has JSON in its only field, "payload".
//   - CloudEvents, in structured, batched or binary mode: the data of each event, deduplicated by source and ID.
//   - Any other type: the body as one message.
//
// The endpoint checks only the syntax of JSON. Pass a dead-letter option to message.Read, because otherwise a single
// event with a field of the wrong type fails the job.
//
// An array is one event if the body has other values too, or if the content type is application/x-ndjson or
// application/jsonl.
//
// The source's own server keeps up to 1,024 connections, and handles 250 requests at once. Bodies over 128 KiB share 64
// MiB, or MaxBodyBytes if that is larger. Further large requests wait, or get 503 on HTTP/2.
func Source(o Options) *Endpoint {
	o.MaxBodyBytes, o.Timeout = cmp.Or(o.MaxBodyBytes, 4<<20), cmp.Or(o.Timeout, 30*time.Second)
	o.MaxDecompressedBytes = cmp.Or(o.MaxDecompressedBytes, 4*o.MaxBodyBytes)
	e := &Endpoint{opts: o, largeRequestSlots: make(chan struct{}, 4)}
	budget := max(64<<20, o.MaxBodyBytes)
	e.bodyBytes = map[bool]*semaphore.Weighted{false: semaphore.NewWeighted(budget), true: semaphore.NewWeighted(budget)}
	receiver := inbox.Receiver{Listen: e.listen, MaxAhead: time.Minute, Err: o.validate()}
	hasProvider := o.Signature.idHeader != "" || o.Signature.idField != ""
	hasOnlyProvider := hasProvider && o.Token == "" && !o.Authenticated && !httpauth.UsesClientCerts(o.TLS)
	if hasOnlyProvider {
		o.Inbox.DeduplicateFor = cmp.Or(o.Inbox.DeduplicateFor, 4*24*time.Hour) // providers repeat an event for three days
		if o.Signature.idField != "" && !o.RejectReusedIDs {
			o.Inbox.SkipReusedIDs = true // Stripe's retries have other values in pending_webhooks
		}
	}
	switch {
	case o.IDField == "" && o.IDHeader == "" && !hasOnlyProvider:
		receiver.Duplicates = "a retried request without an ID is processed again; set IDHeader or IDField in httpio.Options"
	case o.IDField == "" && o.AllowMissingIDs:
		receiver.Duplicates = "a retried request without an ID is processed again; unset AllowMissingIDs in httpio.Options"
	default:
		e.requiresIDs = true
	}
	receiver.RejectReusedIDs = o.RejectReusedIDs || !o.Inbox.SkipReusedIDs
	e.Inbox = inbox.New(o.Inbox, receiver)
	e.acceptScriptedRequests()
	return e
}

func (o *Options) requiresAuth() bool {
	return o.Token != "" || o.Signature.verify != nil || httpauth.UsesClientCerts(o.TLS)
}

func (o *Options) validate() error {
	host, _, err := net.SplitHostPort(o.Listen)
	switch {
	case o.MaxBodyBytes < 0 || o.MaxDecompressedBytes < 0 || o.Timeout < 0:
		return errors.New("httpio: MaxBodyBytes, MaxDecompressedBytes and Timeout must not be negative")
	case !httpauth.IsValidToken(o.Token):
		return errors.New("httpio: Token has a control character or surrounding whitespace, so no client could send it; trim it")
	case o.Signature.invalidSecret:
		return errors.New("httpio: the secret of Signature is empty or invalid; check that it was loaded")
	case o.Listen == "":
		return nil
	case err != nil:
		return fmt.Errorf("httpio: Listen is %q; set a host and a port, such as localhost:8081", o.Listen)
	case o.Authenticated:
		return errors.New("httpio: Authenticated is only for an endpoint in your own server; unset either Authenticated or Listen")
	case !httpauth.HasServerCertOrIsNil(o.TLS):
		return errors.New("httpio: TLS has no server certificate; set TLS.Certificates")
	case !o.requiresAuth() && !httpauth.IsLoopback(host):
		return fmt.Errorf("httpio: other machines may reach %q; set Token, Signature or TLS.ClientCAs, or listen on localhost", o.Listen)
	}
	return nil
}

// listen starts the endpoint's own server, if it has one.
func (e *Endpoint) listen(ctx context.Context, _ *inbox.Inbox) (stop func(), err error) {
	log := ctxlog.FromContext(ctx)
	if e.opts.Listen == "" {
		return func() {}, nil
	}
	listener, err := net.Listen("tcp", e.opts.Listen)
	if err != nil {
		return nil, fmt.Errorf("httpio: %w", err)
	}
	// Requests without valid credentials have a separate concurrency limit, so that they cannot lock out authenticated
	// requests.
	server := httplimit.NewServer(e, func(r *http.Request) string { return fmt.Sprint(e.hasCredentials(r)) })
	server.ErrorLog, server.TLSConfig = slog.NewLogLogger(log.Handler(), slog.LevelDebug), httpauth.ServerTLS(e.opts.TLS)
	log.Info("accepting events by HTTP", "address", listener.Addr().String())
	done := make(chan struct{})
	go func() {
		defer close(done)
		serve := server.Serve
		if e.opts.TLS != nil {
			serve = func(l net.Listener) error { return server.ServeTLS(l, "", "") }
		}
		if err := serve(listener); err != http.ErrServerClosed {
			log.Error("the HTTP source has stopped accepting connections", "error", err, "to do", "restart the job")
		}
	}()
	return func() {
		// Allow time to respond to requests whose events are already stored, so that their senders do not retry them.
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		if server.Shutdown(ctx) != nil {
			server.Close()
		}
		<-done
	}, nil
}
