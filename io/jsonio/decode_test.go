package jsonio_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func TestAnExactKeyWinsOverOneThatDiffersInCase(t *testing.T) {
	got, err := tryReadRows(t, `{"text":"a","TEXT":"b","N":1,"next":{"Text":7,"text":"c","n":2}}`, jsonio.Options[item]{RefuseMissing: true})
	wantEqual(t, err, nil)
	wantEqual(t, got, []item{{N: 1, Text: "a", Next: &item{N: 2, Text: "c"}}})
	wantErrorContaining(t, errorOf(tryReadRows(t, `{"text":"a","TEXT":"b"}`, jsonio.Options[item]{RefuseUnknown: true})), `"TEXT": jsonio_test.item has no such field`)
}

func TestLargeIntegersKeepTheirDigits(t *testing.T) {
	got, err := tryReadRowsUntyped[map[string]any](t, `{"id":9007199254740993,"n":[1,0.1]}`)
	wantEqual(t, err, nil)
	wantEqual(t, got, []map[string]any{{"id": json.Number("9007199254740993"), "n": []any{1.0, 0.1}}})
}

func TestRowsThatWouldExpandTooMuchAreRejected(t *testing.T) {
	wantErrorContaining(t, errorOf(tryReadRowsUntyped[map[string]any](t, `{"a":[`+strings.Repeat(`{"a":0},`, 300_000)+`0]}`)), "raise MaxDecodedBytes")
	wantErrorContaining(t, errorOf(tryReadRowsUntyped[struct{ A [][4096]int }](t, `{"A":[`+strings.Repeat(`[],`, 3000)+`[]]}`)), "raise MaxDecodedBytes")
	wantErrorContaining(t, errorOf(tryReadRowsUntyped[map[string]any](t, `{"a":`+strings.Repeat(`[`, 20_000))), "maximum nesting depth of 10000")
}

func TestAMisspelledKeyIsInvalid(t *testing.T) {
	wantErrorContaining(t, errorOf(tryReadRowsUntyped[item](t, `{"txet":"a","n":1}`)), `similar key "txet"`)
}

func TestAFieldThatNoRowHasIsQuiet(t *testing.T) {
	var p model.Pipeline
	var log bytes.Buffer
	path := file(t, strings.Repeat(`{"n":1,"body":"a"}`+"\n", 200))
	transforms.ForEach(jsonio.Read(&p, path, jsonio.Options[item]{}), func(item) {})
	_, err := direct.Runner{Logger: slog.New(slog.NewTextHandler(&log, nil))}.Run(t.Context(), &p)
	if err != nil || strings.Contains(log.String(), "WARN") {
		t.Errorf("%v; the log is: %s", err, &log)
	}
}

func TestAnEventTimeInTheWrongUnitIsInvalid(t *testing.T) {
	type row struct{ At int64 }
	read := func(unit time.Duration) error {
		var p model.Pipeline
		rows := jsonio.Read(&p, file(t, `{"At":1709294400}`), jsonio.Options[row]{TimeField: "At", TimeUnit: unit})
		return errorOf(direct.Collect(t.Context(), rows))
	}
	wantErrorContaining(t, read(time.Millisecond), "correct TimeUnit")
	wantEqual(t, read(time.Second), nil)
}

type stamps struct {
	At    time.Time `json:"at"`
	Text  string    `json:"text"`
	Inner struct {
		List []*time.Time
		At   model.Timestamp
	}
}

func TestOrdinaryTimestampsNeedNoLayout(t *testing.T) {
	for text, want := range map[string]string{
		"2024-03-01 12:00:00 UTC": "2024-03-01T12:00:00Z", "2024-03-01T12:00:00.123456": "2024-03-01T12:00:00.123456Z", "2024-03-01T12:00:00+0100": "2024-03-01T11:00:00Z",
	} {
		got, err := tryReadRowsUntyped(t, fmt.Sprintf(`{"at":%q,"text":%[1]q,"inner":{"list":[null,%[1]q],"at":%[1]q}}`, text), jsonio.Options[stamps]{TimeField: "text"})
		wantEqual(t, err, nil)
		for _, at := range []time.Time{got[0].At, *got[0].Inner.List[1], got[0].Inner.At.Time()} {
			wantEqual(t, at.UTC().Format(time.RFC3339Nano), want)
		}
	}
	wantErrorContaining(t, errorOf(tryReadRowsUntyped[stamps](t, `{"inner":{"list":["2024-03-01 12:00:00 CST"]}}`)), `field "Inner.List": parsing time "2024-03-01 12:00:00 CST": the time zone "CST" is ambiguous`)
}

func TestContainerLogsAreRead(t *testing.T) {
	const prefix = "2024-03-01T12:00:00.123456789Z stdout "
	got, err := tryReadRows[item](t, prefix+`F {"n":1,"text":"a b"}`+"\n"+prefix+"F \n"+prefix+`F {"n":2}`)
	wantEqual(t, err, nil)
	wantEqual(t, got, []item{{N: 1, Text: "a b"}, {N: 2}})
	wantErrorContaining(t, errorOf(tryReadRows[item](t, prefix+`P {"n":1,"te`)), "partial line (tag P) in a CRI container log")
	wantErrorContaining(t, errorOf(tryReadRows[item](t, prefix+`F started, ok`)), "CRI container log")
}

func TestCloudTrailFilesAreNamed(t *testing.T) {
	const content = `{"Records":[{"n":1},{"n":2}]}`
	wantErrorContaining(t, errorOf(tryReadRows[item](t, content)), "AWS CloudTrail files; read it as struct{ Rows []jsonio_test.item `json:\"Records\"` }")
	got, err := tryReadRowsUntyped[struct {
		Rows []item `json:"Records"`
	}](t, content)
	wantEqual(t, err, nil)
	wantEqual(t, got[0].Rows, []item{{N: 1}, {N: 2}})
}
