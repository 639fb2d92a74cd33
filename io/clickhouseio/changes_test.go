package clickhouseio

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/millrace/millrace/io/internal/logtest"
)

func TestChangedValuesAreLoggedOnce(t *testing.T) {
	log := logtest.Capture(t)
	ranges := map[string]timeRange{"Date": extendedRanges[0], "DateTime64": extendedRanges[0]}
	for _, c := range []struct{ typ, kept, changed, warning string }{
		{"Decimal(9, 2)", "1.250", "1.255", "truncates"},
		{"Array(Decimal(9, 2))", "[1.25]", "[1.255]", "truncates"},
		{"DateTime64(3)", `"2024-03-01T12:00:00.123Z"`, `"2024-03-01T12:00:00.1234Z"`, "truncates"},
		{"Date", `"2024-03-01T00:00:00Z"`, `"2024-03-01T12:00:00Z"`, "only the date"},
		{"Float32", "0.33333334", "0.3333333333333333", "rounds"},
		{"Float64", "0.30000000000000004", "9007199254740993", "rounds"},
		{"Nullable(String)", `"\\ufffd"`, `"\ufffd"`, "U+FFFD"},
		{"Array(Nullable(Int8))", "[null]", "null", "NULL as an empty value"},
	} {
		changes := changeLog{hasSQLNulls: true}
		write := func(value string) {
			convert := converterFor(c.typ, valueRules{ranges: ranges, changes: changes.of(t.Context(), "t", c.typ)})
			if _, err := convert(nil, []byte(value)); err != nil {
				t.Fatal(c.typ, err)
			}
		}
		write(c.kept)
		log.Want("")
		write(c.changed)
		write(c.changed)
		log.Want(c.warning)
	}

	// A nil slice is an ordinary empty one.
	new(changeLog).of(t.Context(), "t", "c").report(emptiedNull)
	log.Want("")
}

func TestRisksOfTheDeduplicationWindowAreLogged(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"data":[{"name":"replicated_deduplication_window_seconds","value":"3600"}],"rows":1}`)
	}))
	defer server.Close()
	log := logtest.Capture(t)
	const remedy = "replicated_deduplication_window_seconds = 604800"
	for _, c := range []struct {
		settings   string
		isRestored bool
		line       string
	}{{"", false, remedy}, {remedy, false, ""}, {remedy, true, "repeating the inserts"}} {
		inspected := &table{windows: []window{{}}}
		if err := inspected.checkTokenLifetime(t.Context(), newClient(Options{URL: server.URL}), &tableInfo{Definition: c.settings}); err != nil {
			t.Fatal(err)
		}
		var w tableWriter
		w.hasOpened.Store(!c.isRestored)
		w.logWindowRisks(t.Context(), inspected)
		log.Want(c.line)
	}
}
