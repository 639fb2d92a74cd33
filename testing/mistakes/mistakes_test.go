package mistakes_test

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/internal/lint"
	"github.com/millrace/millrace/model"
)

// A mistake is a pipeline with a construction error, which What describes.
type mistake struct {
	what  string
	build func(*model.Pipeline)
}

var topics = map[string][]mistake{
	"verbs-without-a-function": verbs,
	"what-follows-a-mistake":   followers,
	"functions":                functions,
	"names":                    names,
	"inputs":                   inputs,
	"windows":                  windows,
	"triggers":                 strategies,
	"panes":                    panes,
	"metrics":                  metricErrors,
	"changes-for-sinks":        changelogs,
	"types":                    types,
	"side-inputs":              sides,
	"ParDoKeyed":               keyed,
	"cells":                    cells,
	"late-data":                late,
	"dead-letters":             letters,
	"sources":                  sources,
	"connectors":               connectors,
	"postgresql":               postgresql,
	"message-connectors":       messageConnectors,
	"rows-of-csv":              rows,
	"times-of-csv":             times,
	"places-of-files":          places,
	"rows-of-json":             objects,
	"rows-of-parquet":          columns,
}

// A command in testdata/mistakes is a topic. Its output has each mistake with its error. In the error, main.go:1 is the
// line on which the scenario begins. After a change of errors or texts, run: go test ./testing/mistakes -rewrite
func TestMistakes(t *testing.T) {
	told := map[string]bool{}
	datadriven.RunTest(t, "testdata/mistakes", func(t *testing.T, d *datadriven.TestData) string {
		if topics[d.Cmd] == nil {
			d.Fatalf(t, "there is no topic %q", d.Cmd)
		}
		told[d.Cmd] = true
		var b strings.Builder
		for _, m := range topics[d.Cmd] {
			fmt.Fprintf(&b, "%s\n    %s\n", m.what, strings.ReplaceAll(errorOf(t, m), "\n", "\n    "))
		}
		return b.String()
	})
	for topic := range topics {
		if !told[topic] {
			t.Errorf("testdata/mistakes does not have the topic %q", topic)
		}
	}
}

// errorOf returns the error of the pipeline with mistake m.
func errorOf(t *testing.T, m mistake) string {
	t.Helper()
	var p model.Pipeline
	m.build(&p)
	err := p.Err()
	if err == nil {
		t.Errorf("%s: it is no mistake", m.what)
		return "ok"
	}
	if e := new(model.BuildError); !errors.As(err, &e) {
		t.Errorf("%s: %T is no BuildError", m.what, err)
	}
	return asInMain(err.Error(), m.build)
}

var site = regexp.MustCompile(`\w+_test\.go:\d+`)

// asInMain replaces the file and lines of build by those of main.go.
func asInMain(text string, build func(*model.Pipeline)) string {
	at := reflect.ValueOf(build).Pointer()
	file, first := runtime.FuncForPC(at).FileLine(at)
	file = file[strings.LastIndexByte(file, '/')+1:]
	return site.ReplaceAllStringFunc(text, func(s string) string {
		var line int
		if _, err := fmt.Sscanf(s, file+":%d", &line); err != nil {
			return s
		}
		return fmt.Sprintf("main.go:%d", line-first+1)
	})
}

// testdata/mistakes has every error text that building a pipeline can produce.
func TestAllConstructionErrorsAreCovered(t *testing.T) {
	texts, err := lint.ConstructionErrorTexts(os.DirFS("../.."), lint.ConstructionPackages)
	if err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadFile("testdata/mistakes")
	if err != nil {
		t.Fatal(err)
	}
	excused := map[string]bool{}
	for _, text := range texts {
		by := text.Func
		if folder, _, _ := strings.Cut(by, "."); elsewhere[folder] != "" {
			by = folder
		}
		if elsewhere[by] != "" {
			excused[by] = true
			continue
		}
		if !pattern(text.Format).Match(list) {
			t.Errorf("%s makes an error that no mistake of this package shows: %q\nadd a mistake that does, and run: go test ./testing/mistakes -rewrite", text.Func, text.Format)
		}
	}
	for name := range elsewhere {
		if !excused[name] {
			t.Errorf("%s makes no error when a pipeline is built: take it off the list of exceptions", name)
		}
	}
}

var verb = regexp.MustCompile(`%(\[\d\])?[-+#.\d]*[a-zA-Z]`)

// pattern matches the texts that fmt.Errorf makes from format.
func pattern(format string) *regexp.Regexp {
	parts := verb.Split(format, -1)
	for i, p := range parts {
		parts[i] = regexp.QuoteMeta(p)
	}
	return regexp.MustCompile(strings.Join(parts, ".*"))
}

// elsewhere are functions and packages that building a pipeline calls, but whose errors are no errors of the pipeline.
// The value is the reason.
var elsewhere = map[string]string{
	"model/coder":                                          "what it refuses is in its own testdata/refusals; the rest is about values",
	"internal/state/binding.Recoder.Recode":                "of saved state",
	"io/internal/filesource.rawFileReader.Read":            "of a file that is being read",
	"transforms.recodeRows":                                "of saved state",
	"internal/state/binding.Frame.requireActiveCall":       "of a running job",
	"internal/state/binding.Frame.fail":                    "of a running job",
	"internal/state/backend":                               "of a running job: a view may read its key from the disk",
	"io/compression.Parse":                                 "of a flag",
	"io/csvio.invalidTimeError":                            "of a cell",
	"io/csvio.parseError":                                  "of a cell",
	"io/csvio.timeLayout.append":                           "of a row to write",
	"io/csvio.timeLayout.interpretInZone":                  "of a cell",
	"io/kafkaio/payload.schemaProjection.projectNode":      "of a record",
	"io/logs.formatError":                                  "of a line",
	"io/internal/filesource.File.reopen":                   "of a file",
	"io/internal/filesource.Text.detectFormat":             "of a file",
	"io/internal/filesource.checkSupported":                "of a file",
	"io/internal/filesource.detectCompression":             "of a file",
	"io/internal/filesource.readAt":                        "of a file",
	"io/internal/filesource.contentStream.corruptionError": "of a file",
	"io/internal/filesource.rejectWorkbook":                "of a file",
	"io/jsonio.readPlan.detectLayout":                      "of a file",
	"io/jsonio.readPlan.rejectNonJSON":                     "of a file",
	"io/parquetio.columnBinder.bindFields":                 "of a file",
	"io/parquetio.corruptError":                            "of a file",
	"io/internal/hive":                                     "of a file",
	"io/parquetio.checkFooter":                             "of a file",
	"io/parquetio.matchColumn":                             "of a file",
	"io/parquetio.parsePartitionValue":                     "of a file",
	"io/parquetio.parseScaledDecimal":                      "of a file",
	"io/parquetio.partitionFieldReader":                    "of a file",
	"io/parquetio.thriftScanner.skip":                      "of a file",
	"io/parquetio.thriftScanner.readVarint":                "of a file",
	"io/parquetio.typeMismatchError":                       "of a file",
	"io/parquetio.notParquetError":                         "of a file",
	"io/parquetio.decodeFooter":                            "of a file",
	"io/parquetio.readFooter":                              "of a file",
	"io/parquetio.cachedReader.recoverCorruption":          "of a file",
	"io/parquetio.cachedReader.prefetch":                   "of a file",
	"io/parquetio.readPlan.checkFooters":                   "of a file",
	"io/parquetio.readPlan.openAndBindFile":                "of a file",
	"io/parquetio.boundFile.checkReadable":                 "of a file",
}
