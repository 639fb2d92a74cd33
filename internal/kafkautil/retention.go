package kafkautil

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Retention returns the age, by the producer's timestamp, at which a fetched topic deletes a record. It returns 0 if
// there is no such age, or if it is unknown.
func (l *BatchLimits) Retention(topic string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.retentionByTopic[topic]
}

func retentionOf(configs []kadm.Config) time.Duration {
	settings := map[string]string{}
	for _, c := range configs {
		settings[c.Key] = c.MaybeValue()
	}
	if !strings.Contains(settings["cleanup.policy"], "delete") || settings["message.timestamp.type"] == "LogAppendTime" {
		return 0
	}
	retention, _ := time.ParseDuration(settings["retention.ms"] + "ms") // 0 after an overflow, which means centuries
	return max(retention, 0)
}
