// Package kafkautil holds the code shared by the Kafka connector and the Kafka runner: request retries, and the
// mechanism by which a sink writes in the runner's transaction.
package kafkautil

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/util/ctxtime"
)

// RequestTimeout is the timeout for metadata and admin requests.
const RequestTimeout = 10 * time.Second

// Retry calls the given function repeatedly while it returns a transient error, such as an unreachable broker or an
// unavailable coordinator. It stops when ctx is done, and returns the result of the last call.
func Retry(ctx context.Context, request func() error) error {
	const every = 50 * time.Millisecond
	for {
		err := request()
		if !IsTransient(err) {
			return err
		}
		if !ctxtime.Sleep(ctx, every) {
			return err
		}
	}
}

// IsTransient reports whether err is worth retrying. An unknown-topic error is not: the topic could still be created,
// but more often its name is wrong.
func IsTransient(err error) bool {
	var network net.Error
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return false
	case errors.Is(err, kerr.ConcurrentTransactions), errors.As(err, &network), errors.As(err, new(*kgo.ErrFirstReadEOF)), errors.Is(err, io.EOF):
		return true
	}
	return kerr.IsRetriable(err)
}
