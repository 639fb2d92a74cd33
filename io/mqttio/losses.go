package mqttio

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

const (
	// defaultQueueLength is Mosquitto's default limit on the messages that wait for a client.
	defaultQueueLength = 1000
	// backlogPeriod is the time after connecting in which messages count as queued. MQTT does not mark them.
	backlogPeriod = 10 * time.Second
)

// lossWarnings records the warnings that a source has logged.
type lossWarnings struct{ qos, backlog atomic.Bool }

// A lossWatch warns of the signs that the broker drops messages of one connection, which MQTT does not report.
type lossWatch struct {
	warned *lossWarnings
	client string
	// resumedAt is zero if the session is new.
	resumedAt time.Time
	messages  int
}

// observe notes a message that is not retained.
func (w *lossWatch) observe(ctx context.Context, topic string, qos byte) {
	if qos == 0 {
		if !w.warned.qos.Swap(true) {
			ctxlog.FromContext(ctx).Warn("a message has QoS 0; the MQTT broker drops such messages while the job is down or slow",
				"client", w.client, "topic", topic, "to do", "publish with QoS 1")
		}
		return
	}
	w.messages++
	if w.messages == defaultQueueLength && time.Since(w.resumedAt) < backlogPeriod && !w.warned.backlog.Swap(true) {
		ctxlog.FromContext(ctx).Warn("the resumed session has enough messages to fill a queue of the default size; if it was full, the MQTT broker has dropped messages",
			"client", w.client, "to do", "check the broker's log, and keep its limit (max_queued_messages in Mosquitto) above the messages of an outage")
	}
}
