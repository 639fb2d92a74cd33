package queues

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/logger"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/mqttio"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// checkRemedy checks that a bad element fails a job with an error that advises dead letters, and that with dead letters
// only that element is rejected.
func checkRemedy[T any](t *testing.T, s sink.Sink[T], good, bad T, cause string) {
	t.Helper()
	run := func(p *model.Pipeline) error {
		_, err := millrace.Run(t.Context(), p, millrace.Options{Parallelism: 1, Restart: restart.None{}})
		return err
	}
	input := func(p *model.Pipeline) model.PCollection[T] {
		return transforms.Map(transforms.Create(p, 0, 1), func(i int) T { return []T{bad, good}[i] })
	}
	var failing, p model.Pipeline
	message.Write(input(&failing), s)
	if got := fmt.Sprint(run(&failing)); !strings.Contains(got, cause) || !strings.Contains(got, "transforms.DeadLetters") {
		t.Errorf("without dead letters: got %.1000s", got)
	}
	var letters transforms.DeadLetters[T]
	var causes []string
	message.Write(input(&p), s, letters.To())
	transforms.Map(letters.Collection(), func(l transforms.DeadLetter[T]) bool { causes = append(causes, l.Cause); return true })
	must(t, run(&p))
	if len(causes) != 1 || !strings.Contains(causes[0], cause) {
		t.Errorf("got the dead letters %q", causes)
	}
}

// A fragile value cannot be stored if it is broken.
type fragile struct{ broken bool }

func (f fragile) MarshalBinary() ([]byte, error) {
	if f.broken {
		return nil, errors.New("broken value")
	}
	return nil, nil
}

func (*fragile) UnmarshalBinary([]byte) error { return nil }

func TestRejectedElementsBecomeDeadLetters(t *testing.T) {
	large := strings.Repeat("x", 2<<20)
	t.Run("NATS max_msg_size", func(t *testing.T) {
		s := startNATS(t, jetstream.StreamConfig{MaxMsgSize: 2000})
		checkRemedy(t, natsSink("s.a"), large[:1945], large[:1946], "max_msg_size")
		if n := len(s.messages()); n != 1 {
			t.Errorf("got %d messages", n)
		}
		must(t, writeWithoutCommit(t, natsSink("other"), large[:3000]))
	})
	t.Run("MQTT", func(t *testing.T) {
		startMosquitto(t, "allow_anonymous true\nmax_packet_size 2000")
		s := mqttio.Sink(mqttio.SinkOptions[string]{Broker: mqttBroker, Topic: func(string) string { return "s/a" }, Codec: message.Text(), MaxPacketBytes: 2000})
		checkRemedy(t, s, large[:1990], large[:1991], "MaxPacketBytes is 2000")
		if err := write(t.Context(), mqttSink("s/a", false), []string{large[:3000]}); !strings.Contains(fmt.Sprint(err), "set MaxPacketBytes") {
			t.Errorf("without MaxPacketBytes: got %v", err)
		}
	})
	t.Run("PubSub", func(t *testing.T) {
		startGoogle(t)
		checkRemedy(t, textSink("gcppubsub://projects/p/topics/t", func(s string) string { return s }), "a", "\xff", "invalid key")
	})
	t.Run("HTTP", func(t *testing.T) {
		receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		defer receiver.Close()
		checkRemedy(t, httpio.Sink(httpio.SinkOptions[float64]{Name: "n", URL: receiver.URL}), 1, math.NaN(), "NaN")
	})
	t.Run("outbox", func(t *testing.T) {
		checkRemedy(t, outbox.Sink("n", func(context.Context, string, fragile) error { return nil }), fragile{}, fragile{true}, "broken value")
	})
	t.Run("Kafka", func(t *testing.T) {
		cluster, err := kfake.NewCluster(kfake.Ports(25627), kfake.SeedTopics(1, "t"))
		must(t, err)
		defer cluster.Close()
		s := kafkaio.Sink(kafkaio.WriteOptions{Cluster: kafkaio.Cluster{Brokers: cluster.ListenAddrs()}})
		good := kafkaio.Record{Topic: "t", Value: []byte(large[:1_048_460])}
		checkRemedy(t, s, good, kafkaio.Record{Topic: "t", Value: []byte(large)}, "max.message.bytes")
		checkRemedy(t, s, good, kafkaio.Record{}, "has a Topic")
	})
}

func TestNATSDeadLettersUnblockAJobThatHasState(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	dir := t.TempDir()
	opts := jobOptions(dir)
	opts.Restart = restart.None{}
	start := func(deadLetters bool) runners.Job {
		var p model.Pipeline
		in := message.Read(&p, natsio.Source(natsio.Options{Server: natsServer, Stream: "S", Subjects: []string{"s.in"}}), message.Options[string]{Codec: message.Text()})
		out := natsio.Sink(natsio.SinkOptions[string]{Server: natsServer, Subject: func(v string) string { return "s.out." + v }})
		if deadLetters {
			var bad transforms.DeadLetters[string]
			message.Write(in, out, bad.To())
			lines := transforms.Map(bad.Collection(), func(l transforms.DeadLetter[string]) string { return l.Element })
			textio.Write(lines, filepath.Join(dir, "out", "lines"), textio.WriteOptions{})
		} else {
			transforms.Write(in, out)
		}
		job, err := millrace.Start(t.Context(), &p, opts)
		must(t, err)
		t.Cleanup(func() { <-job.Done() })
		return job
	}
	job := start(false)
	s.publish("s.in", "a")
	eventually(t, "the first copy", func() bool { return len(s.messages()) == 2 })
	s.publish("s.in", "*", "b")
	if _, err := job.Wait(); !strings.Contains(fmt.Sprint(err), "message.Write") {
		t.Fatal(err)
	}
	start(true)
	eventually(t, "the dead letter", func() bool { return fmt.Sprint(committed(t, dir)) == "[*]" })
	eventually(t, "the second copy", func() bool { return len(s.messages()) >= 5 })
	if all := s.messages(); len(all) != 5 || all[4].Subject != "s.out.b" {
		t.Errorf("got %d messages, ending with %s", len(all), all[len(all)-1].Subject)
	}
}

func TestNATSSinkNeedsNoPermissionToListStreams(t *testing.T) {
	deny := &server.Permissions{Publish: &server.SubjectPermission{Deny: []string{"$JS.API.>"}}}
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, Users: []*server.User{{Username: "u", Password: "p", Permissions: deny}}})
	must(t, err)
	denials := &denialCounter{Logger: logger.NewFileLogger(filepath.Join(t.TempDir(), "log"), false, false, false, false)}
	s.SetLogger(denials, false, false)
	s.Start()
	defer s.Shutdown()
	eventually(t, "the server", func() bool { return s.ReadyForConnections(time.Second) })
	out := natsio.Sink(natsio.SinkOptions[string]{Server: natsio.Server{URL: "nats://u:p@" + s.Addr().String()}, Subject: func(string) string { return "s.a" }})
	must(t, writeWithoutCommit(t, out, strings.Repeat("x", 2000)))
	// The server does not answer a denied request, so the sink must not repeat it.
	if err := writeWithoutCommit(t, out, strings.Repeat("x", 2<<20)); err == nil || denials.count.Load() != 1 {
		t.Errorf("got %v after %d denied requests", err, denials.count.Load())
	}
}

// A denialCounter counts the requests that a NATS server logs as denied.
type denialCounter struct {
	server.Logger
	count atomic.Int64
}

func (d *denialCounter) Errorf(format string, args ...any) {
	if strings.Contains(fmt.Sprintf(format, args...), "Publish Violation") {
		d.count.Add(1)
	}
}
