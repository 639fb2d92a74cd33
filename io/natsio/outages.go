package natsio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/internal/util/outage"
)

// This file recognizes a cluster that has lost its quorum, and a connection that was lost.

// Endpoint implements [outage.Client].
func (s *stream) Endpoint() outage.Endpoint { return outage.Endpoint{Address: s.Server.address()} }

func (s Server) address() string {
	var all []string
	for url := range strings.SplitSeq(s.URL, ",") {
		address := outage.AddressOfURL(strings.TrimSpace(url))
		if address == "" { // the comma may belong to a password
			return ""
		}
		all = append(all, address)
	}
	slices.Sort(all)
	return strings.Join(all, ",")
}

// outageCodes are the answers of a cluster that cannot replicate at present. Status 503 does not suffice, because a full
// stream and an account without JetStream have it too.
var outageCodes = []jetstream.ErrorCode{
	10004, // the cluster's results are incomplete
	10008, // JetStream is temporarily unavailable
	10009, // the server is not the leader
	10118, // the stream is offline
	10119, // the consumer is offline
	10158, // an earlier attempt with the same message ID still waits for a quorum
	10167, // the stream's queue of incoming messages is full
}

// outageErrors are the client's errors for a request that got no answer.
var outageErrors = []error{context.DeadlineExceeded, nats.ErrTimeout, nats.ErrConnectionClosed, nats.ErrDisconnected, jetstream.ErrAsyncPublishTimeout}

// markOutage marks the error of a request on conn if it is an outage.
func markOutage(conn *nats.Conn, err error) error {
	if refusal, ok := errors.AsType[*jetstream.APIError](err); ok {
		return outage.MarkIf(slices.Contains(outageCodes, refusal.ErrorCode), err)
	}
	if !slices.ContainsFunc(outageErrors, func(target error) bool { return errors.Is(err, target) }) {
		return err
	}

	// The server does not answer a denied request either.
	if denial := conn.LastError(); errors.Is(denial, nats.ErrPermissionViolation) {
		return outage.Exclude(fmt.Errorf("%w, after: %w", err, denial))
	}
	return outage.MarkIf(true, err)
}

// explainNoResponse tells apart the two reasons why no stream has answered a message.
func explainNoResponse(ctx context.Context, js jetstream.JetStream, subject string, err error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name, lookupErr := js.StreamNameBySubject(ctx, subject)
	switch {
	case lookupErr == nil:
		return outage.MarkIf(true, fmt.Errorf("%w; stream %s has no leader, so check that a majority of its replicas is running", err, name))
	case outage.Is(markOutage(js.Conn(), lookupErr)):
		return outage.MarkIf(true, fmt.Errorf("%w; check that a majority of the servers is running: %w", err, lookupErr))
	}
	return fmt.Errorf("%w; check that a stream includes this subject and has a leader", err)
}
