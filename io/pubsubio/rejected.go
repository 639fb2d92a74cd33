package pubsubio

import (
	"context"
	"errors"
	"regexp"
	"slices"

	"gocloud.dev/gcerrors"
	"gocloud.dev/pubsub/batcher"

	"github.com/millrace/millrace/io/internal/broker"
)

// This file identifies a message that the service will never accept, so that it can be quarantined.

// amazonRejection matches the codes with which SQS and SNS reject a message. The driver has no error code for some, and
// returns those of batch entries only as text.
var amazonRejection = regexp.MustCompile(`\b(InvalidMessageContents|InvalidParameter|InvalidParameterValue|ParameterValueInvalid|BatchRequestTooLong)\b`)

// wrongDestination matches the invalid arguments that concern the topic or queue, such as an SNS topic in another region.
// They would reject every message.
var wrongDestination = regexp.MustCompile(`(?i)\b(TopicArn|TargetArn|QueueUrl|UnsupportedOperation|invalid resource name|not valid for this queue type)\b`)

// An invalidMessageError is the error for a message that fails before it is sent.
type invalidMessageError struct{ error }

func (e invalidMessageError) Unwrap() error { return e.error }

// isRejection reports whether err is caused by a message of the request, and not by an outage, a wrong URL or missing
// permissions.
func isRejection(err error) bool {
	if errors.As(err, new(invalidMessageError)) {
		return true
	}
	if err == nil || wrongDestination.MatchString(err.Error()) {
		return false
	}
	return gcerrors.Code(err) == gcerrors.InvalidArgument || errors.Is(err, batcher.ErrMessageTooLarge) || amazonRejection.MatchString(err.Error())
}

func (p publisher) wasSent(m broker.OutgoingMessage) bool {
	_, found := p.sent.Load(m.ID)
	return found
}

func (p publisher) unsent(messages []broker.OutgoingMessage) []broker.OutgoingMessage {
	return slices.DeleteFunc(slices.Clone(messages), p.wasSent)
}

// findRejected sends the remaining messages one at a time, because all messages of a request share its error. It returns
// a [broker.RejectedError] for the first that is rejected.
func (p publisher) findRejected(ctx context.Context, messages []broker.OutgoingMessage) error {
	for i, m := range messages {
		if p.wasSent(m) {
			continue
		}
		err := p.send(ctx, messages[i:i+1])
		if isRejection(err) {
			return broker.RejectedError{Index: i, Err: err}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
