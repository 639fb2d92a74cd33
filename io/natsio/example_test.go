package natsio_test

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

type Order struct {
	Region string
	Cents  int64
	At     time.Time
}

func Example() {
	millrace.Main(func(p *model.Pipeline) error {
		server := natsio.Server{URL: "nats://localhost:4222"}
		stream := natsio.Source(natsio.Options{Server: server, Stream: "ORDERS"})
		orders := message.Read(p, stream, message.Options[Order]{
			EventTime:  func(o Order) model.Timestamp { return model.TimestampOf(o.At) },
			Watermarks: source.BoundedOutOfOrderness(10 * time.Second),
		})
		large := transforms.Filter(orders, func(o Order) bool { return o.Cents > 100_000 })
		transforms.Write(large, natsio.Sink(natsio.SinkOptions[Order]{
			Server:  server,
			Subject: func(o Order) string { return "review." + o.Region },
		}))
		return nil
	})
}

func ExampleSink_deadLetters() {
	millrace.Main(func(p *model.Pipeline) error {
		orders := transforms.Create(p, Order{Region: "north"}, Order{Region: "not a subject"})
		out := natsio.Sink(natsio.SinkOptions[Order]{
			Server:  natsio.Server{URL: "nats://localhost:4222"},
			Subject: func(o Order) string { return "review." + o.Region },
		})
		var rejected transforms.DeadLetters[Order]
		message.Write(orders, out, rejected.To())
		jsonio.Write(rejected.Collection(), "rejected/orders", jsonio.WriteOptions{})
		return nil
	})
}
