package httpio_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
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

// A pickyCodec calls fail for the element "bad".
type pickyCodec struct {
	message.Codec[string]
	fail func() error
}

func (c pickyCodec) Marshal(v string) ([]byte, error) {
	if v == "bad" {
		return nil, c.fail()
	}
	return []byte(v), nil
}

func TestAStoredElementThatCannotBeEncodedIsQuarantinedOnRequest(t *testing.T) {
	invalid := func() error { return errors.New("invalid") }
	panics := func() error { panic("bug") }
	for name, c := range map[string]struct {
		fail     func() error
		onReject func(string, error) error
		batch    *outbox.BatchOptions[string]
		isOutage bool
	}{
		"an error":              {fail: invalid},
		"an error in a batch":   {fail: invalid, batch: &outbox.BatchOptions[string]{}},
		"OnReject returns it":   {fail: invalid, onReject: func(_ string, err error) error { return err }},
		"a panic":               {fail: panics},
		"a panic with OnReject": {fail: panics, onReject: func(string, error) error { return nil }},
		"an outage":             {fail: func() error { return transforms.NoDeadLetter(invalid()) }, isOutage: true},
	} {
		t.Run(name, func(t *testing.T) {
			var posted []byte
			server := handlerTransport(func(_ http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				posted = append(posted, body...)
			})
			o := httpio.SinkOptions[string]{Name: "events", URL: "http://localhost", Client: &http.Client{Transport: server}, Batch: c.batch}
			w, err := httpio.Sink(o).Open(t.Context(), sink.Shard{Of: 1})
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range []string{"a", "bad", "c"} {
				err = errors.Join(err, w.Write(t.Context(), &v, &model.Meta{}))
			}
			data, prepareErr := w.Prepare(t.Context())
			if err := errors.Join(err, prepareErr); err != nil {
				t.Fatal(err)
			}

			o.Codec = pickyCodec{fail: c.fail}
			o.OnReject = c.onReject
			edited := httpio.Sink(o)
			store := new(rowstore.Store)
			commit := func(scope rejection.Scope) error {
				return edited.Commit(store.Context(t, scope), []sink.Committable{{Data: data}})
			}
			if c.isOutage {
				if commit(rejection.AllRows) == nil {
					t.Error("the commit has succeeded")
				}
				store.Want(t)
				return
			}

			err = commit(rejection.NoRows)
			if err == nil || !strings.Contains(err.Error(), "encoding the element") || strings.Contains(err.Error(), `"bad"`) || !strings.Contains(err.Error(), "-quarantine-after 1") {
				t.Fatalf("got the error %v, want the cause and the remedy", err)
			}
			if err := commit(rejection.InvalidRows); err != nil {
				t.Fatal(err)
			}
			store.Want(t, `"bad"`)
			if got := strings.NewReplacer("[", "", "]", "").Replace(string(posted)); got != "ac" {
				t.Errorf("the server has received %s, want a and c", posted)
			}
		})
	}
}

func TestACodecPanicsBeforeTheCheckpointDespiteOnReject(t *testing.T) {
	s := httpio.Sink(httpio.SinkOptions[string]{
		Name: "events", URL: "http://localhost",
		Codec: pickyCodec{fail: func() error { panic("bug") }}, OnReject: func(string, error) error { return nil },
	})
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if recover() == nil {
			t.Error("Write has not called the codec")
		}
	}()
	_ = w.Write(t.Context(), new("bad"), &model.Meta{})
}
