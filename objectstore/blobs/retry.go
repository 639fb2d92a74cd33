package blobs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"time"

	"github.com/millrace/millrace/internal/util/backoff"
	"github.com/millrace/millrace/internal/util/ctxtime"
)

const (
	// maxAttempts and firstBackoff configure the retries of failures that the cloud SDKs do not retry themselves.
	maxAttempts  = 4
	firstBackoff = 500 * time.Millisecond
	// responseTimeout bounds requests whose duration does not depend on an object's size, and each read of a download.
	// Without it, the Google SDK retries forever, and the other SDKs wait forever for a silent server.
	responseTimeout = time.Minute
)

var errTimeout = fmt.Errorf("no successful response from the store in %v", responseTimeout)

// timeoutError returns errTimeout if ctx ended because of the timeout, and otherwise err. The timeout error does not
// wrap the context's error, because callers would mistake that error for their own cancellation.
func timeoutError(ctx context.Context, err error) error {
	if err != nil && context.Cause(ctx) == errTimeout {
		return fmt.Errorf("%w: %v", errTimeout, err)
	}
	return err
}

// retry repeats a request after a transient failure that the SDK has not retried itself.
func (b prefixedBucket) retry(ctx context.Context, request func(context.Context) error) error {
	for attempt := 1; ; attempt++ {
		if err := request(ctx); err == nil || !b.needsRetry(err) || !backOff(ctx, attempt) {
			return err
		}
	}
}

// retryWithTimeout is retry with responseTimeout on each attempt.
func (b prefixedBucket) retryWithTimeout(ctx context.Context, request func(context.Context) error) error {
	return b.retry(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeoutCause(ctx, responseTimeout, errTimeout)
		defer cancel()
		return timeoutError(ctx, request(ctx))
	})
}

var retryableStatusPattern = regexp.MustCompile(statusPrefix + `(408|429|5\d\d)\b`)

// needsRetry reports whether err is a transient failure that the SDK may not have retried. The Google SDK does not
// retry unconditional writes, copies and deletions, nor any upload whose response is lost. With the other SDKs, only a
// truncated response needs a retry here.
func (b prefixedBucket) needsRetry(err error) bool {
	if b.scheme == "gs" {
		return !errors.Is(err, errTimeout) && (isConnectionError(err) || retryableStatusPattern.MatchString(err.Error()))
	}
	return errors.Is(err, io.ErrUnexpectedEOF)
}

func isConnectionError(err error) bool {
	return errors.As(err, new(net.Error)) || errors.Is(err, io.ErrUnexpectedEOF)
}

// backOff waits after a failed attempt, and reports whether another one may follow.
func backOff(ctx context.Context, attempt int) bool {
	if attempt >= maxAttempts {
		return false
	}
	return ctxtime.Sleep(ctx, backoff.Exponential{First: firstBackoff, Max: time.Minute}.Jittered(attempt))
}
