package clickhouseio

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/util/backoff"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/outage"
)

// A client makes the requests of a sink.
type client struct {
	url, user, password string
	retryFor            time.Duration
	http                http.Client
	// volatileFunctions caches a slow query. Only inspections use it, and they do not overlap.
	volatileFunctions []string
	hasDefaultRetries bool        // the user has not chosen retryFor
	hasConnected      atomic.Bool // a request has succeeded
}

func newClient(o Options) *client {
	c := &client{url: o.URL, user: o.User, password: o.Password, retryFor: cmp.Or(o.RetryFor, time.Minute)}
	c.hasDefaultRetries = o.RetryFor == 0
	if o.Client != nil {
		c.http = *o.Client
	}
	c.http.Timeout = cmp.Or(c.http.Timeout, 2*time.Minute)
	// Following a redirect would turn the POST into a GET, and drop the rows.
	c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return c
}

// query returns the rows of a SELECT.
func query[R any](ctx context.Context, c *client, sql string) ([]R, error) {
	return queryWith[R](ctx, c, nil, sql)
}

func queryWith[R any](ctx context.Context, c *client, settings url.Values, sql string) ([]R, error) {
	var result struct {
		Data      []R
		Rows      *int
		Exception string
	}
	succeeded := func(response []byte) bool {
		result.Data, result.Rows, result.Exception = nil, nil, ""
		return json.Unmarshal(response, &result) == nil && result.Rows != nil && result.Exception == ""
	}
	err := c.retry(ctx, func() error { return c.post(ctx, settings, "", []byte(sql+" FORMAT JSON"), succeeded) })
	return result.Data, err
}

// insert compresses the rows so that the server detects a truncated body. Some versions ignore Content-Length, and
// would insert the first rows under the token of the whole batch.
//
// If weakness is set, it is the reason why an insert that may have been stored must not be repeated.
func (c *client) insert(ctx context.Context, settings url.Values, rows []byte, weakness string) error {
	var body bytes.Buffer
	z, _ := gzip.NewWriterLevel(&body, gzip.BestSpeed)
	_, _ = z.Write(rows) // writing to a buffer cannot fail
	_ = z.Close()
	return c.retry(ctx, func() error {
		err := c.post(ctx, settings, "gzip", body.Bytes(), func(response []byte) bool { return len(response) == 0 })
		if weakness != "" && mayHaveBeenStored(err) {
			return uncertainInsertError{err, weakness}
		}
		return err
	})
}

// retry repeats a request while it fails temporarily.
func (c *client) retry(ctx context.Context, request func() error) error {
	start := time.Now()
	deadline := start.Add(c.retryFor)
	delays := backoff.Exponential{First: 100 * time.Millisecond, Max: 10 * time.Second}
	for attempt := 1; ; attempt++ {
		err := request()
		if err == nil {
			c.hasConnected.Store(true)
			return nil
		}
		if e := (serverError{}); errors.As(err, &e) && !e.isTemporary() || errors.As(err, new(uncertainInsertError)) {
			return err
		}
		if !outage.MayRetry(ctx, err, start) && c.hasDefaultRetries {
			return err
		}
		delay := delays.Jittered(attempt)
		if delay > time.Until(deadline) {
			return fmt.Errorf("still failing after retries for up to %v: %w", c.retryFor, err)
		}
		if !ctxtime.Sleep(ctx, delay) {
			return fmt.Errorf("%w, after: %w", context.Cause(ctx), err)
		}
	}
}

// post makes one request. The server can fail after it has sent status 200, so succeeded checks the body.
func (c *client) post(ctx context.Context, settings url.Values, encoding string, body []byte, succeeded func([]byte) bool) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	if err != nil {
		return errors.Unwrap(err)
	}
	parameters := r.URL.Query()
	maps.Copy(parameters, settings)
	parameters.Set("wait_end_of_query", "1")
	r.URL.RawQuery = parameters.Encode()
	if encoding != "" {
		r.Header.Set("Content-Encoding", encoding)
	}
	if c.user != "" || c.password != "" {
		r.SetBasicAuth(cmp.Or(c.user, "default"), c.password)
	}
	response, err := c.http.Do(r)
	if err != nil {
		err = errors.Unwrap(err) // removes the full URL from the message
		return fmt.Errorf("posting to %s: %w", r.URL.Host, outage.MarkIf(outage.IsDisconnection(err), err))
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, 64<<20))
	if err != nil {
		return fmt.Errorf("reading the response of %s: %w", r.URL.Host, err)
	}
	code := response.Header.Get("X-ClickHouse-Exception-Code")
	if response.StatusCode == http.StatusOK && code == "" && succeeded(text) {
		return nil
	}
	if at := exceptionCode.FindSubmatchIndex(text); at != nil {
		code, text = string(text[at[2]:at[3]]), text[at[0]:]
	}
	message := strings.TrimSpace(string(text))
	inURL, _ := r.URL.User.Password()
	for _, secret := range []string{c.password, inURL, parameters.Get("password")} {
		if secret != "" {
			message = strings.NewReplacer(secret, "***", url.QueryEscape(secret), "***").Replace(message)
		}
	}
	return serverError{r.URL.Host, response.StatusCode, code, message}
}

var exceptionCode = regexp.MustCompile(`Code: (\d+)[.,]`)

// A serverError is an unsuccessful response. The code is empty if it is not from ClickHouse.
type serverError struct {
	host          string
	status        int
	code, message string
}

func (e serverError) Error() string {
	return fmt.Sprintf("%s responded with status %d: %.600q", e.host, e.status, e.message)
}

// temporaryCodes are the error codes of overload and outages.
var temporaryCodes = []string{
	"3",   // UNEXPECTED_END_OF_FILE
	"159", // TIMEOUT_EXCEEDED
	"202", // TOO_MANY_SIMULTANEOUS_QUERIES
	"209", // SOCKET_TIMEOUT
	"210", // NETWORK_ERROR
	"241", // MEMORY_LIMIT_EXCEEDED
	"242", // TABLE_IS_READ_ONLY
	"252", // TOO_MANY_PARTS
	"285", // TOO_FEW_LIVE_REPLICAS
	"286", // UNSATISFIED_QUORUM_FOR_PREVIOUS_WRITE
	"319", // UNKNOWN_STATUS_OF_INSERT
	"999", // KEEPER_EXCEPTION
}

// hasTooManyPartitions reports that an insert exceeded max_partitions_per_insert_block, which shares its code with overload.
func (e serverError) hasTooManyPartitions() bool {
	return e.code == "252" && strings.Contains(e.message, "Too many partitions")
}

// Unavailable makes a job wait. It excludes the limits on time and memory, which an insert may exceed at each attempt.
func (e serverError) Unavailable() bool {
	if e.code == "" {
		return outage.IsHTTPStatus(e.status)
	}
	return e.isTemporary() && e.code != "159" && e.code != "241"
}

func (e serverError) isTemporary() bool {
	if e.code != "" {
		return slices.Contains(temporaryCodes, e.code) && !e.hasTooManyPartitions()
	}
	return e.status == http.StatusRequestTimeout || e.status == http.StatusTooManyRequests || e.status >= 500
}

var escaper = strings.NewReplacer(`\`, `\\`, "'", `\'`, "`", "\\`")

func quoteName(name string) string { return "`" + escaper.Replace(name) + "`" }
func quoteText(text string) string { return "'" + escaper.Replace(text) + "'" }

// Endpoint implements [outage.Client].
func (w *tableWriter) Endpoint() outage.Endpoint {
	return outage.Endpoint{Address: outage.AddressOfURL(w.client.url), HasConnected: w.client.hasConnected.Load}
}
