package kafka_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

func (w *kafkaTestEnv) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// ran runs the application until it has committed some results, and then stops it.
func (w *kafkaTestEnv) ran() {
	m := w.start(nil)
	w.reads(500)
	m.stop()
}

func TestFailuresAreReported(t *testing.T) {
	denies := func(key kmsg.Key, err *kerr.Error) func(*kafkaTestEnv) {
		return func(w *kafkaTestEnv) { w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: err, Count: -1}) }
	}
	for name, c := range map[string]struct {
		before func(*kafkaTestEnv)
		change func(*kafka.Runner)
		want   string
	}{
		"no broker":                  {before: func(w *kafkaTestEnv) { w.build = func(p *model.Pipeline) { sums(p, w.feed) }; w.cluster.Close() }, change: func(r *kafka.Runner) { r.StartupTimeout = time.Second }, want: "check the addresses"},
		"no application name":        {change: func(r *kafka.Runner) { r.App = "" }, want: "-app"},
		"invalid application name":   {change: func(r *kafka.Runner) { r.App = "a b" }, want: "is not a valid topic prefix"},
		"CreateTopics denied":        {before: denies(kmsg.CreateTopics, kerr.TopicAuthorizationFailed), want: "topics that begin with app-"},
		"Produce denied":             {before: denies(kmsg.Produce, kerr.TopicAuthorizationFailed), want: "topics that begin with app-"},
		"DeleteRecords denied":       {before: denies(kmsg.DeleteRecords, kerr.TopicAuthorizationFailed), want: "DELETE"},
		"InitProducerID denied":      {before: denies(kmsg.InitProducerID, kerr.TransactionalIDAuthorizationFailed), want: "transactional IDs that begin with app-"},
		"JoinGroup denied":           {before: denies(kmsg.JoinGroup, kerr.GroupAuthorizationFailed), want: "on the group app"},
		"session timeout too long":   {change: func(r *kafka.Runner) { r.SessionTimeout = 24 * time.Hour }, want: "-session-timeout"},
		"state topic with retention": {before: func(w *kafkaTestEnv) { w.must(w.cluster.CreateTopic("app-state", groups, nil)) }, want: "topic app-state has retention.ms="},
		"different key group count":  {before: (*kafkaTestEnv).ran, change: func(r *kafka.Runner) { r.KeyGroups = 8 }, want: "has 4 partitions, but the program has 8 key groups"},
		"state topic deleted":        {before: func(w *kafkaTestEnv) { w.ran(); w.must(w.cluster.DeleteTopic("app-state")) }, want: "topic app-state is missing"},
		"plans topic deleted":        {before: func(w *kafkaTestEnv) { w.ran(); w.must(w.cluster.DeleteTopic("app-plans")) }, want: "has no pipeline version for them"},
		"first state record deleted": {before: func(w *kafkaTestEnv) { w.ran(); w.must(w.cluster.DeleteRecords("app-state", 1, 1)) }, want: "transaction 1 is missing"},
		"record from a foreign producer": {before: func(w *kafkaTestEnv) {
			w.ran()
			w.must(w.client().ProduceSync(w.t.Context(), &kgo.Record{Topic: "app-blocks", Value: []byte("hello, is anybody there?")}).FirstErr())
		}, want: "something other than Millrace"},
		"standby without a local directory": {change: func(r *kafka.Runner) { r.Standbys = 1 }, want: "-local-dir"},
		"local directory is a file":         {change: func(r *kafka.Runner) { r.LocalDir = "doc.go" }, want: "the directory for local stores"},
		"checkpoint storage is not a URL":   {change: func(r *kafka.Runner) { r.CheckpointStorage = "bucket" }, want: "must be a URL"},
		"output topic missing":              {before: func(w *kafkaTestEnv) { w.must(w.cluster.DeleteTopic("results")) }, want: "there is no such topic"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newKafkaTestEnv(t)
			if c.before != nil {
				c.before(w)
			}
			w.start(c.change).fails(c.want)
		})
	}
}

func TestAClusterThatIsTooOld(t *testing.T) {
	newKafkaTestEnv(t, kfake.MaxVersions(kversion.V2_8_0())).start(nil).fails("older than Kafka 3.0")
}

func TestAClusterWithTLSAndPasswords(t *testing.T) {
	server := httptest.NewTLSServer(nil) // started only to obtain a certificate
	server.Close()
	w := newKafkaTestEnv(t, kfake.TLS(&tls.Config{Certificates: server.TLS.Certificates}), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "ann", "secret"))
	w.build = func(p *model.Pipeline) { transforms.Write(sums(p, w.feed), w.ledger) }
	with := func(password string) func(*kafka.Runner) {
		return func(r *kafka.Runner) {
			r.Dial, r.TLS = nil, &tls.Config{RootCAs: x509.NewCertPool()}
			r.TLS.RootCAs.AddCert(server.Certificate())
			r.SASL = []sasl.Mechanism{scram.Auth{User: "ann", Pass: password}.AsSha512Mechanism()}
		}
	}
	w.start(nil).fails("-tls-ca")
	w.start(with("wrong")).fails("-sasl-file")
	w.feed.release(w.feed.each)
	if w.start(with("secret")).endsWell(); !slices.Equal(w.ledger.lines(), w.expected(sums)) {
		t.Error("the results differ from the direct runner's")
	}
}

func TestStateWithoutAReplicaIsAWarning(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		r.(*kmsg.CreateTopicsRequest).Topics[0].ReplicationFactor = 1
		return nil, nil, false
	})
	m := w.start(nil)
	if m.has(groups); !strings.Contains(m.said(), "state is on one broker only") {
		t.Errorf("the log is %s", m.said())
	}
}

func TestUserCodeThatAlwaysFailsEndsTheMember(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.runs(version1(func(context.Context) error { return errors.New("no good") }))
	w.feed.release(100)
	w.start(func(r *kafka.Runner) { r.Restart = restart.FixedDelay{Attempts: 2} }).fails("upgrade_test.go", "no good", "the 2 restarts")
}

func TestSlowKeyGroupBackpressuresOnlyTheSources(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.feed.each = 1 << 40
	w.feed.release(w.feed.each)
	var others atomic.Int64
	w.build = func(p *model.Pipeline) {
		keyed := transforms.KeyBy(transforms.Read(p, w.feed), func(n int64) int64 { return n % 64 })
		transforms.DoKeyed(keyed, nil, func(ctx context.Context, e *transforms.Keyed[int64, int64], _ transforms.Output[int64]) error {
			if e.Key == 0 {
				<-ctx.Done()
			}
			others.Add(1)
			return nil
		})
	}
	m := w.start(nil)
	w.until("the sources pause", func() bool { return m.about().Paused && others.Load() > 0 })
	// The first pause may be a temporary one, caused by a key group whose flow control window is still small.
	var r runners.Report
	w.until("they pause while only one key group is behind", func() bool {
		if r = m.Report(); r.Member == nil || !r.Member.Paused {
			return false
		}
		behind := slices.DeleteFunc(slices.Clone(r.Member.KeyGroups), func(g runners.KeyGroupReport) bool { return g.Lag == 0 })
		return len(behind) == 1 && behind[0].Lag > time.Second
	})
	if line := r.String(); !strings.Contains(line, "behind, sources pause") {
		t.Errorf("the progress line is %q", line)
	}
}
