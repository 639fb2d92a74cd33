package kafkautil

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A Retention is the age, by the producer's timestamp, at which a topic deletes a record.
type Retention struct {
	// Period is 0 if there is no such age, or if it is unknown.
	Period time.Duration
	// IsKnown is set if the cluster has described the topic's retention.
	IsKnown bool
}

// Retention returns the retention of a fetched topic.
func (l *BatchLimits) Retention(topic string) Retention {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.retentionByTopic[topic]
}

func retentionOf(configs []kadm.Config) Retention {
	settings := map[string]string{}
	for _, c := range configs {
		settings[c.Key] = c.MaybeValue()
	}
	policy := settings["cleanup.policy"]
	millis := settings["retention.ms"]
	switch {
	case policy == "compact" || settings["message.timestamp.type"] == "LogAppendTime":
		return Retention{IsKnown: true}
	case !strings.Contains(policy, "delete") || millis == "": // a hosted service may omit settings
		return Retention{}
	}
	period, _ := time.ParseDuration(millis + "ms") // 0 after an overflow, which means centuries
	return Retention{Period: max(period, 0), IsKnown: true}
}
