package httpio_test

import (
	"fmt"
	"net/http"
	"time"

	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type Order struct {
	Customer string
	Cents    int64
	At       time.Time
}

// This pipeline receives orders by HTTP, and posts the large ones to another service.
func Example() {
	var p model.Pipeline
	token := "read it from a file or the environment"

	endpoint := httpio.Source(httpio.Options{Inbox: inbox.Options{Name: "orders"}, Listen: ":8081", Token: token, IDHeader: "Idempotency-Key"})
	var invalid transforms.DeadLetters[message.Message]
	orders := message.Read(&p, endpoint, message.Options[Order]{
		EventTime:  func(o Order) model.Timestamp { return model.TimestampOf(o.At) },
		Watermarks: source.BoundedOutOfOrderness(time.Minute).FollowClock(time.Minute).MaxAhead(time.Hour),
	}, invalid.To())

	large := transforms.Filter(orders, func(o Order) bool { return o.Cents >= 100_000 })
	transforms.Write(large, httpio.Sink(httpio.SinkOptions[Order]{
		Name:   "large-orders",
		URL:    "https://example.com/orders",
		Header: http.Header{"Authorization": {"Bearer " + token}},
		Key:    func(o Order) string { return o.Customer },
	}))

	guarantees, err := direct.Runner{Checkpoints: direct.Checkpoints{Dir: "state"}}.Guarantees(&p)
	if err != nil {
		fmt.Println(err)
	}
	for _, g := range guarantees {
		fmt.Println(g)
	}
	// Output:
	// Write: at least once: after a failure, elements may be redelivered with the same keys: exactly once if the receiver deduplicates by key
}
