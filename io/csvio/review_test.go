package csvio_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

type reviewed struct {
	S string    `csv:"s,optional"`
	U time.Time `csv:"u,optional,layout=unixms"`
}

func TestApostrophesAroundAColumnNeedAnOption(t *testing.T) {
	const content = "a,b\n1,'x'\n2,'y'\n"
	checkRows(t, content, pairs{}, `!f.csv:2:3: column "b": apostrophes enclose the cells of the column; set Quote`)
	checkRows(t, content, pairs{Quote: '\''}, "{1 x}", "{2 y}")
	checkRows(t, content, pairs{Quote: '"'}, "{1 'x'}", "{2 'y'}")
	checkRows(t, content+"3,z\n", pairs{}, "{1 'x'}", "{2 'y'}", "{3 z}")
	checkRows(t, "a,b\n1,\"'x'\"\n", pairs{}, "{1 'x'}")
}

func TestUnusualValuesOfDeclaredTypesAreQuiet(t *testing.T) {
	log := logtest.Capture(t)
	for _, content := range []string{"s\nkg\n1\n2\n3\n", "u\n1709294400\n", "s\na\\\\b\n"} {
		readtest.ReadAll(t, csvio.Source(writeInputFile(t, content), csvio.Options[reviewed]{}), 1)
		log.Want("")
	}
}

// commitOneRow writes a row as a new process of a job with state.
func commitOneRow[T any](t *testing.T, path string, opts csvio.WriteOptions, resumed bool, row T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s := csvio.Sink[T](path, opts)
	shard := sink.Shard{Of: 1, Resumed: resumed, Owner: "0123456789abcdef"}
	w, err := s.Open(t.Context(), shard)
	must(err)
	must(w.Write(t.Context(), &row, &model.Meta{}))
	data, err := w.Prepare(t.Context())
	must(err)
	must(w.Close())
	must(s.Commit(t.Context(), []sink.Committable{{Shard: shard, Data: data}}))
}

func TestAResumedSinkLogsAnotherHeader(t *testing.T) {
	log := logtest.Capture(t)
	for _, suffix := range []string{".csv", ".csv.gz", ".csv.zst"} {
		path := filepath.Join(t.TempDir(), "out")
		commit := func(resumed bool, changeColumn string) {
			commitOneRow(t, path, csvio.WriteOptions{Suffix: suffix, ChangeColumn: changeColumn}, resumed, reviewed{})
		}
		commit(false, "a")
		commit(true, "b")
		log.Want("header=b,s,u")
		commit(true, "b")
		log.Want("")
	}
}

func TestAResumedSinkWithoutAHeaderCountsColumns(t *testing.T) {
	log := logtest.Capture(t)
	for _, opts := range []csvio.WriteOptions{{}, {Spreadsheet: true}, {Suffix: ".csv.gz", ChangeColumn: "change"}} {
		opts.NoHeader = true
		path := filepath.Join(t.TempDir(), "out")
		row := struct{ A, B string }{A: "a,,\"\n"}
		commitOneRow(t, path, opts, false, row)
		commitOneRow(t, path, opts, true, row)
		log.Want("INFO")

		wider := csvio.Sink[struct{ A, B, C string }](path, opts)
		for range 2 {
			_, err := wider.Open(t.Context(), sink.Shard{Of: 1, Resumed: true, Owner: "0123456789abcdef"})
			if err == nil || !strings.Contains(err.Error(), "another number of columns") {
				t.Errorf("got %v", err)
			}
		}
		commitOneRow(t, path+"-wider", opts, true, struct{ A, B, C string }{})
	}
}

func TestOverwritingInAJobWithStateIsLogged(t *testing.T) {
	log := logtest.Capture(t)
	path := filepath.Join(t.TempDir(), "out")
	for _, line := range []string{"", "overwrites the existing output"} {
		commitOneRow(t, path, csvio.WriteOptions{Overwrite: true}, false, reviewed{})
		log.Want(line)
	}
}
