package clickhouseio_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	ch "github.com/millrace/millrace/internal/testutil/clickhousetest"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/model/sink"
)

func commitIn(ctx context.Context, o clickhouseio.Options, prepared []sink.Committable) error {
	return clickhouseio.Sink[row](o).Commit(ctx, prepared)
}

func TestRejectedRowsAreQuarantinedOnRequest(t *testing.T) {
	skipIfOld(t)
	o := options(ch.Create(t, ch.Appended(t, "id Int64, b Bool, j JSON, CONSTRAINT c CHECK id != 5", "ORDER BY id")))
	prepared, err := prepare(t, o, row{"id": 1}, row{"id": 2, "b": 2}, row{"id": 3}, row{"id": 4, "j": []int{1}}, row{"id": 5}, row{"id": 6, "b": true})
	must(t, err)
	store := new(rowstore.Store)
	err = commitIn(store.Context(t, rejection.NoRows), o, prepared)
	wantError(t, err, "rejects the row with the ID")
	wantError(t, err, "-quarantine-after 1")

	store.Failure = errors.New("killed")
	wantError(t, commitIn(store.Context(t, rejection.InvalidRows), o, prepared), "killed")
	wantRows(t, "SELECT count() FROM "+o.Table, "0")
	store.Failure = nil
	for range 2 {
		must(t, commitIn(store.Context(t, rejection.InvalidRows), o, prepared))
	}
	wantRows(t, "SELECT id FROM "+o.Table+" ORDER BY id", "1\n3\n6")
	store.Want(t, `{"b":2,"id":2}`, `{"id":4,"j":[1]}`, `{"id":5}`)
}

func TestManyViolationsAreFoundTogether(t *testing.T) {
	skipIfOld(t)
	o := options(ch.Create(t, ch.Appended(t, "id Int64, s String, CONSTRAINT c CHECK id % 2 = 0", "ORDER BY id")))
	var rows []row
	for id := range 20_000 {
		rows = append(rows, row{"id": id, "s": `it's "\`})
	}
	prepared, err := prepare(t, o, rows...)
	must(t, err)
	store := new(rowstore.Store)
	must(t, commitIn(store.Context(t, rejection.InvalidRows), o, prepared))
	wantRows(t, "SELECT count(), sum(id % 2) FROM "+o.Table, "10000\t0")
	if len(store.Rows) != 10_000 || store.Adds != 1 {
		t.Errorf("%d calls quarantined %d rows", store.Adds, len(store.Rows))
	}
}

func TestAMirrorDeletesTheKeyOfARejectedRow(t *testing.T) {
	skipIfOld(t)
	o := options(ch.Create(t, ch.Mirrored(t, "id Int64, b Bool", "ORDER BY id")), "id")
	write(t, o, row{"id": 1, "b": true})
	store := new(rowstore.Store)
	for i, r := range []row{{"id": 1, "b": 2}, {"id": 1, "b": 2, "delete": true}} {
		prepared, err := prepare(t, o, r)
		must(t, err)
		must(t, commitIn(store.Context(t, rejection.InvalidRows), o, prepared))
		wantRows(t, "SELECT count() FROM "+o.Table+" FINAL", fmt.Sprint(1-i))
	}
	store.Want(t, `{"b":2,"id":1}`)
	if !slices.ContainsFunc(store.Rows, func(r rejection.Row) bool { return r.Effect == rejection.Stale && string(r.Key) == `{"id":1}` }) {
		t.Errorf("the records are %+v", store.Rows)
	}
}

func TestAFailureThatNoRowCausesQuarantinesNothing(t *testing.T) {
	skipIfOld(t)
	o := options(ch.Create(t, ch.Appended(t, "id Int64, b Bool", "ORDER BY id")))
	prepared, err := prepare(t, o, row{"id": 1, "b": true})
	must(t, err)
	ch.Must(t, "ALTER TABLE "+o.Table+" DROP COLUMN b")
	store := new(rowstore.Store)
	wantError(t, commitIn(store.Context(t, rejection.AllRows), o, prepared), "the rows are kept")
	store.Want(t)
}
