package httpio_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// This pipeline indexes each customer's latest order through the bulk API of Elasticsearch or OpenSearch.
func ExampleSink_bulk() {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Printf("%s", body)
		fmt.Fprint(w, `{"errors": false}`)
	}))
	defer server.Close()
	var p model.Pipeline
	orders := transforms.Create(&p, Order{Customer: "ada", Cents: 250})

	actions := transforms.TryMap(orders, func(_ context.Context, o Order) (string, error) {
		id, _ := json.Marshal(o.Customer)
		document, err := json.Marshal(o)
		return fmt.Sprintf("{\"index\":{\"_id\":%s}}\n%s", id, document), err
	})
	transforms.Write(actions, httpio.Sink(httpio.SinkOptions[string]{
		Name:   "search",
		URL:    server.URL + "/orders/_bulk?filter_path=errors,items.*.error",
		Header: http.Header{"Content-Type": {"application/x-ndjson"}},
		Codec:  message.Text(),
		Batch:  &outbox.BatchOptions[string]{MaxCount: 5000, MaxBytes: 5 << 20},
		CheckResponse: func(body []byte) error { // the status is 200 even if some actions failed
			var response struct{ Errors bool }
			if err := json.Unmarshal(body, &response); err != nil || response.Errors {
				return fmt.Errorf("indexing failed: %.500s", body)
			}
			return nil
		},
	}))

	if err := direct.Run(context.Background(), &p); err != nil {
		log.Fatal(err)
	}
	// Output:
	// {"index":{"_id":"ada"}}
	// {"Customer":"ada","Cents":250,"At":"0001-01-01T00:00:00Z"}
}
