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

// A mistake is a test case that builds a pipeline with a construction error. The what field describes the error.
type mistake struct {
	what  string
	build func(*model.Pipeline)
}

var topics = map[string][]mistake{
	"nil-functions":          nilFunctionCases,
	"what-follows-a-mistake": downstreamOfErrorCases,
	"functions":              invalidArgumentCases,
	"names":                  transformNameCases,
	"inputs":                 inputs,
	"windows":                windows,
	"triggers":               strategies,
	"panes":                  panes,
	"metrics":                metricErrors,
	"changes-for-sinks":      changelogSinkCases,
	"types":                  unencodableTypeCases,
	"side-inputs":            sideInputCases,
	"ParDoKeyed":             parDoKeyedCases,
	"CoParDoKeyed":           coParDoKeyedCases,
	"stateful-sides":         statefulSideCases,
	"markers":                markerCases,
	"ReadAll":                readAllCases,
	"cells":                  stateCellCases,
	"late-data":              lateDataCases,
	"dead-letters":           deadLetterCases,
	"sources":                sources,
	"connectors":             connectors,
	"postgresql":             postgresql,
	"message-connectors":     messageConnectors,
	"rows-of-csv":            rows,
	"times-of-csv":           times,
	"places-of-files":        places,
	"rows-of-json":           objects,
	"rows-of-parquet":        columns,
}

// Each command in testdata/mistakes names a topic, and its output lists the topic's cases with their errors. In an
// error, main.go:1 is the first line of the case. After changing cases or error texts, run: go test ./testing/suites/mistakes
// -rewrite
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

// errorOf builds the pipeline of m and returns the text of its construction error.
func errorOf(t *testing.T, m mistake) string {
	t.Helper()
	var p model.Pipeline
	m.build(&p)
	err := p.Err()
	if err == nil {
		t.Errorf("%s: got no construction error", m.what)
		return "ok"
	}
	if e := new(model.BuildError); !errors.As(err, &e) {
		t.Errorf("%s: %T is not a BuildError", m.what, err)
	}
	return relativizeLocations(err.Error(), m.build)
}

var site = regexp.MustCompile(`\w+_test\.go:\d+`)

// relativizeLocations rewrites the source locations in text as if build started on line 1 of main.go.
func relativizeLocations(text string, build func(*model.Pipeline)) string {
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

// testdata/mistakes must contain every error text that pipeline construction can produce.
func TestAllConstructionErrorsAreCovered(t *testing.T) {
	texts, err := lint.ConstructionErrorTexts(os.DirFS("../../.."), lint.ConstructionPackages)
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
		if folder, _, _ := strings.Cut(by, "."); nonConstructionErrors[folder] != "" {
			by = folder
		}
		if nonConstructionErrors[by] != "" {
			excused[by] = true
			continue
		}
		if !pattern(text.Format).Match(list) {
			t.Errorf("%s returns an error that no test case covers: %q\nadd a case, and run: go test ./testing/suites/mistakes -rewrite", text.Func, text.Format)
		}
	}
	for name := range nonConstructionErrors {
		if !excused[name] {
			t.Errorf("%s returns no error during pipeline construction; remove it from the list of exceptions", name)
		}
	}
}

var formatVerbPattern = regexp.MustCompile(`%(\[\d\])?[-+#.\d]*[a-zA-Z]`)

// pattern returns a regular expression that matches any message that fmt.Errorf produces from format.
func pattern(format string) *regexp.Regexp {
	parts := formatVerbPattern.Split(format, -1)
	for i, p := range parts {
		parts[i] = regexp.QuoteMeta(p)
	}
	return regexp.MustCompile(strings.Join(parts, ".*"))
}

// nonConstructionErrors lists functions and packages that are reachable from pipeline construction, but whose errors are not
// construction errors. Each value gives the reason.
var nonConstructionErrors = map[string]string{
	"model/coder":                                          "what it refuses is in its own testdata/refusals; the rest is about values",
	"internal/state/binding.Recoder.Recode":                "of saved state",
	"io/internal/filesource.rawFileReader.Read":            "of a file that is being read",
	"internal/transforms/tablerows.recodeRows":             "of saved state",
	"internal/state/binding.Frame.requireActiveCall":       "of a running job",
	"transforms.requireBoundSide":                          "of a running job",
	"transforms.boundSide.elementWindow":                   "of a running job",
	"io/httpio.Endpoint.parseScripted":                     "of a running job",
	"internal/state/binding.Frame.fail":                    "of a running job",
	"internal/state/backend":                               "of a running job: a view may read its key from the disk",
	"io/clickhouseio.pendingInsert.findViolations":         "of a commit",
	"io/clickhouseio.pendingInsert.parse":                  "of a commit",
	"io/clickhouseio.pendingInsert.rejectUnparsable":       "of a commit",
	"io/tables/avroformat":                                 "of a schema that a running job fetches",
	"io/tables/protoformat":                                "of a schema that a running job fetches",
	"io/compression.Parse":                                 "of a flag",
	"io/charset.Named":                                     "of a flag or a table option",
	"io/csvio.invalidTimeError":                            "of a cell",
	"io/csvio.parser.inputError":                           "of a file that is being read",
	"io/csvio.parser.readNames":                            "of a file that is being read",
	"io/internal/filesource.Input.ExtendRecord":            "of a file that is being read",
	"io/tables/internal/logical":                           "of a row to write",
	"io/csvio.parseError":                                  "of a cell",
	"io/csvio.timeLayout.append":                           "of a row to write",
	"io/csvio.timeLayout.interpretInZone":                  "of a cell",
	"io/kafkaio/payload.schemaProjection.projectNode":      "of a record",
	"io/internal/dbcatalog":                                "of a database that a mirror reads",
	"io/sqlio.findName":                                    "of a database that a mirror reads",
	"io/sqlio.relation.matchFields":                        "of a database that a mirror reads",
	"io/sqlio.upsertPlan.checkKeyIndex":                    "of a database that a mirror reads",
	"io/sqlio.upsertPlan.missingIndexError":                "of a database that a mirror reads",
	"io/sqlio.upserter.readPlan":                           "of a database that a mirror reads",
	"io/logs.formatError":                                  "of a line",
	"io/internal/filesource.File.reopen":                   "of a file",
	"io/internal/filesource.liveFile.digestUpTo":           "of a file",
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
	"io/parquetio.readPlan.rejectIcebergFile":              "of a file",
	"io/parquetio.readPlan.openAndBindFile":                "of a file",
	"io/parquetio.boundFile.checkReadable":                 "of a file",
}
