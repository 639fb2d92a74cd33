package csvio_test

import (
	"testing"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// The description includes the options that affect the rows. It omits those that only affect speed or relax limits.
func TestDescriptionsIncludeTheFormat(t *testing.T) {
	for want, o := range map[string]csvio.Options[pair]{
		"/in.csv, csv":            {AllowNoFiles: true, MaxRecordBytes: 100, MinSplitBytes: 100},
		"/in.csv, csv, comma ';'": {Comma: ';', EventTime: func(pair) model.Timestamp { return 0 }},
		`/in.csv, csv, comment '#', columns ["A" "B"], 2 lines skipped, null ["NA"], lazy quotes, trimmed, single-line records`: {
			Comment: '#', Columns: []string{"A", "B"}, SkipLines: 2, Null: []string{"NA"}, LazyQuotes: true, TrimSpace: true, SingleLineRecords: true,
		},
	} {
		if d, ok := source.As[source.Described](csvio.Source("/in.csv", o)); !ok || d.Describe() != want {
			t.Errorf("got %v, want %s", d, want)
		}
	}
	for want, o := range map[string]csvio.WriteOptions{
		"/out-*, csv":                           {Overwrite: true},
		"/out.csv, csv, comma '\\t', no header": {Comma: '\t', NoHeader: true, Suffix: ".csv", Shards: 1},
		`/out-*, csv, changes in "op"`:          {ChangeColumn: "op"},
		"/out-*-of-00004.csv.gz, gzip, csv":     {Suffix: ".csv.gz", Shards: 4},
	} {
		if got := csvio.Sink[pair]("/out", o).(sink.Described).Describe(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestDescriptionsIncludeTheEventTimeSource(t *testing.T) {
	berlin := zone(t, "Europe/Berlin")
	if d, ok := source.As[source.Described](csvio.Source("/in.csv", csvio.Options[local]{Zone: berlin})); !ok || d.Describe() != "/in.csv, csv, times in Europe/Berlin" {
		t.Errorf("got %v", d)
	}
	if got := csvio.Sink[local]("/out", csvio.WriteOptions{Zone: berlin}).(sink.Described).Describe(); got != "/out-*, csv, times in Europe/Berlin" {
		t.Errorf("got %s", got)
	}
}
