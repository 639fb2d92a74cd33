package httpio_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/sinktest"
)

func TestSinkContract(t *testing.T) {
	var words []string
	for i := range 20 {
		words = append(words, fmt.Sprint("word ", i))
	}
	sinktest.Check(t, words, func(t testing.TB) sinktest.Place[string] {
		var mu sync.Mutex
		received := map[string]string{}
		server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			mu.Lock()
			defer mu.Unlock()
			received[r.Header.Get("Idempotency-Key")] = string(body)
		}))
		t.Cleanup(server.Close)
		return sinktest.Place[string]{
			Sink: func() sink.Sink[string] {
				return httpio.Sink(httpio.SinkOptions[string]{Name: "words", URL: server.URL, Codec: message.Text(), Key: func(s string) string { return s }})
			},
			Read: func() ([]string, error) {
				mu.Lock()
				defer mu.Unlock()
				return slices.Collect(maps.Values(received)), nil
			},
		}
	}, sinktest.Places(10))
}

// A handlerTransport calls a handler without a network, so that a test can use a fake clock.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

// prepare writes the words, keyed by their first letter, and returns a function that commits them.
func prepare(t *testing.T, o httpio.SinkOptions[string], words string, respond func(w http.ResponseWriter, word, key string)) (commit func() error) {
	o.Name, o.URL, o.Codec, o.Key = "words", "http://user:secret@localhost/secret?token=secret", message.Text(), func(s string) string { return s[:1] }
	o.Client = &http.Client{Transport: handlerTransport(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		respond(w, string(body), r.Header.Get("Idempotency-Key"))
	})}
	s := httpio.Sink(o)
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	must(t, err)
	for word := range strings.FieldsSeq(words) {
		must(t, w.Write(t.Context(), &word, &model.Meta{}))
	}
	data, err := w.Prepare(t.Context())
	must(t, err)
	return func() error { return s.Commit(t.Context(), []sink.Committable{{Data: data}}) }
}

func TestRetriesKeepTheOrderOfAKeyAndHonorRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var log []string
		keys, began := map[string]bool{}, time.Now()
		commit := prepare(t, httpio.SinkOptions[string]{}, "a1 b1 a2", func(w http.ResponseWriter, word, key string) {
			time.Sleep(map[byte]time.Duration{'a': 2 * time.Second, 'b': time.Second}[word[0]])
			mu.Lock()
			defer mu.Unlock()
			if log = append(log, fmt.Sprint(time.Since(began), " ", word)); word == "a1" && !keys[key] {
				w.Header().Set("Retry-After", "30")
				w.WriteHeader(429)
			}
			keys[key] = true
		})
		must(t, commit())
		if want := []string{"1s b1", "2s a1", "34s a1", "36s a2"}; !slices.Equal(log, want) {
			t.Errorf("got %q, want %q", log, want)
		}
	})
}

func TestFailuresOfTheSink(t *testing.T) {
	for status, want := range map[int]string{503: "still failing after retries for up to 1m0s", 302: "does not follow redirects", 401: "credentials", 422: "OnReject"} {
		synctest.Test(t, func(t *testing.T) {
			var delivered []string
			failing := true
			commit := prepare(t, httpio.SinkOptions[string]{}, "a1 a2 a3", func(w http.ResponseWriter, word, _ string) {
				if failing && word == "a2" {
					w.Header().Set("Location", "/elsewhere")
					w.WriteHeader(status)
				} else {
					delivered = append(delivered, word)
				}
			})
			if err := commit(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("status %d: got %v, want %q", status, err, want)
			}
			failing = false
			if must(t, commit()); fmt.Sprint(delivered) != "[a1 a2 a3]" {
				t.Errorf("status %d: delivered %v", status, delivered)
			}
		})
	}
}

func TestOnRejectSkipsAnElement(t *testing.T) {
	var rejected []string
	o := httpio.SinkOptions[string]{OnReject: func(word string, _ error) error { rejected = append(rejected, word); return nil }}
	must(t, prepare(t, o, "a1 a2", func(w http.ResponseWriter, _, _ string) { w.WriteHeader(400) })())
	if fmt.Sprint(rejected) != "[a1 a2]" {
		t.Errorf("rejected %v", rejected)
	}
}

func TestAnEchoedURLIsRedacted(t *testing.T) {
	for _, echo := range []string{"/secret?token=secret", `\/secret`, "%2Fsecret", "Basic dXNlcjpzZWNyZXQ=", "Bearer hunter2"} {
		o := httpio.SinkOptions[string]{Header: http.Header{"X-Key": {"hunter2"}}}
		err := prepare(t, o, "a1", func(w http.ResponseWriter, _, _ string) { http.Error(w, "invalid amount: "+echo, 400) })()
		if text := fmt.Sprint(err); !strings.Contains(text, "invalid amount") || strings.Contains(text, "secret") || strings.Contains(text, "dXNl") || strings.Contains(text, "hunter") {
			t.Errorf("got %v", err)
		}
	}
}

func TestARetryAfterOfUpToRetryForIsAwaited(t *testing.T) {
	for _, c := range []struct {
		retryAfter string
		retryFor   time.Duration
		want       string
	}{{"60", 0, "<nil>"}, {"120", 0, "set SinkOptions.RetryFor"}, {"120", 2 * time.Minute, "<nil>"}} {
		synctest.Test(t, func(t *testing.T) {
			requests := 0
			err := prepare(t, httpio.SinkOptions[string]{RetryFor: c.retryFor}, "a1", func(w http.ResponseWriter, _, _ string) {
				if requests++; requests == 1 {
					w.Header().Set("Retry-After", c.retryAfter)
					w.WriteHeader(429)
				}
			})()
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%+v: got %v", c, err)
			}
		})
	}
}

// commitShards commits one word from each of n tasks through a client that takes the given time for each request. It
// returns the highest number of concurrent requests.
func commitShards(t *testing.T, o httpio.SinkOptions[string], n int, latency time.Duration) (peak int64, err error) {
	var active atomic.Int64
	var mu sync.Mutex
	o.Name, o.URL = "words", "http://localhost"
	o.Client = &http.Client{Transport: handlerTransport(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		peak = max(peak, active.Add(1))
		mu.Unlock()
		defer active.Add(-1)
		select {
		case <-time.After(latency):
		case <-r.Context().Done():
			w.WriteHeader(504)
		}
	})}
	s := httpio.Sink(o)
	var prepared []sink.Committable
	for i := range n {
		shard := sink.Shard{Index: i, Of: n}
		w, err := s.Open(t.Context(), shard)
		must(t, err)
		must(t, w.Write(t.Context(), new("a"), &model.Meta{}))
		data, err := w.Prepare(t.Context())
		must(t, err)
		prepared = append(prepared, sink.Committable{Shard: shard, Data: data})
	}
	err = s.Commit(t.Context(), prepared)
	return peak, err
}

func TestRetryForBoundsARequestOfAClientWithoutATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if _, err := commitShards(t, httpio.SinkOptions[string]{}, 1, time.Hour); err == nil || time.Since(began) != time.Minute {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestConcurrencyAppliesWithoutAKey(t *testing.T) {
	for concurrency, want := range map[int]int64{0: 4, 1: 1, 3: 3} {
		synctest.Test(t, func(t *testing.T) {
			if peak, err := commitShards(t, httpio.SinkOptions[string]{Concurrency: concurrency}, 4, time.Second); err != nil || peak != want {
				t.Errorf("Concurrency %d: %d requests at once, %v", concurrency, peak, err)
			}
		})
	}
}

func TestTheHostHeaderIsSent(t *testing.T) {
	hosts := make(chan string, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { hosts <- r.Host }))
	defer receiver.Close()
	s := httpio.Sink(httpio.SinkOptions[string]{Name: "n", URL: receiver.URL, Header: http.Header{"host": {"ingest.example.com"}}})
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	must(t, err)
	must(t, w.Write(t.Context(), new("a"), &model.Meta{}))
	data, err := w.Prepare(t.Context())
	must(t, err)
	must(t, s.Commit(t.Context(), []sink.Committable{{Data: data}}))
	if got := <-hosts; got != "ingest.example.com" {
		t.Errorf("got the host %s", got)
	}
}
