package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/util/backoff"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// This file adapts a worker to clusters that are slow to start, or that restrict their clients.

// stopChannelContextKey is the context key of a channel that is closed when the job is asked to stop.
type stopChannelContextKey struct{}

// awaitCluster calls the try function repeatedly while the cluster is unavailable, for up to StartupTimeout.
func (r Runner) awaitCluster(ctx context.Context, try func(context.Context) error) error {
	stopping, _ := ctx.Value(stopChannelContextKey{}).(chan struct{})
	limit, cancel := context.WithTimeout(ctx, r.StartupTimeout)
	defer cancel()
	go func() {
		select {
		case <-stopping:
			cancel()
		case <-limit.Done():
		}
	}()
	var last error
	delays := backoff.Exponential{First: 100 * time.Millisecond, Max: 2 * time.Second}
	for attempt := 1; ; attempt++ {
		err := try(limit)
		if err == nil || limit.Err() == nil && !isUnavailable(err) {
			return err
		}
		if last == nil && limit.Err() == nil {
			r.Logger.Warn("the cluster is not available; retrying", "error", err, "for", r.StartupTimeout)
		}
		if last == nil || limit.Err() == nil { // the error of an interrupted attempt is less informative
			last = err
		}
		if ctxtime.Sleep(limit, delays.After(attempt)) {
			continue
		}
		select {
		case <-stopping:
			return runners.ErrStopped
		default:
			return fmt.Errorf("%w; gave up after %v (-startup-timeout)", last, r.StartupTimeout)
		}
	}
}

// isUnavailable reports whether err may mean that the cluster is still starting or is overloaded. It returns false if
// the broker closed the connection, because that usually means that TLS or credentials are missing.
func isUnavailable(err error) bool {
	var network net.Error
	var operation *net.OpError
	var broker *kerr.Error
	switch {
	case errors.As(err, &broker):
		// A topic cannot be created until enough brokers have registered.
		return kafkautil.IsTransient(broker) || broker == kerr.InvalidReplicationFactor
	case errors.As(err, &operation) && operation.Op == "dial":
		return true
	}
	return errors.As(err, &network) && network.Timeout()
}

// awaitPartitionLeaders waits until all partitions of the topics answer requests.
func (a *application) awaitPartitionLeaders(ctx context.Context, topics []string) error {
	return kafkautil.Retry(ctx, func() error {
		endOffsets, err := a.admin.ListEndOffsets(ctx, topics...)
		if err == nil {
			err = endOffsets.Error()
		}
		return markUnknownTopicRetriable(err)
	})
}

// isPolicyRejection reports whether a cluster has rejected a request as forbidden or unsupported, so that retrying cannot help.
func isPolicyRejection(err error) bool {
	return isAnyError(err, kerr.PolicyViolation, kerr.InvalidConfig, kerr.InvalidRequest, kerr.UnsupportedVersion)
}

const (
	segmentBytesSetting = "segment.bytes"
	// With uncleanElectionSetting, a replica that lacks committed records may become the leader.
	uncleanElectionSetting = "unclean.leader.election.enable"
	// managedKafkaSegmentBytes is large enough for the managed Kafka services that enforce a minimum segment size.
	managedKafkaSegmentBytes = 64 << 20
)

// createTopicWithSettings creates a topic, unless it exists. Segment settings only affect how soon deleted records leave the
// disk, so they are relaxed and then omitted if the cluster refuses them. Unclean leader election is disabled if the cluster
// allows that setting; otherwise checkTopicSettings warns if it is enabled.
func (a *application) createTopicWithSettings(ctx context.Context, topic string, partitions int, wanted map[string]string) (err error) {
	required := maps.Clone(wanted)
	delete(required, "segment.ms")
	delete(required, segmentBytesSetting)
	attempts := []map[string]string{wanted}
	if len(required) < len(wanted) {
		relaxed := maps.Clone(required)
		relaxed[segmentBytesSetting] = strconv.Itoa(managedKafkaSegmentBytes)
		attempts = append(attempts, relaxed, required)
	}
	var resp kadm.CreateTopicResponse
	for i, attempt := range attempts {
		config := map[string]*string{uncleanElectionSetting: new("false")}
		for key, value := range attempt {
			config[key] = &value
		}
		resp, err = a.admin.CreateTopic(ctx, int32(partitions), defaultReplication, config, topic)
		if isPolicyRejection(err) {
			delete(config, uncleanElectionSetting)
			resp, err = a.admin.CreateTopic(ctx, int32(partitions), defaultReplication, config, topic)
		}
		if err == nil && i > 0 {
			a.Logger.Info("the cluster refused a topic's segment settings, so deleted records stay on its disks longer", "topic", topic, "settings", fmt.Sprint(attempt))
		}
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		} else if !isPolicyRejection(err) {
			return a.addRequiredACLToError(err, "CREATE")
		}
	}
	return keygroup.MarkPermanent(fmt.Errorf("%w (%s): the cluster refuses a topic with %d partitions and the settings %v, which the runner needs; see docs/runners/kafka-services.md", err, resp.ErrMessage, partitions, required))
}

var errDeleteRecordsUnsupported = errors.New("the cluster does not support DeleteRecords, so the application's topics and the time to restore its state would grow without limit; use another cluster, or the direct runner")

// checkDeleteRecordsAllowed returns an error if the cluster advertises the DeleteRecords API but rejects its use, by
// policy or by ACL. It sends a request that deletes nothing. Other errors are ignored here and handled later by
// runCleanupLoop.
func (a *application) checkDeleteRecordsAllowed(ctx context.Context) error {
	var noopOffsets kadm.Offsets
	noopOffsets.AddOffset(a.stateTopic(), 0, 0, -1)
	responses, err := a.admin.DeleteRecords(ctx, noopOffsets)
	if err = errors.Join(err, responses.Error()); isPolicyRejection(err) {
		return keygroup.MarkPermanent(fmt.Errorf("%v: %w", err, errDeleteRecordsUnsupported))
	} else if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("checking that old records can be deleted: %w", a.addRequiredACLToError(err, "DELETE"))
	}
	return nil
}
