//go:build bench

package queues

import (
	"errors"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/mqttio"
	"github.com/millrace/millrace/io/pubsubio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

type reading struct {
	Sensor  string
	Celsius float64
}

const readingJSON = `{"Sensor":"boiler-room-17","Celsius":21.5}`

func liveHeapMB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1e6
}

// measure returns how long a checkpointing job takes to decode a backlog. It reports the live heap size after 20% and
// 80% of the messages.
func measure(b *testing.B, src source.Source[message.Message], total int) (took time.Duration) {
	var p model.Pipeline
	began, n, done := time.Now(), 0, make(chan struct{})
	transforms.ForEach(message.Read(&p, src, message.Options[reading]{}), func(reading) {
		switch n++; n {
		case total / 5:
			b.ReportMetric(liveHeapMB(), "early-heap-MB")
		case total * 4 / 5:
			b.ReportMetric(liveHeapMB(), "late-heap-MB")
		case total:
			took = time.Since(began)
			close(done)
		}
	})
	_, err := millrace.Run(b.Context(), &p, millrace.Options{Parallelism: 1, StateDir: b.TempDir(), CheckpointEvery: time.Second, Stop: done})
	if !errors.Is(err, runners.ErrStopped) {
		b.Fatal(err)
	}
	b.ReportMetric(float64(total)/took.Seconds(), "messages/s")
	return took
}

// BenchmarkNATS compares a job with a plain consumer loop without acknowledgements. Both decode with the same codec.
func BenchmarkNATS(b *testing.B) {
	const total = 1_000_000
	s := startNATS(b, jetstream.StreamConfig{})
	for range total / 2000 {
		s.publish("s.a", slices.Repeat([]string{readingJSON}, 2000)...)
	}
	var plain, job time.Duration
	for b.Loop() {
		began, n, done := time.Now(), 0, make(chan struct{})
		consumer, err := s.OrderedConsumer(b.Context(), jetstream.OrderedConsumerConfig{})
		must(b, err)
		codec := message.JSON[reading]()
		consuming, err := consumer.Consume(func(m jetstream.Msg) {
			var r reading
			if err := codec.Unmarshal(b.Context(), m.Data(), &r); err != nil {
				b.Error(err)
			}
			if n++; n == total {
				close(done)
			}
		}, jetstream.PullMaxBytes(4<<20))
		must(b, err)
		<-done
		plain += time.Since(began)
		consuming.Stop()
		job += measure(b, natsSource(), total)
	}
	b.ReportMetric(plain.Seconds()/job.Seconds(), "of-plain-loop")
}

func BenchmarkMQTT(b *testing.B) {
	const total = 50_000 // a session has only 65,535 packet IDs
	startMosquitto(b, "allow_anonymous true")
	subscribe(b, "job", "s/#", nil).Disconnect(1000)
	for b.Loop() {
		must(b, write(b.Context(), mqttSink("s/a", false), slices.Repeat([]string{readingJSON}, total)))
		measure(b, mqttio.Source(mqttio.Options{Broker: mqttBroker, ClientID: "job", Topics: []string{"s/#"}}), total)
	}
}

func BenchmarkRabbit(b *testing.B) {
	const total = 200_000
	startRabbit(b)
	for b.Loop() {
		withRabbit(b, func(ch *amqp.Channel) {
			for range total {
				must(b, ch.Publish("x", "k", false, false, amqp.Publishing{Body: []byte(readingJSON)}))
			}
		})
		measure(b, pubsubio.Source(pubsubio.Options{URL: "rabbit://q"}), total)
	}
}
