package httpio_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/ontime"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model/source"
)

func TestOrderedInputIsNeverLate(t *testing.T) {
	ontime.ForEachSeed(t, func(t *testing.T, seed uint64) {
		ontime.InFakeTime(t, func(t *testing.T) {
			var endpoint *httpio.Endpoint
			newSource := func() source.Source[message.Message] {
				endpoint = httpio.Source(httpio.Options{Inbox: inbox.Options{Name: "events"}, Authenticated: true})
				return endpoint
			}
			post := func(second int64) (status int) {
				response := httptest.NewRecorder()
				endpoint.ServeHTTP(response, httptest.NewRequest("POST", "/", bytes.NewReader(ontime.Encode(second))))
				return response.Code
			}
			ontime.Check(t, seed, ontime.Backend{
				Read:     ontime.Reading(newSource, func(m message.Message) int64 { return ontime.Decode(m.Data) }),
				NeedsJob: true,
				Append: func(_ int, second int64) {
					status := post(second)
					for retries := 0; status == http.StatusServiceUnavailable && retries < 60; retries++ { // the job is starting
						time.Sleep(time.Second)
						status = post(second)
					}
					if status != http.StatusAccepted {
						t.Fatalf("got the status %d", status)
					}
				},
			})
		})
	})
}
