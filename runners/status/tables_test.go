package status

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func oneRow(_ context.Context, q runners.Query) (runners.Answer, error) {
	row := runners.Row{Key: "oslo", Value: 7, Timestamp: model.TimestampOf(began), Window: model.GlobalWindow}
	return runners.Answer{Table: q.Table, Watermark: model.TimestampOf(began), Rows: []runners.Row{row}}, nil
}

func TestURLsBecomeQueries(t *testing.T) {
	type key = runners.KeyText
	r := newServerWithJob(t, Access{})
	asked := make(chan runners.Query, 1)
	r.job.answers(func(ctx context.Context, q runners.Query) (runners.Answer, error) {
		asked <- q
		return oneRow(ctx, q)
	})
	cases := map[string]runners.Query{
		"t":                              {Table: "t"},
		"t?from=&to=&prefix=&limit=":     {Table: "t"},
		"t?from=a&to=b&prefix=c&limit=5": {Table: "t", From: key("a"), To: key("b"), Prefix: "c", Limit: 5},
		"t?key=":                         {Table: "t", Key: key("")},
		"t/a//b/../c+d/":                 {Table: "t", Key: key("a//b/../c+d/")},
		"a%2Fb/c%2Fd":                    {Table: "a/b", Key: key("c/d")},
	}
	for _, k := range []string{"oslo", "a/b", "..", " a b ", "100%", "%2F", "a?b#c&d", `{"Shop":"ø"}`, "\x00\xff\n"} {
		cases["t/"+url.PathEscape(k)] = runners.Query{Table: "t", Key: key(k)}
		cases["t?key="+url.QueryEscape(k)] = runners.Query{Table: "t", Key: key(k)}
	}
	for route, want := range cases {
		r.want("tables/"+route, 200, `"watermark":"2026-03-14T02:12:44Z","rows":[{"key":"oslo","value":7,`)
		if t.Failed() {
			return
		}
		if got := <-asked; got != want {
			t.Errorf("%s: got %#v, want %#v", route, got, want)
		}
	}
}

func TestWrongURLsAreRejected(t *testing.T) {
	r := newServerWithJob(t, Access{})
	for route, want := range map[string]string{
		"?limit=1": "no parameters", "/t?limt=1": `unknown parameter \"limt\"`, "/t?limit=x": "from 1 to 10000", "/t?limit=0": "from 1 to",
		"/t?limit=10001": "from 1 to", "/t?to=a&to=b": "more than once", "/t/a?key=b": "more than once", "/t/a?limit=1": "one row",
		"/t/": "?key=", "/t?from=%zz": "invalid query parameters", "/t?from=a;b": "%3B",
	} {
		r.want("tables"+route, 400, want)
	}
}

func TestErrorsOfQueriesHaveTheirCodes(t *testing.T) {
	r := newServerWithJob(t, Access{}, func(c *clock) { c.queryTimeout = time.Nanosecond })
	fails := func(err error) {
		r.job.answers(func(_ context.Context, q runners.Query) (runners.Answer, error) {
			return runners.Answer{Table: q.Table, Watermark: model.MaxTimestamp}, err
		})
	}
	fails(nil)
	r.want("tables/t/oslo", 404, `{"error":"table \"t\" has no row with the key \"oslo\"","table":"t","watermark":"+inf"}`)
	r.want("tables/t", 200, `"rows":[]`)
	fails(fmt.Errorf("%w: t", runners.ErrNoTable))
	r.want("tables/t", 404, `{"error":"no such table: t"}`)
	fails(fmt.Errorf("%w: x is no number", runners.ErrBadQuery))
	r.want("tables/t/x", 400, "x is no number")
	r.job.answers(func(ctx context.Context, _ runners.Query) (runners.Answer, error) {
		<-ctx.Done()
		return runners.Answer{}, ctx.Err()
	})
	r.want("tables/t", 503, "no answer within")

	r = newServerWithJob(t, Access{})
	fails(errors.New("the disk is gone"))
	r.want("tables/t", 500, "the disk is gone")

	r = newServerWithoutJob(t, Access{})
	r.serve(struct{ runners.Job }{r.job})
	r.want("tables/t", 501, "does not support queries")
}

func TestTablesAreListedAndBrowsersGetAPage(t *testing.T) {
	r := newServerWithJob(t, Access{})
	r.job.answers(oneRow)
	r.want("tables", 200, `{"tables":[]}`)
	r.play(1, busyJobReport)
	r.want("tables", 200, `{"tables":[{"name":"revenue","key":"string","value":"int64","rows":40,`)
	r.want("tables", 200, `src="page/tables.js"`, "Accept", "text/html")
	r.want("tables/revenue", 200, `src="../page/tables.js"`, "Accept", "text/html")
	r.want("tables/revenue/oslo", 200, `"value":7`, "Accept", "text/html")
}

func TestAHandlerIsMountedUnderAPrefix(t *testing.T) {
	h, err := NewHandler(&scriptedJob{answer: oneRow}, Access{})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	for _, prefix := range []string{"/ops", "/ops/"} {
		server := httptest.NewServer(http.StripPrefix(prefix, h))
		for _, route := range []string{"", "healthz", "page/style.css", "tables/a%2Fb/c"} {
			response, err := server.Client().Get(server.URL + "/ops/" + route)
			if err != nil || response.StatusCode != http.StatusOK {
				t.Fatalf("%s under %s: %v, %v", route, prefix, response, err)
			}
			response.Body.Close()
		}
		server.Close()
	}
}
