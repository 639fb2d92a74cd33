package kafkaio_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
)

func TestARecordBeyondTheRetentionIsAWarning(t *testing.T) {
	monthAgo := model.TimestampOf(time.Now().AddDate(0, -1, 0))
	everyBroker(t, func(t *testing.T, c *testCluster) {
		for _, tt := range []struct {
			setting, value string
			at             model.Timestamp
			warnings       int
		}{
			{"retention.ms", "86400000", monthAgo, 1},
			{"retention.ms", "86400000", model.TimestampOf(time.Now()), 0},
			{"retention.ms", "86400000", model.MinTimestamp, 0},
			{"retention.ms", "-1", monthAgo, 0},
			{"retention.ms", "9223372036854775807", monthAgo, 0},
			{"cleanup.policy", "compact", monthAgo, 0},
			{"message.timestamp.type", "LogAppendTime", monthAgo, 0},
		} {
			topic := c.topic(t, 1)
			c.configure(t, topic, tt.setting, tt.value)
			var log strings.Builder
			logged := ctxlog.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
			p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
			for range 3 {
				if err := p.w.Write(logged, &kafkaio.Record{Key: []byte("a")}, &model.Meta{Timestamp: tt.at}); err != nil {
					t.Fatal(err)
				}
			}
			p.w.Close()
			if strings.Count(log.String(), "raise the topic's retention.ms") != tt.warnings {
				t.Errorf("%+v: the log is %q", tt, &log)
			}
		}
	})
}
