package httpio

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/internal/engine"
	rowrejection "github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/backoff"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// SinkOptions configure an HTTP sink.
type SinkOptions[T any] struct {
	// Name is the prefix of the idempotency keys, and identifies the sink in checkpoints and errors.
	Name string
	// URL and Header may contain credentials. They are never logged or stored.
	//
	// If a response echoes the URL or a header, each of their words of four or more characters is replaced with asterisks.
	// Shorter words remain.
	URL    string
	Header http.Header
	// Codec encodes the body; nil means JSON. With another codec, set the Content-Type in Header.
	Codec message.Codec[T]
	// Key returns an element's ordering key. Elements with the same key are posted one at a time and in order. If Key is
	// nil, each task's elements are posted in order. Concurrency is the maximum number of requests in flight; 0 means 16.
	Key         func(T) string
	Concurrency int
	// Batch, if set, makes each request carry a batch. The body is a JSON array if the Content-Type is application/json,
	// and otherwise has a newline after each element. Batch.MaxBytes limits the body, unless Batch.Size is set. Each
	// task's batches are posted in order, and Key has no effect.
	Batch *outbox.BatchOptions[T]
	// CheckResponse, if set, is called with the body of each 2xx response, for APIs that report failures there. An error
	// fails the commit, and the request is repeated with the next checkpoint or after a restart.
	CheckResponse func(body []byte) error
	// RetryFor is how long one request is retried before the commit fails. 0 means a minute. It is also the longest
	// Retry-After that a commit waits for, and the timeout of a request if Client has none. With 0, an unbounded job
	// retries for only ten to twenty seconds if the server is unavailable and has never accepted a request.
	RetryFor time.Duration
	// OnReject is called if the server rejects an element with status 400, 410, 413 or 422. If it returns nil, the
	// element is skipped. If the server rejects a batch, OnReject is called for each of its elements.
	//
	// OnReject also receives an element that cannot be encoded, which is otherwise rejected before the checkpoint. If it
	// returns that error, the element can be quarantined.
	//
	// If OnReject is nil, the commit fails, and no later element with that key is posted. With -quarantine-after, the
	// job instead quarantines an element that got 400, 413 or 422. Status 410 still fails the commit, because it
	// describes the URL and not the element.
	OnReject func(v T, err error) error
	// Client makes the requests; nil means a client with a timeout of 30 seconds. Redirects are never followed.
	Client *http.Client
}

// Sink returns a sink that posts each element or batch once its checkpoint is durable, with an Idempotency-Key header
// that is the same for every retry. Delivery is at least once, or exactly once if the server deduplicates by that
// header.
//
// Network errors and the statuses 408, 409, 425, 429 and 5xx are retried with exponential backoff, or after the delay
// in Retry-After. If a commit fails, its remaining elements are posted with the next checkpoint or after a restart.
func Sink[T any](o SinkOptions[T]) sink.Sink[T] {
	if o.Codec == nil {
		o.Codec = message.JSON[T]()
	}
	o.Concurrency = cmp.Or(o.Concurrency, 16)
	p := &postClient{url: o.URL, header: o.Header, checkResponse: o.CheckResponse, retryTimeout: cmp.Or(o.RetryFor, time.Minute)}
	p.hasDefaultRetries = o.RetryFor == 0
	if o.Client != nil {
		p.client = *o.Client
		p.client.Timeout = cmp.Or(p.client.Timeout, p.retryTimeout)
	} else {
		p.client = http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: o.Concurrency, IdleConnTimeout: time.Minute,
		}}
	}
	// Following a redirect would turn the POST into a GET, and drop the element.
	p.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	slots := semaphore.NewWeighted(int64(max(o.Concurrency, 1))) // the outbox limits only one commit, and only with a key
	frame := o.framing()
	deliver := func(ctx context.Context, key string, batch []T) error {
		if err := slots.Acquire(ctx, 1); err != nil {
			return err
		}
		defer slots.Release(1)
		var parts [][]byte
		var posted []T
		for _, v := range batch {
			var part []byte
			var failure error
			if err := engine.CallWithRecover(func() error { part, failure = o.Codec.Marshal(v); return nil }); err != nil {
				return encodingError(err) // a panic is a bug, for which OnReject must not skip the element
			}
			if failure == nil {
				parts, posted = append(parts, part), append(posted, v)
			} else if err := o.reject(encodingError(failure), v); err != nil {
				return err
			}
		}
		if parts == nil {
			return nil
		}
		err := p.post(ctx, key, frame(parts))
		if errors.As(err, new(rejectedError)) {
			return o.reject(err, posted...)
		}
		return err
	}
	var s sink.Sink[T]
	if o.Batch != nil {
		s = outbox.BatchSink(o.Name, o.batchOptions(), deliver)
	} else {
		s = outbox.SinkByKey(o.Name, o.Key, o.Concurrency, func(ctx context.Context, key string, v T) error { return deliver(ctx, key, []T{v}) })
	}
	return &validatingSink[T]{s.(outboxSink[T]), o, p}
}

// encodingError returns the error for a checkpointed element that the codec cannot encode, as after an edit. The element may
// be quarantined, unless the codec has marked err with transforms.NoDeadLetter.
func encodingError(err error) error {
	return rowrejection.Mark(fmt.Errorf("encoding the element: %w", err))
}

// reject passes elements that cannot be delivered to OnReject.
func (o SinkOptions[T]) reject(reason error, elements ...T) error {
	if o.OnReject == nil {
		err := fmt.Errorf("%w; to skip such elements, set SinkOptions.OnReject", reason)
		if r, ok := errors.AsType[rejectedError](reason); ok && r.status != http.StatusGone { // 410 describes the URL
			return rowrejection.Mark(err)
		}
		return err
	}
	for _, v := range elements {
		if err := o.OnReject(v, reason); err != nil {
			return err
		}
	}
	return nil
}

// framing returns the function that combines encoded elements into a body.
func (o SinkOptions[T]) framing() func(parts [][]byte) []byte {
	mediaType := "application/json"
	for name, values := range o.Header {
		if strings.EqualFold(name, "Content-Type") && len(values) > 0 && values[0] != "" {
			mediaType, _, _ = mime.ParseMediaType(values[0])
		}
	}
	switch {
	case o.Batch == nil:
		return func(parts [][]byte) []byte { return parts[0] }
	case mediaType == "application/json" || strings.HasSuffix(mediaType, "+json"):
		return func(parts [][]byte) []byte {
			return slices.Concat([]byte("["), bytes.Join(parts, []byte(",")), []byte("]"))
		}
	}
	return func(parts [][]byte) []byte { return append(bytes.Join(parts, []byte("\n")), '\n') }
}

func (o SinkOptions[T]) batchOptions() outbox.BatchOptions[T] {
	b := *o.Batch
	if b.Size == nil {
		b.Size = func(v T) int {
			part, _ := o.Codec.Marshal(v) // the writer or the commit reports the error
			return len(part) + len("[]")  // an upper bound of the separators
		}
	}
	return b
}

type outboxSink[T any] interface {
	sink.Sink[T]
	sink.Validator
	sink.Repeating
	sink.Described
	rejects.Checker[T]
	fmt.Stringer
	SinkName() string
}

// A validatingSink adds checks of the URL and of each element's body to an outbox.
type validatingSink[T any] struct {
	outboxSink[T]
	opts   SinkOptions[T]
	client *postClient
}

// Endpoint implements [outage.Client].
func (s *validatingSink[T]) Endpoint() outage.Endpoint {
	endpoint := outage.Endpoint{HasConnected: s.client.hasConnected.Load}
	if u, err := url.Parse(s.opts.URL); err == nil {
		endpoint.Address = u.Host
	}
	return endpoint
}

func (s *validatingSink[T]) Validate() error {
	return cmp.Or(validateURL(s.opts.URL), s.outboxSink.Validate())
}

// CheckElement implements [rejects.Checker].
func (s *validatingSink[T]) CheckElement(ctx context.Context, v T) error {
	return cmp.Or(s.checkBody(v), s.outboxSink.CheckElement(ctx, v))
}

func (s *validatingSink[T]) checkBody(v T) error {
	if _, err := s.opts.Codec.Marshal(v); err != nil {
		return fmt.Errorf("httpio: encoding the element: %w", err)
	}
	return nil
}

func (s *validatingSink[T]) Open(ctx context.Context, shard sink.Shard) (sink.Writer[T], error) {
	w, err := s.outboxSink.Open(ctx, shard)
	if err != nil {
		return nil, err
	}
	return &validatingWriter[T]{w, s.checkBody, s.opts.OnReject != nil}, nil
}

type validatingWriter[T any] struct {
	sink.Writer[T]
	check func(T) error
	// hasOnReject is set if the commit passes encoding errors to OnReject. The check then only exposes a panic.
	hasOnReject bool
}

func (w *validatingWriter[T]) Write(ctx context.Context, v *T, m *model.Meta) error {
	err := w.check(*v)
	if rejects.CausedByElement(err) && !w.hasOnReject { // after an outage, the commit encodes the element again
		return rejects.WithRemedy(err)
	}
	return w.Writer.Write(ctx, v, m)
}

func validateURL(text string) error {
	if u, err := url.Parse(text); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("httpio: URL is not a valid http or https URL; set one such as https://example.com/events")
	}
	return nil
}

// A rejectedError is a failure that is specific to the element, so a retry cannot succeed.
type rejectedError struct {
	error
	status int
}

// A postClient makes the requests of a sink.
type postClient struct {
	url           string
	header        http.Header
	client        http.Client
	checkResponse func([]byte) error
	retryTimeout  time.Duration
	// retryAfterUnixNanos is the end of the last Retry-After, in Unix nanoseconds. It also applies to later commits.
	retryAfterUnixNanos atomic.Int64
	// hasConnected is set once the server has accepted or throttled a request, even if no commit has completed.
	hasConnected atomic.Bool
	// hasDefaultRetries is set unless the user has chosen retryTimeout.
	hasDefaultRetries bool
}

func (p *postClient) post(ctx context.Context, key string, body []byte) error {
	start := time.Now()
	deadline := start.Add(p.retryTimeout)
	err := outage.MarkIf(true, errors.New("the server's Retry-After has not elapsed"))
	delays := backoff.Exponential{First: 100 * time.Millisecond, Max: 10 * time.Second}
	for failures := 0; ; failures++ {
		delay := delays.Jittered(failures)
		requested := time.Until(time.Unix(0, p.retryAfterUnixNanos.Load()))
		if requested > p.retryTimeout {
			return fmt.Errorf("%w; Retry-After ends in %v, so set SinkOptions.RetryFor to at least that to wait for it", err, requested.Truncate(time.Second)+time.Second)
		}
		if delay > time.Until(deadline) { // a Retry-After may pass the deadline, so that a retry follows it
			return fmt.Errorf("still failing after retries for up to %v: %w", p.retryTimeout, err)
		}
		if delay = max(delay, requested); delay > 0 && !ctxtime.Sleep(ctx, delay) {
			return fmt.Errorf("%w, after: %w", context.Cause(ctx), err)
		}
		var retry bool
		if retry, err = p.postOnce(ctx, key, body); !retry {
			return err
		}
		if !outage.MayRetry(ctx, err, start) && p.hasDefaultRetries {
			return err
		}
	}
}

func (p *postClient) postOnce(ctx context.Context, key string, body []byte) (retry bool, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, bytes.NewReader(body))
	if err != nil {
		return false, validateURL("")
	}
	for name, values := range p.header {
		r.Header[http.CanonicalHeaderKey(name)] = values
	}
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host) // net/http ignores this header
	r.Header.Set("Content-Type", cmp.Or(r.Header.Get("Content-Type"), "application/json"))
	r.Header.Set("Idempotency-Key", key)
	response, err := p.client.Do(r)
	if err != nil {
		err = errors.Unwrap(err) // removes the full URL from the message
		isOutage := outage.IsDisconnection(err)
		if text := p.redact(r.URL, err.Error()); text != err.Error() {
			err = errors.New(text)
		}
		return ctx.Err() == nil, fmt.Errorf("posting to %s: %w", r.URL.Host, outage.MarkIf(isOutage, err))
	}
	defer response.Body.Close()
	if response.StatusCode/100 == 2 || response.StatusCode == http.StatusTooManyRequests {
		p.hasConnected.Store(true)
	}
	if p.checkResponse != nil && response.StatusCode/100 == 2 {
		text, err := io.ReadAll(io.LimitReader(response.Body, 64<<20))
		if err != nil {
			return ctx.Err() == nil, fmt.Errorf("reading the response of %s: %w", r.URL.Host, err)
		}
		if err := p.checkResponse(text); err != nil {
			return false, fmt.Errorf("CheckResponse: %s", p.redact(r.URL, err.Error()))
		}
		return false, nil
	}
	text, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10)) // reading the body also lets the connection be reused
	status := response.StatusCode
	err = fmt.Errorf("%s responded with status %d", r.URL.Host, status)
	switch {
	case status/100 == 2:
		return false, nil
	case status == 400 || status == 410 || status == 413 || status == 422:
		return false, rejectedError{fmt.Errorf("%w: %.200q", err, p.redact(r.URL, string(text))), status}
	case status == 408 || status == 409 || status == 425 || status == 429 || status >= 500:
		p.applyRetryAfter(response.Header.Get("Retry-After"))
		return true, outage.MarkIf(outage.IsHTTPStatus(status), err)
	case status/100 == 3:
		return false, fmt.Errorf("%w, and the sink does not follow redirects; check the sink's URL, and use the final one (often https instead of http)", err)
	}
	return false, fmt.Errorf("%w; check the sink's URL and credentials", err)
}

// redact removes the sink's headers, and the user, path and query of its URL, from a server's text. It looks for each
// word separately, because servers escape the punctuation between words in many ways.
func (p *postClient) redact(u *url.URL, text string) string {
	password, _ := u.User.Password()
	user := u.User.Username() + ":" + password
	secrets := fmt.Sprint(user, " ", base64.StdEncoding.EncodeToString([]byte(user)), " ", u.Path, " ", u.RequestURI(), u.Query(), p.header)
	words := strings.FieldsFunc(secrets, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	slices.SortFunc(words, func(a, b string) int { return len(b) - len(a) }) // a word may contain another
	for _, word := range append([]string{u.Path}, words...) {
		if len(word) >= 4 {
			text = strings.ReplaceAll(text, word, "***")
		}
	}
	return text
}

// applyRetryAfter delays further requests as a Retry-After header specifies, by at most an hour.
func (p *postClient) applyRetryAfter(retryAfter string) {
	var delay time.Duration
	if seconds, err := strconv.ParseUint(retryAfter, 10, 32); err == nil {
		delay = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(retryAfter); err == nil {
		delay = time.Until(at)
	}
	if delay > 0 {
		p.retryAfterUnixNanos.Store(time.Now().Add(min(delay, time.Hour)).UnixNano())
	}
}
