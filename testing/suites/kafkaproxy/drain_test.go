package kafkaproxy_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/testing/suites/internal/kafkaproxy"
)

// The broker is slow, so the backlog is still unread when the drain is requested.
func TestADrainReadsTheBacklogOfATopic(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	backlog := func(s *scenario) {
		s.proxy.Handle(func(c *kafkaproxy.Call) {
			if c.Forward(); c.Key() == kmsg.Fetch {
				time.Sleep(200 * time.Millisecond)
			}
		})
		for range 10 {
			s.write()
		}
	}
	check := func(s *scenario, err error) {
		s.must(err)
		s.await("all windows are committed", func() bool { return len(s.committed()) == int(s.written/40*5) })
	}
	t.Run("direct", func(t *testing.T) {
		s := newScenario(t, nil)
		job := s.onDirect()(t.Context(), quiet)
		s.advance()
		backlog(s)
		_, err := job.StopWithSavepoint(t.Context(), "", true)
		check(s, err)
		<-job.Done()
	})
	t.Run("kafka", func(t *testing.T) {
		s := newScenario(t, nil)
		w := s.start(s.onKafka, nil)
		s.advance()
		w.stop()
		backlog(s)
		_, err := kafka.Runner{Brokers: s.proxy.Brokers(), App: s.app, TransactionEvery: 20 * time.Millisecond, Drain: true, Logger: quiet}.Run(t.Context(), s.pipeline())
		check(s, err)
	})
}
