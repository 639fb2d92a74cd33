package mistakes_test

import (
	"context"
	"crypto/tls"

	"gocloud.dev/pubsub"

	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/mqttio"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/io/pubsubio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

func init() {
	// Construction checks only that a scheme is registered, and the real drivers are slow to compile.
	for _, scheme := range []string{"awssqs", "rabbit"} {
		pubsub.DefaultURLMux().RegisterTopic(scheme, new(pubsub.URLMux))
	}
	topics["queues"] = queueMistakes()
	nonConstructionErrors["io/internal/broker"] = "connection errors"
	for _, f := range []string{"client.retry", "inspect", "table.checkMirror", "table.windowError", "tableWriter.insert", "tableWriter.refuse", "tableWriter.wrap"} {
		nonConstructionErrors["io/clickhouseio."+f] = "of the server or its table"
	}
	for _, folder := range []string{"io/icebergio", "io/icebergio/internal/tablesink"} {
		nonConstructionErrors[folder] = "a module of its own, whose TestMistakes has the cases"
	}
}

func fromQueue(src source.Source[message.Message]) func(*model.Pipeline) {
	return func(p *model.Pipeline) { message.Read(p, src, message.Options[int]{}) }
}

func toQueue(s sink.Sink[int]) func(*model.Pipeline) {
	return func(p *model.Pipeline) { transforms.Write(someInts(p), s) }
}

var (
	natsServer = natsio.Server{URL: "nats://localhost"}
	mqttBroker = mqttio.Broker{URL: "tcp://localhost:1883"}
)

func queueMistakes() []mistake {
	return []mistake{
		{"NATS without a URL", fromQueue(natsio.Source(natsio.Options{Stream: "S"}))},
		{"NATS with a subject as its stream", fromQueue(natsio.Source(natsio.Options{Server: natsServer, Stream: "orders.>"}))},
		{"NATS with Latest and ToEnd", fromQueue(natsio.Source(natsio.Options{Server: natsServer, Stream: "S", Latest: true, ToEnd: true}))},
		{"NATS with an invalid filter", fromQueue(natsio.Source(natsio.Options{Server: natsServer, Stream: "S", Subjects: []string{"a.>.b"}}))},
		{"NATS sink without a subject", toQueue(natsio.Sink(natsio.SinkOptions[int]{Server: natsServer}))},
		{"MQTT without a client ID", fromQueue(mqttio.Source(mqttio.Options{Broker: mqttBroker}))},
		{"MQTT without topics", fromQueue(mqttio.Source(mqttio.Options{Broker: mqttBroker, ClientID: "c"}))},
		{"MQTT with an invalid filter", fromQueue(mqttio.Source(mqttio.Options{Broker: mqttBroker, ClientID: "c", Topics: []string{"a/#/b"}}))},
		{"MQTT without a scheme", toQueue(mqttio.Sink(mqttio.SinkOptions[int]{Broker: mqttio.Broker{URL: "localhost:1883"}}))},
		{"MQTT with TLS on a plain connection", toQueue(mqttio.Sink(mqttio.SinkOptions[int]{Broker: mqttio.Broker{URL: mqttBroker.URL, TLS: new(tls.Config)}}))},
		{"MQTT sink without a topic", toQueue(mqttio.Sink(mqttio.SinkOptions[int]{Broker: mqttBroker}))},
		{"MQTT with a negative packet size", toQueue(mqttio.Sink(mqttio.SinkOptions[int]{Broker: mqttBroker, Topic: func(int) string { return "t" }, MaxPacketBytes: -1}))},
		{"cloud queue without a URL", fromQueue(pubsubio.Source(pubsubio.Options{}))},
		{"cloud queue with a password", fromQueue(pubsubio.Source(pubsubio.Options{URL: "rabbit://user:secret@host/q"}))},
		{"cloud queue without its driver", fromQueue(pubsubio.Source(pubsubio.Options{URL: "azuresb://t?subscription=s"}))},
		{"FIFO queue without a key", toQueue(pubsubio.Sink(pubsubio.SinkOptions[int]{URL: "awssqs://localhost/1/q.fifo"}))},
		{"outbox with a negative batch size", toQueue(outbox.BatchSink("s", outbox.BatchOptions[int]{MaxCount: -1}, func(context.Context, string, []int) error { return nil }))},
		{"ClickHouse without a URL", toQueue(clickhouseio.Sink[int](clickhouseio.Options{Table: "t"}))},
		{"ClickHouse without a table", toQueue(clickhouseio.Sink[int](clickhouseio.Options{URL: "http://localhost"}))},
		{"ClickHouse with oversized inserts", toQueue(clickhouseio.Sink[int](clickhouseio.Options{URL: "http://localhost", Table: "t", MaxRows: 2e6}))},
		{"RabbitMQ sink with transient messages", toQueue(pubsubio.Sink(pubsubio.SinkOptions[int]{URL: "rabbit://x"}))},
	}
}
