package clickhouseio_test

import (
	"net/http"
	"strings"
	"testing"

	ch "github.com/millrace/millrace/internal/testutil/clickhousetest"
	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

const withoutWindow = "(id Int64, total Int64) ENGINE = MergeTree() ORDER BY id"

func defaultOptions(t *testing.T, definition string, key ...string) clickhouseio.Options {
	o := options(ch.Create(t, definition), key...)
	o.AtLeastOnce = false
	return o
}

// runJob writes one row. The job has no checkpoints if dir is empty.
func runJob(t *testing.T, o clickhouseio.Options, dir string) error {
	var p model.Pipeline
	transforms.Write(transforms.Create(&p, item{1, 2}), clickhouseio.Sink[item](o))
	_, err := direct.Runner{Checkpoints: direct.Checkpoints{Dir: dir}}.Run(t.Context(), &p)
	return err
}

func TestAJobWithStateRefusesATableWithoutDeduplication(t *testing.T) {
	skipIfOld(t)
	o := defaultOptions(t, withoutWindow)
	dir := t.TempDir()
	err := runJob(t, o, dir)
	wantError(t, err, "set AtLeastOnce")
	wantRows(t, "SELECT count() FROM "+o.Table, "0")

	_, statement, _ := strings.Cut(err.Error(), "; run ")
	statement, _, _ = strings.Cut(statement, "\n")
	ch.Must(t, statement)
	must(t, runJob(t, o, dir))
	wantRows(t, "SELECT count() FROM "+o.Table, "1")
}

func TestARestoredCommitIsRepeatedOnlyOnRequest(t *testing.T) {
	o := defaultOptions(t, withoutWindow)
	prepared, err := prepare(t, o, row{"id": 1})
	must(t, err)
	wantError(t, commit(t, o, prepared), "set AtLeastOnce")
	o.AtLeastOnce = true
	must(t, commit(t, o, prepared))
	wantRows(t, "SELECT count() FROM "+o.Table, "1")
}

func TestARowThatOmitsAVolatilePartitionFailsBeforeItsCheckpoint(t *testing.T) {
	skipIfOld(t)
	o := defaultOptions(t, ch.Appended(t, "id Int64, at DateTime DEFAULT now()", "PARTITION BY at ORDER BY id"))
	w, err := clickhouseio.Sink[row](o).Open(t.Context(), sink.Shard{Of: 1, Owner: "0123456789abcdef"})
	must(t, err)
	wantError(t, w.Write(t.Context(), &row{"id": 1}, &model.Meta{}), "set the column at in every row")
	must(t, w.Write(t.Context(), &row{"id": 1, "at": 1700000000}, &model.Meta{}))
}

func TestAJobWithoutStateRetriesOnlyInsertsThatWereNotStored(t *testing.T) {
	o := defaultOptions(t, withoutWindow)
	o.Client = &http.Client{Transport: &faultyTransport{respond(http.StatusBadGateway, "")}}
	wantError(t, runJob(t, o, ""), "the server may have stored the rows")
	wantRows(t, "SELECT count() FROM "+o.Table, "0")

	o.Client = &http.Client{Transport: &faultyTransport{respond(http.StatusInternalServerError, "Code: 202. Too many queries")}}
	must(t, runJob(t, o, ""))

	o.Client = &http.Client{Transport: &faultyTransport{respond(http.StatusBadGateway, "")}}
	o.AtLeastOnce = true
	must(t, runJob(t, o, ""))
	wantRows(t, "SELECT count() FROM "+o.Table, "2")
}

func TestAMirrorWithoutADeletionColumnIsRefused(t *testing.T) {
	o := defaultOptions(t, "(id Int64, version UInt64, is_deleted UInt8) ENGINE = ReplacingMergeTree(version) ORDER BY id", "id")
	_, err := prepare(t, o)
	wantError(t, err, "set AtLeastOnce")
}

func TestARowWithRejectedValuesCanBeDeleted(t *testing.T) {
	o := options(ch.Create(t, ch.Mirrored(t, "id Int64, name String", "ORDER BY id")), "id")
	_, err := prepare(t, o, row{"id": 1, "name": "\xff"})
	wantError(t, err, "not valid UTF-8")
	write(t, o, row{"id": 1, "name": "a"}, row{"id": 2, "name": "b"})
	write(t, o, row{"ID": 1, "name": "\xff", "delete": true})
	wantRows(t, "SELECT id FROM "+o.Table+" FINAL WHERE is_deleted = 0", "2")
}
