package kafkaio

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/warncode"
)

// A retentionCheck finds the records that are already older than the retention of their topic, such as the results of a
// backfill. Brokers accept such records, and may delete them within minutes.
type retentionCheck struct {
	// The last topic and its retention spare most records a lookup.
	topic  string
	period time.Duration // 0 means unlimited
}

// hasExpired requires that the limits of the record's topic have been fetched.
func (c *retentionCheck) hasExpired(r *kgo.Record, limits *kafkautil.BatchLimits) bool {
	if r.Topic != c.topic {
		c.topic = r.Topic
		c.period = limits.Retention(r.Topic)
	}
	return c.period > 0 && time.Since(r.Timestamp) > c.period
}

// warnOfExpiredRecord reports a data warning. The record is not an error, because a running consumer still receives it.
func (s *topicSink) warnOfExpiredRecord(ctx context.Context, r *kgo.Record, retention time.Duration) {
	if log := warncode.MessagesAtRisk.Report(ctx, r.Topic); log.Enabled(ctx, slog.LevelWarn) {
		log.Warn("a record is older than the retention of its topic, so the brokers may delete it within minutes",
			"topic", r.Topic, "timestamp", r.Timestamp.UTC(), "retention", retention,
			"to do", "raise the topic's retention.ms, or set its message.timestamp.type to LogAppendTime; then write any deleted results again")
	}
}
