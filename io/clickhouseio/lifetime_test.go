package clickhouseio

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/internal/logtest"
)

func TestATableThatForgetsItsTokensIsRefused(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"data":[{"name":"replicated_deduplication_window_seconds","value":"3600"}],"rows":1}`)
	}))
	defer server.Close()
	const remedy = "replicated_deduplication_window_seconds = 604800"
	for _, c := range []struct {
		settings                         string
		atLeastOnce, runsOnce, isRefused bool
	}{{isRefused: true}, {settings: remedy}, {atLeastOnce: true}, {runsOnce: true}} {
		inspected := new(table)
		if err := inspected.checkTokenLifetime(t.Context(), newClient(Options{URL: server.URL}), &tableInfo{Definition: c.settings}); err != nil {
			t.Fatal(err)
		}
		var w tableWriter
		w.AtLeastOnce = c.atLeastOnce
		w.runsOnce.Store(c.runsOnce)
		if err := w.refuse(w.tableWeakness(inspected)); (err != nil) != c.isRefused || err != nil && !strings.Contains(err.Error(), remedy) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestRepeatedInsertsAreLogged(t *testing.T) {
	log := logtest.Capture(t)
	new(tableWriter).logRepeatedInserts(t.Context(), &table{windows: []window{{}}})
	log.Want("repeating the inserts")
}
