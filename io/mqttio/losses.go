package mqttio

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
)

const (
	// defaultQueueLength is Mosquitto's default limit on the messages that wait for a client.
	defaultQueueLength = 1000
	// backlogPeriod is the time after connecting in which messages count as queued. MQTT does not mark them.
	backlogPeriod = 10 * time.Second
)

// filterNotices records the notices about filters that a source has logged. They do not concern data.
type filterNotices struct{ removedFilter, silentFilters atomic.Bool }

// A lossWatch warns of the signs that the broker drops messages of one connection, which MQTT does not report.
type lossWatch struct {
	client string
	// resumedAt is zero if the session is new.
	resumedAt time.Time
	messages  int
}

// observe notes a message that is not retained.
func (w *lossWatch) observe(ctx context.Context, topic string, qos byte) {
	if qos == 0 {
		if log := warncode.MessagesAtRisk.Report(ctx, w.client, "QoS"); log.Enabled(ctx, slog.LevelWarn) {
			log.Warn("a message has QoS 0; the MQTT broker drops such messages while the job is down or slow",
				"client", w.client, "topic", topic, "to do", "publish with QoS 1")
		}
		return
	}
	w.messages++
	if w.messages == defaultQueueLength && time.Since(w.resumedAt) < backlogPeriod {
		warncode.MessagesAtRisk.Report(ctx, w.client, "backlog").Warn("the resumed session has enough messages to fill a queue of the default size; if it was full, the MQTT broker has dropped messages",
			"client", w.client, "to do", "check the broker's log, and keep its limit (max_queued_messages in Mosquitto) above the messages of an outage")
	}
}

// A filterWatch logs the signs that a resumed session has other filters than the source. MQTT cannot list them.
type filterWatch struct {
	warned  *filterNotices
	client  string
	filters []string
	// isConfirmed is set for each filter that this connection subscribes to, or that was the only match of a message.
	isConfirmed []atomic.Bool
}

func newFilterWatch(o Options, warned *filterNotices, subscribing []string) *filterWatch {
	w := &filterWatch{warned: warned, client: o.ClientID, filters: o.Topics, isConfirmed: make([]atomic.Bool, len(o.Topics))}
	for i, filter := range o.Topics {
		w.isConfirmed[i].Store(slices.Contains(subscribing, filter))
	}
	return w
}

// observe notes a message. One without a filter is still processed, because a broker may rewrite topics.
func (w *filterWatch) observe(ctx context.Context, topic string) {
	matches := func(filter string) bool { return matchesFilter(filter, topic) }
	if i := slices.IndexFunc(w.filters, matches); i >= 0 {
		if !w.isConfirmed[i].Load() && !slices.ContainsFunc(w.filters[i+1:], matches) {
			w.isConfirmed[i].Store(true)
		}
		return
	}
	if !slices.ContainsFunc(w.filters, hasBrokerPrefix) && !w.warned.removedFilter.Swap(true) {
		ctxlog.FromContext(ctx).Warn("a message matches no filter, but is processed; the MQTT session may still have a filter that was removed",
			"client", w.client, "topic", topic, "to do", "to unsubscribe, use a new ClientID")
	}
}

// hasBrokerPrefix reports whether a filter may have a prefix that its messages lack, such as $queue/.
func hasBrokerPrefix(filter string) bool {
	return strings.HasPrefix(filter, "$") && !strings.HasPrefix(filter, "$share/")
}

// logSilentFilters logs the unconfirmed filters. It does not warn, because a quiet topic is ordinary.
func (w *filterWatch) logSilentFilters(ctx context.Context) {
	var silent []string
	for i, filter := range w.filters {
		if !w.isConfirmed[i].Load() {
			silent = append(silent, filter)
		}
	}
	if len(silent) > 0 && !w.warned.silentFilters.Swap(true) {
		ctxlog.FromContext(ctx).Info("no message has confirmed that the resumed MQTT session has these filters; a broker that has crashed may have lost them",
			"client", w.client, "filters", silent, "to do", "if messages stay missing, run the job without the filter until a checkpoint completes, and add it again")
	}
}
