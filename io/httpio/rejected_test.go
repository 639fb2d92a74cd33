package httpio_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

func TestRejectedElementsAreQuarantinedOnRequest(t *testing.T) {
	for _, batch := range []*outbox.BatchOptions[string]{nil, {}} {
		var mu sync.Mutex
		bodyByKey := map[string]string{}
		status := http.StatusUnauthorized
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			body, _ := io.ReadAll(r.Body)
			if strings.Contains(string(body), "bad") {
				w.WriteHeader(status)
				return
			}
			bodyByKey[r.Header.Get("Idempotency-Key")] = string(body)
		}))
		defer server.Close()
		newSink := func() sink.Sink[string] {
			return httpio.Sink(httpio.SinkOptions[string]{Name: "events", URL: server.URL, Batch: batch})
		}
		w, err := newSink().Open(t.Context(), sink.Shard{Of: 1})
		for _, v := range []string{"a", "bad", "c"} {
			if err == nil {
				err = w.Write(t.Context(), &v, &model.Meta{})
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := w.Prepare(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		store := new(rowstore.Store)
		for _, step := range []struct {
			status int
			scope  rejection.Scope
			want   string
		}{
			{401, rejection.AllRows, "credentials"},
			{410, rejection.AllRows, "410"},
			{422, rejection.NoRows, "-quarantine-after 1"},
			{422, rejection.InvalidRows, ""},
			{200, rejection.NoRows, ""}, // a repeated commit
		} {
			mu.Lock()
			status = step.status
			mu.Unlock()
			err := newSink().Commit(store.Context(t, step.scope), []sink.Committable{{Data: data}})
			if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
				t.Errorf("status %d: got the error %v, want %q", step.status, err, step.want)
			}
		}
		store.Want(t, `"bad"`)
		if len(bodyByKey) != 2 {
			t.Errorf("the server has accepted %q, want a and c", bodyByKey)
		}
	}
}
