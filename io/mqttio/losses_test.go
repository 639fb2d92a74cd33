package mqttio

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/io/internal/broker"
	"github.com/millrace/millrace/io/internal/logtest"
)

func TestSignsOfDroppedMessagesAreLoggedOnce(t *testing.T) {
	log := logtest.Capture(t)
	synctest.Test(t, func(t *testing.T) {
		receive := func(resumedAt time.Time, messages int, qos byte) {
			w := lossWatch{resumedAt: resumedAt}
			for range messages {
				w.observe(t.Context(), "a", qos)
			}
		}
		receive(time.Time{}, defaultQueueLength, 1)
		receive(time.Now().Add(-time.Minute), defaultQueueLength, 1)
		receive(time.Now(), defaultQueueLength-1, 1)
		log.Want("")
		receive(time.Now(), defaultQueueLength, 1)
		receive(time.Now(), defaultQueueLength, 1)
		log.Want("max_queued_messages")
		receive(time.Now(), 2, 0)
		log.Want("QoS 0")
	})
}

func TestAStalledInboxIsLogged(t *testing.T) {
	log := logtest.Capture(t)
	for delay, warning := range map[time.Duration]string{time.Second: "", time.Hour: "for a minute"} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
			defer cancel()
			messages := make(chan int, 1)
			messages <- 1
			_ = broker.StoreInBatches(ctx, messages, func([]int) error { // ends with the timeout
				time.Sleep(delay)
				return nil
			})
		})
		log.Want(warning)
	}
}

func TestOtherFiltersOfASessionAreLoggedOnce(t *testing.T) {
	log := logtest.Capture(t)
	ctx := t.Context()
	w := newFilterWatch(Options{Topics: []string{"a/+", "b/#", "new"}}, new(filterNotices), []string{"new"})
	if n := testing.AllocsPerRun(100, func() { w.observe(ctx, "a/1") }); n > 0 {
		t.Errorf("a message takes %v allocations", n)
	}
	newFilterWatch(Options{Topics: []string{"$queue/c"}}, w.warned, nil).observe(ctx, "c")
	log.Want("")

	w.logSilentFilters(ctx)
	w.logSilentFilters(ctx)
	log.Want("filters=[b/#]")
	w.observe(ctx, "a")
	w.observe(ctx, "c")
	log.Want("topic=a")
}

func TestOnlyAReplacedSessionIsALoss(t *testing.T) {
	var warnings datawarning.Registry
	ctx := datawarning.WithRegistry(t.Context(), &warnings)
	o := Options{Broker: Broker{URL: "tcp://localhost:1883"}, ClientID: "job", Topics: []string{"a"}}
	var s subscriber
	s.subscribed.Store(new(""))

	s.beginSession(ctx, o)
	if got := warnings.List(); got != nil {
		t.Errorf("the first session has the warnings %+v", got)
	}

	s.setFilters(o, o.Topics, nil)
	s.beginSession(ctx, o)
	if warnings.Losses()["session-lost"] == 0 || len(s.missingFilters(o)) != 1 {
		t.Errorf("the second session has the warnings %+v, and lacks the filters %q", warnings.List(), s.missingFilters(o))
	}
}
