package httpio

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/util/httpauth"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/source"
)

// A rejection is an error response.
type rejection struct {
	status int
	reason string
}

func newRejection(status int, format string, args ...any) *rejection {
	return &rejection{status, fmt.Sprintf(format, args...)}
}

// A requestBuffers holds the buffers of a request, for reuse.
type requestBuffers struct {
	body     bytes.Buffer
	messages []message.Message
}

var requestBufferPool = sync.Pool{New: func() any { return new(requestBuffers) }}

// smallBodyBytes is the size limit for a small request body. The buffers of small requests are reused. A small,
// uncompressed request does not acquire the largeRequestSlots semaphore.
const smallBodyBytes = 128 << 10

// ServeHTTP stores the events of a request. It responds with 202 and {"accepted":N}, or with an error status and
// {"error":TEXT}. The sender should retry after 429 and 503.
func (e *Endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	q := requestBufferPool.Get().(*requestBuffers)
	rejected := e.storeRequest(w, r, q)
	w.Header().Set("Content-Type", "application/json")
	if rejected == nil {
		w.WriteHeader(http.StatusAccepted)
		io.WriteString(w, `{"accepted":`+strconv.Itoa(len(q.messages))+"}\n")
	} else {
		switch rejected.status {
		case http.StatusTooManyRequests, http.StatusServiceUnavailable:
			w.Header().Set("Retry-After", "1")
			if in, ok := source.As[interface{ Refused() }](e.Inbox); ok {
				in.Refused()
			}
		case http.StatusUnauthorized:
			w.Header().Set("WWW-Authenticate", "Bearer")
		case http.StatusMethodNotAllowed:
			w.Header().Set("Allow", http.MethodPost)
		}
		w.WriteHeader(rejected.status)
		json.NewEncoder(w).Encode(map[string]string{"error": rejected.reason})
	}
	if q.body.Cap() <= 2*smallBodyBytes && cap(q.messages) <= 4096 {
		clear(q.messages)
		q.body.Reset()
		q.messages = q.messages[:0]
		requestBufferPool.Put(q)
	}
}

var crossOriginProtection http.CrossOriginProtection

// hasCredentials reports whether r can be authenticated without reading its body, which only a signature check
// requires.
func (e *Endpoint) hasCredentials(r *http.Request) bool {
	o := &e.opts
	if !o.requiresAuth() && !o.Authenticated { // any web page could otherwise post through a local browser
		return httpauth.IsLocalRequest(r) && crossOriginProtection.Check(r) == nil
	}
	return o.Authenticated || o.Token != "" && httpauth.HasToken(r, o.Token) || httpauth.HasCertificate(r, o.TLS)
}

func (e *Endpoint) storeRequest(w http.ResponseWriter, r *http.Request, q *requestBuffers) *rejection {
	o, admitted := &e.opts, e.hasCredentials(r)
	switch {
	case !admitted && !o.requiresAuth():
		return newRejection(http.StatusForbidden, "the endpoint has no authentication, so it accepts only local clients that are not web pages")
	case !admitted && o.Signature.verify == nil:
		return newRejection(http.StatusUnauthorized, "the token or client certificate is missing or wrong")
	case r.Method != http.MethodPost:
		return newRejection(http.StatusMethodNotAllowed, "send events with POST")
	}
	deadline := time.Now().Add(o.Timeout)
	ctx, cancel := context.WithDeadline(r.Context(), deadline)
	defer cancel()
	control := http.NewResponseController(w)
	_, _ = control.SetReadDeadline(deadline), control.SetWriteDeadline(deadline.Add(5*time.Second)) // a wrapped ResponseWriter may not support deadlines
	var reserved int64
	defer func() { e.bodyBytes[admitted].Release(reserved) }()
	reserve := func(n int64) bool {
		// An HTTP/2 request must not wait, because its unread body would block the other requests of its connection.
		if s := e.bodyBytes[admitted]; s.TryAcquire(n) || r.ProtoMajor < 2 && s.Acquire(ctx, n) == nil {
			reserved = n
		}
		return reserved > 0
	}
	if rejected := e.readBody(w, r, &q.body, reserve); rejected != nil {
		return rejected
	}
	body := q.body.Bytes()
	if !admitted && !o.Signature.verify(r.Header, body, time.Now()) {
		return newRejection(http.StatusUnauthorized, "the signature is missing or wrong, or its timestamp is more than %v from the server's clock", maxSignatureAge)
	}
	encoding := strings.ToLower(strings.Join(r.Header.Values("Content-Encoding"), ","))
	compressed := encoding == "gzip" || encoding == "x-gzip"
	if !compressed && encoding != "" && encoding != "identity" {
		return newRejection(http.StatusUnsupportedMediaType, "unsupported Content-Encoding %.40q; use gzip or none", encoding)
	}
	if compressed || len(body) > smallBodyBytes {
		select {
		case e.largeRequestSlots <- struct{}{}:
			defer func() { <-e.largeRequestSlots }()
		case <-ctx.Done():
			return newRejection(http.StatusServiceUnavailable, "too many large requests are in progress")
		}
	}
	var rejected *rejection
	if compressed {
		if body, rejected = decompress(body, o.MaxDecompressedBytes); rejected != nil {
			return rejected
		}
	}
	id, rejected := e.parseRequest(q, r, body, !admitted)
	if rejected != nil {
		return rejected
	}
	if rejected := e.checkID(q.messages); rejected != nil {
		return rejected
	}
	switch err := e.TryAppend(ctx, id, q.messages); {
	case err == nil:
		return nil
	case errors.Is(err, inbox.ErrFull):
		return newRejection(http.StatusTooManyRequests, "%v; retry later", err)
	case errors.Is(err, inbox.ErrReusedID):
		return newRejection(http.StatusUnprocessableEntity, "%v", err)
	case errors.Is(err, inbox.ErrTooLarge):
		return newRejection(http.StatusRequestEntityTooLarge, "%v", err)
	case errors.Is(err, inbox.ErrUnavailable):
		return newRejection(http.StatusServiceUnavailable, "%v; retry later", err)
	default:
		return newRejection(http.StatusServiceUnavailable, "the events may not have been stored; retry with the same idempotency key: %v", err)
	}
}

// parseRequest sets q.messages, and returns their ID as a batch, if they have one.
func (e *Endpoint) parseRequest(q *requestBuffers, r *http.Request, body []byte, isSigned bool) (id string, rejected *rejection) {
	o := &e.opts
	id = cmp.Or(r.Header.Get("Idempotency-Key"), r.Header.Get("Webhook-Id"), r.Header.Get("Svix-Id"))
	idField := o.IDField
	if o.IDHeader != "" {
		id = r.Header.Get(o.IDHeader)
	} else if isSigned { // the provider has signed the request; another sender's field "id" may mean something else
		id, idField = cmp.Or(o.Signature.providerID(r.Header), id), cmp.Or(idField, o.Signature.idField)
	}
	if len(id) > maxIDBytes {
		return "", newRejection(http.StatusBadRequest, "the idempotency key has %d bytes; the limit is %d", len(id), maxIDBytes)
	}
	if q.messages, rejected = e.parseMessages(q.messages, r, id, body); rejected != nil {
		return "", rejected
	}
	if idField != "" && !setIDsFromField(q.messages, idField) && o.IDField != "" {
		return "", newRejection(http.StatusBadRequest, "each event needs the field %q, with a number or a string of 1 to %d bytes; no event was stored", idField, maxIDBytes)
	}
	if len(q.messages) > 0 && q.messages[0].ID != id { // the events have their own IDs
		id = ""
	} else if id != "" {
		id = r.URL.Path + " " + id
	}
	return id, nil
}

// checkID rejects a request without the declared ID. A test's records need none, because a test repeats no request by itself.
func (e *Endpoint) checkID(messages []message.Message) *rejection {
	o := &e.opts
	if !e.requiresIDs || len(messages) == 0 || messages[0].ID != "" {
		return nil
	}
	if o.IDHeader != "" {
		return newRejection(http.StatusBadRequest, "the request needs the header %s, which identifies its retries; no event was stored", o.IDHeader)
	}

	// Other services sign as a known provider does, but without its ID.
	id := "header " + o.Signature.idHeader
	if o.Signature.idField != "" {
		id = "field " + o.Signature.idField
	}
	return newRejection(http.StatusBadRequest, "the request needs the %s, which identifies its retries; no event was stored; "+
		"for a sender with another ID, set IDHeader or IDField in the job's httpio.Options, and for a sender without IDs, set AllowMissingIDs", id)
}

const maxIDBytes = 1024

// readBody reads the body of r. It calls reserve with the body's maximum size before it reads beyond smallBodyBytes.
func (e *Endpoint) readBody(w http.ResponseWriter, r *http.Request, into *bytes.Buffer, reserve func(int64) bool) *rejection {
	limit := e.opts.MaxBodyBytes
	var err error = &http.MaxBytesError{}
	if r.ContentLength <= limit {
		into.Grow(int(min(max(r.ContentLength, 0), smallBodyBytes)) + bytes.MinRead)
		body := http.MaxBytesReader(w, r.Body, limit)
		if _, err = into.ReadFrom(io.LimitReader(body, smallBodyBytes+1)); err == nil && into.Len() > smallBodyBytes {
			if !reserve(cmp.Or(max(r.ContentLength, 0), limit)) {
				return newRejection(http.StatusServiceUnavailable, "too many large requests are in progress")
			}
			into.Grow(int(min(max(r.ContentLength-smallBodyBytes, 0), 4<<20)) + bytes.MinRead)
			_, err = into.ReadFrom(body)
		}
	}
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*http.MaxBytesError)):
		return newRejection(http.StatusRequestEntityTooLarge, "the body exceeds %d bytes; send smaller batches", limit)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return newRejection(http.StatusRequestTimeout, "the body did not arrive within %v", e.opts.Timeout)
	}
	return newRejection(http.StatusBadRequest, "reading the body: %v", err)
}

func decompress(body []byte, limit int64) ([]byte, *rejection) {
	z, err := gzip.NewReader(bytes.NewReader(body))
	if err == nil {
		body, err = io.ReadAll(io.LimitReader(z, limit+1))
	}
	switch {
	case err != nil:
		return nil, newRejection(http.StatusBadRequest, "the body is not valid gzip: %v", err)
	case int64(len(body)) > limit:
		return nil, newRejection(http.StatusRequestEntityTooLarge, "the decompressed body exceeds %d bytes; send smaller batches", limit)
	}
	return body, nil
}
