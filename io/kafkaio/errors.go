package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafkautil"
)

// An errorRemedy maps broker errors to a remedy.
type errorRemedy struct {
	errs   []error
	advice string
}

const sizeRemedy = "raise the topic's max.message.bytes. If that is high enough, grant DESCRIBE_CONFIGS on the topic, because the limit is otherwise assumed to be 1 MB. No record may be larger than 64 MiB"

var errorRemedies = []errorRemedy{
	{[]error{kerr.UnknownTopicOrPartition, kerr.UnknownTopicID}, "there is no such topic: check its name, and whether it was deleted; topics are not created automatically"},
	{[]error{kerr.InvalidTransactionTimeout}, "TransactionTimeout is higher than the brokers allow: lower it, or raise their transaction.max.timeout.ms"},
	{[]error{kerr.MessageTooLarge}, "the record exceeds the topic's size limit: " + sizeRemedy + ". To continue without such records, pass a transforms.DeadLetters to kafkaio.Write or message.Write"},
	{[]error{kerr.ClusterAuthorizationFailed}, "permission is missing on the cluster"},
	{[]error{kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState}, "the credentials were rejected: check the user, the password and the mechanism"},
}

// withRemedy adds a remedy to a client error.
func (c Cluster) withRemedy(err error) error {
	if err == nil {
		return nil
	}
	if kafkautil.IsPermissionError(err) {
		return fmt.Errorf("kafkaio: %w", err)
	}
	for _, e := range errorRemedies {
		for _, known := range e.errs {
			if errors.Is(err, known) {
				return fmt.Errorf("kafkaio: %w: %s", err, e.advice)
			}
		}
	}
	if kafkautil.IsTLSAlert(err) {
		return fmt.Errorf("kafkaio: the broker rejected the TLS connection: %w: %s (Cluster.TLS)", err, kafkautil.TLSAlertRemedy)
	}
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("kafkaio: the broker closed the connection: %w: check the credentials (Cluster.SASL), and whether the broker requires TLS (Cluster.TLS)", err)
	}
	var network net.Error
	if errors.As(err, &network) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("kafkaio: no response from brokers %s: %w: check the addresses, that they are reachable from this machine, that the port is a client listener, and whether it requires TLS", strings.Join(c.Brokers, ", "), err)
	}
	return fmt.Errorf("kafkaio: %w", markOutage(err))
}

// withRemedy adds a remedy to a client error of the source.
func (s *topicSource) withRemedy(err error) error {
	names := slices.Concat(s.Topics, slices.Sorted(maps.Keys(s.Partitions)))
	resource := "each of the topics " + strings.Join(names, ", ")
	if s.Pattern != "" {
		resource = "the topics that match " + s.Pattern
	} else if len(names) == 1 {
		resource = "the topic " + names[0]
	}
	err = kafkautil.WrapPermissionError(err, kerr.TopicAuthorizationFailed, "READ and DESCRIBE", resource)
	return s.Cluster.withRemedy(kafkautil.WrapPermissionError(err, kerr.GroupAuthorizationFailed, "READ and DESCRIBE", "the group "+s.Group))
}

// withRemedy adds a remedy to a client error of the sink.
func (s *topicSink) withRemedy(err error) error {
	resource := "the topic " + cmp.Or(s.Topic, "of each record")
	err = kafkautil.WrapPermissionError(err, kerr.TopicAuthorizationFailed, "WRITE and DESCRIBE", resource)
	// A broker refuses a producer ID with this error if the user may not write to any topic.
	err = kafkautil.WrapPermissionError(err, kerr.ClusterAuthorizationFailed, "WRITE", resource+", and before Kafka 2.8 IDEMPOTENT_WRITE on the cluster")
	err = kafkautil.WrapPermissionError(err, kerr.TransactionalIDAuthorizationFailed, "WRITE and DESCRIBE", "the transactional IDs that begin with "+s.Transactions+"- (WriteOptions.Transactions)")
	return s.Cluster.withRemedy(err)
}
