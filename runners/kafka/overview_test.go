package kafka_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/status"
)

func (w *kafkaTestEnv) reportApplication() runners.ApplicationReport {
	w.t.Helper()
	r, err := w.runner().ReportApplication(w.t.Context())
	w.must(err)
	return r
}

func TestApplicationReportCoversAllWorkers(t *testing.T) {
	w := newInputTopicEnv(t, false)
	workers := []*member{w.start(nil), w.start(nil), w.start(nil), w.start(nil)}
	for _, m := range workers {
		m.has(1)
	}
	w.produce(0, 25)
	w.until("two windows have fired", func() bool { return len(w.ledger.lines()) == 2 })
	cl := w.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, second := range []int{3, 60} { // the first record is late, and the second makes partition 1 lag
		w.must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "input", Timestamp: w.at(second)}).FirstErr())
	}
	if w.cluster.TopicInfo("app-queries") != nil {
		t.Error("workers without tables have created the queries topic")
	}
	var r runners.ApplicationReport
	w.until("the report has the dropped element, and a chain that ends at the owner of the lagging partition", func() bool {
		if r = w.reportApplication(); r.Dropped != 1 || len(r.Holds) == 0 {
			return false
		}
		cause := r.Holds[0].Links[len(r.Holds[0].Links)-1]
		return cause.Name == "input/1" && slices.ContainsFunc(r.Workers, func(x runners.ApplicationWorker) bool {
			return x.Name == cause.Worker && slices.Equal(x.KeyGroups, []int{1})
		})
	})
	if len(r.Workers) != 4 || r.Missing != nil || r.Sources[0].Lag != 0 || r.Watermark != r.Sources[0].Watermark || r.Watermark < model.TimestampOf(w.at(22)) || r.Watermark > model.TimestampOf(w.at(24)) {
		t.Errorf("the report is %+v", r)
	}

	h, err := status.NewHandler(workers[3].Job, status.Access{})
	w.must(err)
	defer h.Close()
	request, response := httptest.NewRequest(http.MethodGet, "http://localhost/application", nil), httptest.NewRecorder()
	request.RemoteAddr = "127.0.0.1:1"
	h.ServeHTTP(response, request)
	var served runners.ApplicationReport
	if err := json.Unmarshal(response.Body.Bytes(), &served); err != nil || len(served.Workers) != 4 || served.Dropped != 1 {
		t.Errorf("a worker serves %s", response.Body)
	}
}

func TestApplicationReportShowsWhatItLacks(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for session timeouts")
	w := newKafkaTestEnv(t)
	w.ran()
	if r := w.reportApplication(); len(r.Workers) != 0 || len(r.Missing) != groups || r.Watermark != model.MinTimestamp {
		t.Errorf("without workers, the report is %+v", r)
	}
	a, b := w.start(nil), w.start(nil)
	a.has(groups / 2)
	b.has(groups / 2)
	w.reads(800)
	b.hold(kmsg.Produce)
	r := w.reportApplication()
	silent := r.Workers[slices.IndexFunc(r.Workers, func(x runners.ApplicationWorker) bool { return x.Name == b.about().Name })]
	if !strings.Contains(silent.Error, "no response") || len(r.Missing) != groups/2 || !slices.Equal(r.Missing, silent.KeyGroups) || r.Watermark != model.MinTimestamp {
		t.Errorf("with a silent worker, the report is %+v", r)
	}
}

func TestWorkersRunWithoutRightsOnTheQueriesTopic(t *testing.T) {
	w := newKafkaTestEnv(t)
	cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), w.client())
	w.must(err)
	denied := make(chan struct{}, 1)
	w.cluster.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		req := r.(*kmsg.MetadataRequest)
		if len(req.Topics) != 1 || req.Topics[0].Topic == nil || *req.Topics[0].Topic != "app-queries" {
			return nil, nil, false
		}
		select {
		case denied <- struct{}{}:
		default:
		}
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.Brokers, resp.ControllerID, resp.ClusterID = cluster.Brokers, cluster.ControllerID, cluster.ClusterID
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: req.Topics[0].Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return resp, nil, true
	})
	m := w.start(nil)
	<-denied
	if w.finish(m); strings.Contains(m.said(), "WARN") && strings.Contains(m.said(), "queries") || m.Report().Restart.Restarts > 0 {
		t.Errorf("the log is:\n%s", m.said())
	}
}
