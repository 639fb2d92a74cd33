package clickhouseio

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/outage"
)

func TestAProxyThatClosesItsConnectionsIsAnOutage(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	}))
	defer proxy.Close()

	c := newClient(Options{URL: proxy.URL, RetryFor: time.Millisecond})
	if err := c.insert(t.Context(), nil, []byte("{}"), ""); !outage.Is(err) {
		t.Errorf("%v is not an outage", err)
	}
}
