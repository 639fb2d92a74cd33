package clickhouseio_test

import (
	"errors"
	"testing"
	"time"

	ch "github.com/millrace/millrace/internal/testutil/clickhousetest"
	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// mirrorUntil mirrors the IDs from first to 2 of an unbounded table, until the ClickHouse table has the wanted rows.
func mirrorUntil[T any](t *testing.T, stateDir, table string, first int, rowOf func(id int) T, want string) {
	t.Helper()
	var p model.Pipeline
	ticks := transforms.GenerateSequence(&p, source.Sequence{Unbounded: true, Count: 1, Per: time.Millisecond})
	ids := transforms.Table(transforms.Map(ticks, func(n int64) model.KV[int, int] { return model.KVOf(int(n%3), 0) }), model.Name("ids"))
	kept := transforms.Filter(ids, func(id model.KV[int, int]) bool { return id.Key >= first })
	rows := transforms.Map(kept, func(id model.KV[int, int]) T { return rowOf(id.Key) })
	transforms.Write(rows, clickhouseio.Sink[T](options(table, "id")), model.Name("mirror"))

	job := direct.Runner{Checkpoints: direct.Checkpoints{Dir: stateDir, Every: 20 * time.Millisecond}}.Start(t.Context(), &p)
	query := "SELECT id, net, gross FROM " + table + " FINAL WHERE is_deleted = 0 ORDER BY id"
	deadline := time.Now().Add(time.Minute)
	for ch.Must(t, query) != want && job.Report().State != runners.Failed && time.Now().Before(deadline) {
		time.Sleep(10 * time.Millisecond)
	}
	job.Stop()
	if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	wantRows(t, query, want)
}

type netAmount struct{ ID, Net int }

func netAmountOf(id int) netAmount { return netAmount{id, 5} }

func TestTheDeletionOfAnUpgradeHasTheWholeRow(t *testing.T) {
	skipIfOld(t)
	table := ch.Create(t, ch.Mirrored(t, "id Int64, net Int64, gross Int64, CONSTRAINT positive CHECK net > 0", "ORDER BY id"))
	dir := t.TempDir()
	mirrorUntil(t, dir, table, 1, netAmountOf, "1\t5\t0\n2\t5\t0")
	mirrorUntil(t, dir, table, 2, netAmountOf, "2\t5\t0")
}

func TestAMirrorIsWrittenAgainIfAFieldGetsAnotherColumn(t *testing.T) {
	type grossAmount struct {
		ID  int
		Net int `json:"gross"`
	}
	table := ch.Create(t, ch.Mirrored(t, "id Int64, net Int64, gross Int64", "ORDER BY id"))
	dir := t.TempDir()
	mirrorUntil(t, dir, table, 2, netAmountOf, "2\t5\t0")
	mirrorUntil(t, dir, table, 2, func(id int) grossAmount { return grossAmount{id, 5} }, "2\t0\t5")
}
