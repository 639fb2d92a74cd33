package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/restart"
)

// A session ends with one of three kinds of errors. A permanent error ends the job. A pipeline failure is handled by
// Runner.Restart. Anything else is a cluster fault, after which the worker rejoins.

// A pipelineError is an error from user code, a source or a sink.
type pipelineError struct {
	error
	element *engine.FailedElement // nil if no element caused it
}

func (e pipelineError) Unwrap() error { return e.error }

var (
	errFenced   = errors.New("the cluster has evicted this worker from the consumer group, and reassigned its key groups")
	errJobEnded = errors.New("the job has ended")
)

func isAnyError(err error, of ...error) bool {
	for _, e := range of {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// markUnknownTopicRetriable makes an "unknown topic" error retriable. It is for topics that are known to exist: just after their
// creation, some brokers do not have them in their metadata yet.
func markUnknownTopicRetriable(err error) error {
	if isAnyError(err, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID) {
		return fmt.Errorf("%v: %w", err, kerr.LeaderNotAvailable)
	}
	return err
}

// addRequiredACLToError names the ACL operation that a request needed, if access to a topic of the application was denied.
func (r Runner) addRequiredACLToError(err error, operation string) error {
	return kafkautil.WrapPermissionError(err, kerr.TopicAuthorizationFailed, operation, "the topics that begin with "+r.App+"-")
}

// addRemedyToError adds a remedy to a cluster error. The result is permanent if it needs operator action.
func (r Runner) addRemedyToError(err error) error {
	if err == nil || restart.IsPermanent(err) || errors.As(err, new(pipelineError)) {
		return err
	}
	if kafkautil.IsPermissionError(err) {
		return keygroup.MarkPermanent(fmt.Errorf("kafka: %w", err))
	}
	for _, e := range []struct {
		errs []error
		do   string
	}{
		{[]error{kerr.TopicAuthorizationFailed}, "the user needs CREATE, READ, WRITE, DELETE, DESCRIBE and DESCRIBE_CONFIGS on the topics that begin with " + r.App + "-"},
		{[]error{kerr.TransactionalIDAuthorizationFailed}, "the user needs WRITE and DESCRIBE on the transactional IDs that begin with " + r.App + "-"},
		{[]error{kerr.GroupAuthorizationFailed}, "the user needs READ and DESCRIBE on the group " + r.App},
		{[]error{kerr.ClusterAuthorizationFailed}, "the user needs more rights on the cluster; docs/runners/kafka-runner.md lists them"},
		{[]error{kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState}, "the credentials were rejected; check the mechanism, the user and the password (-sasl-file)"},
		{[]error{kerr.InvalidSessionTimeout}, fmt.Sprintf("brokers do not allow a session timeout of %v; choose one from their group.min.session.timeout.ms to group.max.session.timeout.ms (-session-timeout)", r.SessionTimeout)},
		{[]error{kerr.InvalidTransactionTimeout}, fmt.Sprintf("raise the brokers' transaction.max.timeout.ms to %d", transactionTimeout.Milliseconds())},
		{[]error{kerr.OffsetOutOfRange}, "unprocessed records were deleted, so elements are lost; to start from scratch, " + r.resetAdvice()},
	} {
		if isAnyError(err, e.errs...) {
			return keygroup.MarkPermanent(fmt.Errorf("kafka: %w: %s", err, e.do))
		}
	}
	switch {
	case errors.As(err, new(*kgo.ErrDataLoss)):
		return keygroup.MarkPermanent(fmt.Errorf("kafka: %w: the cluster has lost records, as after an unclean leader election, so elements may be lost; to start from scratch, %s", err, r.resetAdvice()))
	case kafkautil.IsTLSAlert(err): // not permanent, because the certificate may be rotated
		return fmt.Errorf("kafka: the broker rejected the TLS connection: %w: %s (-tls-cert)", err, kafkautil.TLSAlertRemedy)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("kafka: the broker has closed the connection: %w: check whether it requires credentials (-sasl-file) or TLS (-tls-ca)", err)
	case errors.As(err, new(net.Error)):
		if !errors.Is(err, context.Canceled) {
			return fmt.Errorf("kafka: no answer from %s: %w: check the addresses, whether this machine reaches them, and whether the port requires TLS (-tls-ca)", strings.Join(r.Brokers, ", "), err)
		}
	}
	return fmt.Errorf("kafka: %w", err)
}
