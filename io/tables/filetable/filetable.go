// Package filetable is the SQL connector for CSV, JSON and Parquet files. It reads quoted paths, the functions read_csv,
// read_json and read_parquet, and tables with connector = 'file'; see docs/connectors/files.md.
//
// It converts between SQL rows and the records of packages csvio, jsonio and parquetio, which list, decompress, parse,
// resume and commit the files.
//
// Invariant: a value that does not fit its column is an error with its file and line, and never NULL. The exception
// is a marker such as NA in an inferred column. A value with two readings is an error with the option that selects one.
//
// # Paths
//
// A local path that names an existing file is not a pattern: 'a[1].csv' reads that file, and reads a1.csv only if that
// file does not exist. The same holds for the directory in 'run[1]/*.csv'. An asterisk is always a wildcard. A named
// pipe is copied to TMPDIR, and may be compressed or Parquet.
//
// A sink puts the numbers of shards and parts before the extension. They follow it, as in out.csv-part-00001, if the
// table sets format and its URL has an endpoint without a dot, such as http://store:9000. Omit format to avoid that.
//
// # Guesses
//
// A query fails, and names the option that settles the doubt, if:
//   - the first line has years, the numbers from 0, or ascending numbers, and the other lines do not;
//   - the first line is text, and resembles the rows or is the only column of a file that is not named .csv or .tsv;
//   - two delimiters divide every line, unless one is a tab, or the preferred one leaves fewer columns of text. A
//     semicolon is preferred to a comma, unless only the comma shows that the first line is data;
//   - a quote in TSV joins lines that are complete rows. Quotes are text instead if the table is a single file that is
//     not followed, and a typed column confirms it;
//   - it uses a CSV column of mostly numbers or times that also has other words, or of numbers with a unit, such as
//     $1,200;
//   - it uses a number that the inferred type would change: +4930 after the sample, or a long integer in a double
//     precision column.
//
// These guesses keep all input. A single column whose lines all start with a date, time or IP address has no header. A
// column with codes such as 01067 or 14a is text. JSON strings are not numbers, and mixed JSON types are jsonb.
//
// # Names
//
// With union_by_name, and in JSON, each spelling of a name is listed as a column, with the type of its own values. If
// the query uses only one spelling, that column reads them all. A query that uses all spellings reads them
// separately. A query that uses only some fails if the table comes from CREATE TABLE without columns, if the rows of one
// JSON file differ in spelling, or if a spelling first occurs after the sample; the option case_sensitive settles that.
// Spellings that occur in one header or one JSON object are always separate columns.
//
// # COPY
//
// In Parquet, a numeric without a precision becomes a decimal of 18 or 38 digits, with the largest scale among the
// values in its file. Nothing is rounded. The rows wait in TMPDIR until the scale is known.
//
// # Parquet statistics
//
// A condition skips no rows:
//   - in a table that has a primary key or a watermark, or whose source several queries share;
//   - in a script that skips failing rows;
//   - by a column whose declared type needs a conversion, such as a number that is read as text;
//   - by a lower bound on a floating-point column, because statistics omit NaN, which is the largest number;
//   - by statistics that contradict themselves, such as bounds for values that are all counted as NULL;
//   - by statistics of a writer with a known fault: text from Arrow C++ or pyarrow before 12, decimals from those
//     before 4, floating-point numbers from Polars, categorical columns from fastparquet, and any column from Arrow2,
//     which early versions of Polars used.
package filetable

import (
	"context"
	"errors"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
)

// Connector returns the option that lets SQL read and write files.
//
//go:noinline
func Connector() streamsql.Option {
	return func(s *script.Session) { // if inlined, this would pass for the user's code in errors
		samples := map[*script.Table]*sample{}
		pipes := pipeSet{}
		formatOf := func(t *script.Table) format {
			if t.Inferred {
				return samples[t].format
			}
			return newFormat(t, formatName(t), pipes.patternOf(t))
		}
		s.Connectors[script.FileConnector] = &script.Connector{
			Name: script.FileConnector, Options: slices.Concat(commonOptions, csvOptions, []string{"layout", "ignore_table_log", "codec"}),
			SampleOptions: sampleOptions,
			Infer: func(t *script.Table) (columns []value.Field, err error) {
				pipe := pipes.of(t)
				if err := pipe.fill(context.Background()); err != nil {
					return nil, err
				}
				samples[t], columns, err = infer(context.Background(), t, pipes.patternOf(t))
				return columns, pipe.rename(err)
			},
			Read: func(p *model.Pipeline, t *script.Table, name string, needed []bool) (plan.Input, error) {
				if samples[t] == nil {
					samples[t] = new(sample)
				}
				return read(p, t, formatOf(t), samples[t], pipes.of(t), name, needed)
			},
			Measure: func(t *script.Table) *plan.Statistics {
				if pipes.of(t) != nil {
					return nil
				}
				return measure(context.Background(), t, formatOf(t))
			},
			Implicit: originColumns,
			Write:    func(t *script.Table, out script.Output) error { return write(t, formatOf(t), out) },
		}
	}
}

var (
	commonOptions = []string{
		"path", "format", "sample_rows", "all_text", "union_by_name", "encoding", "max_record_bytes", "allow_no_files", "split", "on_error",
		"types", "ignore_extra_columns", "case_sensitive",
		"follow", "follow_delay", "follow_clock", "ignore_clock", "max_ahead", "assume_complete", "reread",
		"change_column", "overwrite", "shards", "max_file_bytes",
	}
	csvOptions = []string{
		"delimiter", "header", "quote", "escape", "comment", "skip_lines", "null_values", "trim_space", "lazy_quotes",
		"allow_short_rows", "allow_long_rows", "line_end", "spreadsheet", "decimal", "date_order", "totals", "keep_empty_rows",
	}
	// sampleOptions omits the options that a stored job may have to add in order to continue.
	sampleOptions    = []string{"format", "sample_rows", "all_text", "delimiter", "header", "quote", "skip_lines", "comment", "null_values", "trim_space"}
	optionsOfFormats = map[string][]string{"csv": csvOptions, "json": {"layout", "date_order"}, "parquet": {"ignore_table_log", "codec"}}
	formatsOfNames   = map[string]string{".csv": "csv", ".tsv": "tsv", ".json": "json", ".jsonl": "json", ".ndjson": "json", ".parquet": "parquet"}
)

// A format is a file format with the options of one table.
type format interface {
	// files returns a new description of the input.
	files() *filesource.Files
	// sample adds up to the given number of rows of a file to the guess of the row type.
	sample(ctx context.Context, f filesource.File, rows int, row *sample) error
	// source returns the source of the rows.
	source(r *reading) *filesource.Source[value.Row]
	// output completes the description of the output, and returns the encoder of its rows.
	output(w *writing) encoder
}

// formatName returns the format that the options or the extension specify, or "".
func formatName(t *script.Table) string {
	_, extension, _ := splitName(t.Required("path"))
	implied := formatsOfNames[strings.ToLower(extension)]
	if !t.Has("format") {
		return implied
	}
	name := formatsOfNames["."+t.Choice("format", "csv", "tsv", "json", "jsonl", "ndjson", "parquet")]
	if name == "csv" && implied == "tsv" {
		return implied
	}
	return name
}

// splitName splits a path such as out/a.csv.gz into out/a, .csv and .gz. The options of a bucket URL stay in the base.
func splitName(name string) (base, extension, compressed string) {
	options := ""
	if u, isBucket := buckets.Parse(name); isBucket && u.Query != "" {
		options = "?" + u.Query
		name = strings.TrimSuffix(name, options)
	}

	if compression.OfName(name) > compression.None {
		compressed = path.Ext(name)
	}
	name = strings.TrimSuffix(name, compressed)
	return strings.TrimSuffix(name, path.Ext(name)) + options, path.Ext(name), compressed
}

func newFormat(t *script.Table, name, pattern string) format {
	if name == "" {
		t.Fail("path", "the path does not show the format; add format = 'csv', 'json' or 'parquet'")
	}
	own := optionsOfFormats[strings.Replace(name, "tsv", "csv", 1)]
	for _, other := range []string{"csv", "json", "parquet"} {
		for _, option := range optionsOfFormats[other] {
			if t.Has(option) && !slices.Contains(own, option) {
				t.Fail(option, "option %s is for %s, and the format is %s; remove it, or set format", option, other, name)
			}
		}
	}
	switch name {
	case "json":
		return newJSON(t, pattern)
	case "parquet":
		return newParquet(t, pattern)
	}
	return newCSV(t, pattern, name == "tsv")
}

func follow(t *script.Table) *files.Follow {
	if !t.Bool("follow") {
		for _, option := range []string{"follow_delay", "follow_clock", "ignore_clock", "max_ahead", "assume_complete", "reread"} {
			if t.Has(option) {
				t.Fail(option, "option %s needs the option follow", option)
			}
		}
		return nil
	}

	for _, option := range []string{"follow_delay", "follow_clock"} {
		if t.Has(option) && t.Bool("ignore_clock") {
			t.Fail(option, "options %s and ignore_clock are both set; set only one", option)
		}
	}

	maxAhead := t.Duration("max_ahead")
	if t.Has("max_ahead") && maxAhead == 0 { // no limit, as for other connectors
		maxAhead = math.MaxInt64
	}

	// A row that is read again only replaces itself, if the table has a key and neither versions nor changes.
	isRereadHarmless := t.Key != nil && t.EventTime == nil && !t.Has("change_column")
	return &files.Follow{
		Delay:          t.Duration("follow_delay"),
		FollowClock:    t.Duration("follow_clock"),
		IgnoreClock:    t.Bool("ignore_clock"),
		MaxAhead:       maxAhead,
		AssumeComplete: t.Bool("assume_complete"),
		Reread:         t.Bool("reread") || !t.Has("reread") && isRereadHarmless,
	}
}

func encoding(t *script.Table) charset.Encoding {
	e, err := charset.Named(t.Text("encoding", "utf-8"))
	if err != nil {
		t.Fail("encoding", "%v", err)
	}
	return e
}

// withFile calls use with all of a file.
func withFile(ctx context.Context, all *filesource.Files, f filesource.File, use func(*filesource.Input) error) error {
	in, err := filesource.OpenWhole(ctx, all, f)
	if err != nil {
		return err
	}
	return errors.Join(use(in), in.Close())
}
