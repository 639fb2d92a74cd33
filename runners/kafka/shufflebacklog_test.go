package kafka_test

import (
	"bytes"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/metrics"
	"github.com/millrace/millrace/transforms"
)

// scrapeBacklog returns the sum of millrace_backlog over the workers.
func scrapeBacklog(workers ...*member) (sum int64) {
	for _, m := range workers {
		response := httptest.NewRecorder()
		metrics.Handler(m.Report).ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
		for _, match := range regexp.MustCompile(`(?m)^millrace_backlog\{.*\} (.*)`).FindAllStringSubmatch(response.Body.String(), -1) {
			n, _ := strconv.ParseFloat(match[1], 64)
			sum += int64(n)
		}
	}
	return sum
}

func TestBacklogIncludesShuffledElements(t *testing.T) {
	w := newKafkaTestEnv(t, kfake.SeedTopics(1, "in"))
	gate := make(chan struct{})
	open := sync.OnceFunc(func() { close(gate) })
	defer open()
	w.build = func(p *model.Pipeline) {
		values := transforms.Map(w.readInput(p), func(r kafkaio.Record) string { return string(r.Value) })
		transforms.ForEach(transforms.Reshuffle(values), func(string) { <-gate })
	}
	const total = 300
	var records []*kgo.Record
	for range total {
		records = append(records, &kgo.Record{Topic: "in", Value: bytes.Repeat([]byte("x"), 100)})
	}
	w.must(w.client().ProduceSync(t.Context(), records...).FirstErr())
	m := w.start(nil)
	w.until("the backlog includes elements that the source has read", func() bool {
		return scrapeBacklog(m) == total && m.Report().Sources[0].Done > 0
	})
	if r := w.reportApplication(); r.Backlog != total || r.Sources[0].Lag >= total {
		t.Errorf("the report has the backlog %d and the source lag %d, want %d and less", r.Backlog, r.Sources[0].Lag, total)
	}
	open()
	w.until("the backlog is empty", func() bool { return scrapeBacklog(m) == 0 })
}

func TestBacklogOmitsTheProcessedPartOfARecord(t *testing.T) {
	w := newKafkaTestEnv(t)
	const total = 50 * groups
	var calls atomic.Int64
	w.build = func(p *model.Pipeline) {
		transforms.ForEach(transforms.Reshuffle(transforms.CreateList(p, make([]int, total))), func(int) {
			time.Sleep(100 * time.Millisecond)
			calls.Add(1)
		})
	}
	m := w.start(nil)
	defer m.stop()
	w.until("half of the elements are processed", func() bool { return calls.Load() >= total/2 })
	if got := scrapeBacklog(m); got > total*4/5 || got < total-calls.Load()-groups { // the count lags by a few steps
		t.Errorf("after %d of %d elements, the backlog is %d", calls.Load(), total, got)
	}
}

func TestNewOwnerReportsNoBacklogUntilItHasFetched(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.ran()
	release := w.holdFetches("app-blocks")
	m := w.start(nil)
	m.has(groups)
	if list := m.about().KeyGroups; slices.ContainsFunc(list, func(g runners.KeyGroupReport) bool { return !g.BacklogPartial }) {
		t.Errorf("before the first fetch, the key groups are %+v", list)
	}
	release()
	w.until("all backlogs are measured", func() bool {
		return !slices.ContainsFunc(m.about().KeyGroups, func(g runners.KeyGroupReport) bool { return g.BacklogPartial })
	})
}
