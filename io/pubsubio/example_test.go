package pubsubio_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/pubsubio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type Order struct {
	Customer string
	Cents    int64
}

func reviewLargeOrders(p *model.Pipeline) {
	queue := pubsubio.Source(pubsubio.Options{URL: "gcppubsub://projects/shop/subscriptions/orders"})
	orders := message.Read(p, queue, message.Options[Order]{})
	large := transforms.Filter(orders, func(o Order) bool { return o.Cents > 100_000 })
	transforms.Write(large, pubsubio.Sink(pubsubio.SinkOptions[Order]{URL: "gcppubsub://projects/shop/topics/review"}))
}

// The job publishes each order of more than 100,000 cents for review. In place of the fake, a program imports the driver,
// gocloud.dev/pubsub/gcppubsub.
func Example() {
	service := fakeGoogle
	service.bodies = []string{
		`{"Customer": "ann", "Cents": 250000}`,
		`{"Customer": "bob", "Cents": 900}`,
		`{"Customer": "eve", "Cents": 120000}`,
	}
	dir, err := os.MkdirTemp("", "state")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	var p model.Pipeline
	reviewLargeOrders(&p)
	job := direct.Runner{
		Checkpoints: direct.Checkpoints{Dir: dir, Every: 50 * time.Millisecond},
		Logger:      slog.New(slog.DiscardHandler),
	}.Start(context.Background(), &p)

	for range 2 {
		select {
		case body := <-service.published:
			fmt.Println(body)
		case <-job.Done():
			_, err := job.Wait()
			fmt.Println(err)
			return
		}
	}
	job.Stop()
	<-job.Done()
	// Unordered output:
	// {"Customer":"ann","Cents":250000}
	// {"Customer":"eve","Cents":120000}
}
