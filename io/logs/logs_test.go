package logs_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/io/logs"
	"github.com/millrace/millrace/model"
)

var noon = time.Date(2024, 2, 9, 12, 0, 10, 0, time.UTC)

const when = "[09/Feb/2024:17:30:10 +0530]"

var accesses = map[string]logs.Access{
	`::1 - - ` + when + ` "GET /a b HTTP/1.0" 304 -`:                                        {Client: "::1", Request: "GET /a b HTTP/1.0", Method: "GET", Target: "/a b", Protocol: "HTTP/1.0", Status: 304},
	`example.com:443 2001:db8::7 - ada l ` + when + ` "-" 408 0 "-" "a \"b\" \\" 0.003 "x"`: {VirtualHost: "example.com:443", Client: "2001:db8::7", User: "ada l", Status: 408, UserAgent: `a "b" \`, Extra: `0.003 "x"`},
	`10.0.0.1, 10.0.0.2 - "" ` + when + ` "\x16\x03\x01 \xFC" 400 157 "/\x22\xC3\xA4" "-"`:  {Client: "10.0.0.1, 10.0.0.2", Request: `\x16\x03\x01 \xFC`, Status: 400, Bytes: 157, Referer: `/"ä`},
	`h - [01/Jan/2099:00:00:00 +0000] ` + when + ` "GET /" 401 1`:                           {Client: "h", User: "[01/Jan/2099:00:00:00 +0000]", Request: "GET /", Method: "GET", Target: "/", Status: 401, Bytes: 1},
	`h id u [2024-02-09T13:00:10+01:00] "" 400 0 "one"`:                                     {Client: "h", Ident: "id", User: "u", Status: 400, Extra: `"one"`},
}

var messages = map[string]logs.Message{
	"Feb  9 12:00:10 gate sshd(pam)[812]: a: b":              {Facility: -1, Severity: -1, Host: "gate", App: "sshd(pam)", Process: "812", Text: "a: b"},
	"<38>Feb 09 12:00:10 cron: ran":                          {Facility: 4, Severity: 6, App: "cron", Text: "ran"},
	"Feb  9 12:00:10 gate cron[12]:job a[1]: done":           {Facility: -1, Severity: -1, Host: "gate", App: "cron", Process: "12", Text: "job a[1]: done"},
	"Feb  9 12:00:10 gate [::1]:80 is up":                    {Facility: -1, Severity: -1, Host: "gate", Text: "[::1]:80 is up"},
	"<0>Feb 9 2024 12:00:10 gate last message repeated":      {Host: "gate", Text: "last message repeated"},
	"2024-02-09T17:30:10.000000+05:30 gate kernel: [1.5] up": {Facility: -1, Severity: -1, Host: "gate", App: "kernel", Text: "[1.5] up"},
	"<9>1 2024-02-09T12:00:10Z - - - - -":                    {Facility: 1, Severity: 1},
	`<9>1 2024-02-09T12:00:10Z h a 1 ID [x@1 k="\"\]\\\n" l=""][y] ` + "\ufeff[text]": {Facility: 1, Severity: 1, Host: "h", App: "a", Process: "1", ID: "ID", Text: "[text]",
		Data: []logs.Element{{ID: "x@1", Pairs: []logs.Pair{{Key: "k", Value: `"]\\n`}, {Key: "l"}}}, {ID: "y"}}},
}

var syslog = logs.Syslog{LastDay: noon}

// checkParsedLine checks the results of a format's parser and timestamp function for a line logged at noon.
func checkParsedLine[T any](t *testing.T, line string, timeOf func(string) model.Timestamp, parse func(context.Context, string) (T, error), want T) {
	t.Helper()
	got, err := parse(t.Context(), line)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%s: %v\n%s", line, err, diff)
	}
	if at := timeOf(line); at != model.TimestampOf(noon) {
		t.Errorf("%s is at %v", line, at)
	}
	if n := testing.AllocsPerRun(10, func() { timeOf(line); timeOf(line[:9]) }); n > 0 {
		t.Errorf("the time of %s costs %v allocations", line, n)
	}
}

func TestLinesOfWebServers(t *testing.T) {
	for line, want := range accesses {
		want.Time = noon
		checkParsedLine(t, line, logs.AccessTime, logs.ParseAccess, want)
	}
}

func TestLinesOfSyslog(t *testing.T) {
	for line, want := range messages {
		want.Time = noon
		checkParsedLine(t, line, syslog.Time, syslog.Parse, want)
	}
}

func TestLinesOfLogfmt(t *testing.T) {
	for value, f := range map[string]logs.Logfmt{
		"2024-02-09T12:00:10Z": {},
		"2024-02-09 13:00:10":  {Zone: time.FixedZone("", 3600)},
		"1707480010.0":         {TimeUnit: time.Second, TimeKey: "ts"},
		"1707480010000000000":  {TimeUnit: time.Nanosecond},
	} {
		want := logs.Record{Time: noon, Pairs: []logs.Pair{{Key: "msg", Value: "a ts=1\n"}, {Key: "t", Value: "5ms"}, {Key: "ts", Value: value}, {Key: "flag"}, {Key: "url", Value: "/?a=b"}}}
		checkParsedLine(t, `msg="a ts=1\n" t=5ms  ts="`+value+`" flag url=/?a=b`, f.Time, f.Parse, want)
	}
}

func errorOf[T any](parse func(context.Context, string) (T, error), line string) error {
	_, err := parse(context.Background(), line)
	return err
}

func TestOtherLinesAreRejectedWithTheirCause(t *testing.T) {
	for want, err := range map[string]error{
		"no time like":                       errorOf(logs.ParseAccess, `h - - [30/Feb/2024:12:00:10 +0000] "GET /" 200 1`),
		"is not a client":                    errorOf(logs.ParseAccess, `Feb 9 12:00:10 gate nginx: h - - `+when+` "GET /" 200 1`),
		"quote in the request":               errorOf(logs.ParseAccess, `h - - `+when+` "GET /`),
		"quote in the referer or user agent": errorOf(logs.ParseAccess, `h - - `+when+` "GET /" 200 1 "-" "cur`),
		"not a status code":                  errorOf(logs.ParseAccess, `h - - `+when+` "GET /" 20`),
		"not a byte count":                   errorOf(logs.ParseAccess, `h - - `+when+` "GET /" 200`),
		"<191>":                              errorOf(syslog.Parse, "<192>Feb  9 12:00:10 gate a: b"),
		"does not begin":                     errorOf(syslog.Parse, "Feb 30 12:00:10 gate a: b"),
		"lacks one of":                       errorOf(syslog.Parse, "<9>1 - h a"),
		"begins neither":                     errorOf(syslog.Parse, `<9>1 - h a - - [x k="v"`),
		"no key=value":                       errorOf(logs.Logfmt{}.Parse, "panic: boom"),
		"unterminated quote":                 errorOf(logs.Logfmt{}.Parse, `a="b`),
		"TimeUnit":                           errorOf(logs.Logfmt{TimeUnit: time.Second}.Parse, "ts=1707480010000"),
		`the key "at"`:                       errorOf(logs.Logfmt{TimeKey: "at"}.Parse, "a=b"),
	} {
		var permanent model.PermanentError
		if !errors.As(err, &permanent) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a permanent error with %q", err, want)
		}
	}
}

func TestAFollowedLogPassesNewYear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the fake clock starts on January 1, 2000
		want := func(line, at string) {
			t.Helper()
			if got := (logs.Syslog{}).Time(line).String(); got != at {
				t.Errorf("on %v, %s is %s, want %s", time.Now(), line, got, at)
			}
		}
		want("Dec 31 23:59:59 h", "1999-12-31T23:59:59Z")
		want("Jan  1 00:00:00 h", "2000-01-01T00:00:00Z")
		want("Feb 29 00:00:00 h", "1996-02-29T00:00:00Z")
		time.Sleep(366*24*time.Hour - time.Second)
		want("Dec 31 23:59:59 h", "2000-12-31T23:59:59Z")
		want("Jan  1 00:00:03 h", "2001-01-01T00:00:03Z") // the clock of the logging machine is ahead
	})
}

func TestTimesWithoutAnOffsetAreInTheZone(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	f := logs.Syslog{Zone: berlin, LastDay: noon}
	for line, want := range map[string]string{
		"Jan  1 00:30:00": "2023-12-31T23:30:00Z",
		"Mar 26 03:00:00": "2023-03-26T01:00:00Z",
		"Oct 29 02:30:00": "2023-10-29T00:30:00Z", // this local time occurs twice, because daylight saving time ends
		"Oct 29 03:00:00": "2023-10-29T02:00:00Z",
	} {
		if got := f.Time(line).String(); got != want {
			t.Errorf("%s is %s, want %s", line, got, want)
		}
	}
}

// checkTimesAgree checks that the timestamp function and the parser return the same time.
func checkTimesAgree(t *testing.T, got model.Timestamp, parsed time.Time, err error) {
	if want := model.TimestampOf(parsed); err == nil && got != want && !(parsed.IsZero() && got == model.NoTimestamp) {
		t.Errorf("the time is %v, and the parser found %v", got, want)
	}
}

func FuzzAccess(f *testing.F) {
	for line := range accesses {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		a, err := logs.ParseAccess(t.Context(), line)
		checkTimesAgree(t, logs.AccessTime(line), a.Time, err)
	})
}

func FuzzSyslog(f *testing.F) {
	for line := range messages {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		m, err := syslog.Parse(t.Context(), line)
		checkTimesAgree(t, syslog.Time(line), m.Time, err)
	})
}

func FuzzLogfmt(f *testing.F) {
	f.Add(`ts=1707480010.5 a="b\"c" d`)
	f.Add("time=2024-02-09T12:00:10.5+01:00 \xff")
	f.Fuzz(func(t *testing.T, text string) {
		format := logs.Logfmt{TimeUnit: time.Second}
		r, err := format.Parse(t.Context(), text)
		checkTimesAgree(t, format.Time(text), r.Time, err)

		var line bytes.Buffer
		slog.NewTextHandler(&line, nil).Handle(t.Context(), slog.NewRecord(noon, slog.LevelInfo, text, 0))
		if r, err = format.Parse(t.Context(), line.String()); err != nil || r.Get("msg") != text || !r.Time.Equal(noon) {
			t.Errorf("slog wrote %q, which is read as %q, %v", line.String(), r, err)
		}
	})
}

func TestSyslogYearAndZoneAreUsed(t *testing.T) {
	newYork, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Fatal(err)
	}
	format := logs.Syslog{Zone: newYork, LastDay: time.Date(2024, 12, 31, 0, 0, 0, 0, time.UTC)}
	for line, want := range map[string]string{
		"<189>Feb  9 12:00:10.123 UTC: %SYS-5-CONFIG_I: x": "2024-02-09 12:00:10 /%SYS-5-CONFIG_I",
		"Feb  9 12:00:10 EST: %SYS-5-CONFIG_I: x":          "2024-02-09 17:00:10 /%SYS-5-CONFIG_I",
		"Nov  3 01:30:00 EST: %SYS-5-CONFIG_I: x":          "2024-11-03 06:30:00 /%SYS-5-CONFIG_I",
		"Feb  9 12:00:10 CET: %SYS-5-CONFIG_I: x":          "refused",
		"Feb  9 12:00:10 2021 h a: x":                      "2021-02-09 17:00:10 h/a",
		"Feb 29 12:00:10 2021 h a: x":                      "refused",
		"2024-02-09T12:00:10 +0100 h a: x":                 "2024-02-09 11:00:10 h/a",
		"Feb  9 12:00:10 ROOT: x":                          "2024-02-09 17:00:10 /ROOT",
	} {
		got := "refused"
		if m, err := format.Parse(t.Context(), line); err == nil {
			got = m.Time.Format(time.DateTime) + " " + m.Host + "/" + m.App
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}
