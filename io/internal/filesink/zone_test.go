package filesink

import (
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/windowing"
)

func TestFilesPreparedUnderUTCNamesAreCommittedAfterAnUpgrade(t *testing.T) {
	dir, days := t.TempDir(), windowing.Days{Zone: time.FixedZone("Tokyo", 9*60*60)}
	daily := func() *Sink[string] {
		return lines(dir+"/out", Options{Shards: 1}, false).By(folders.By[string]{{Name: "day", Window: time.DateOnly}})
	}
	before, after := daily(), daily()
	after.WindowedBy(days)
	if before.Describe() != after.Describe() {
		t.Errorf("the checkpoint of %s would be rejected by %s", before.Describe(), after.Describe())
	}
	march := func(day int) *model.Meta {
		return &model.Meta{Window: days.Slice(model.TimestampOf(time.Date(2024, 3, day, 0, 0, 0, 0, days.Zone)))}
	}
	old := opened(t, before)
	check(t, old.Write(t.Context(), new("first"), march(1)))
	pending := prepare(t, old)

	resumed, err := after.Open(t.Context(), sink.Shard{Of: 1, Resumed: true, FirstPrepare: 1})
	check(t, err)
	defer resumed.Close()
	check(t, after.Commit(t.Context(), pending))
	check(t, resumed.Write(t.Context(), new("second"), march(2)))
	check(t, after.Commit(t.Context(), prepare(t, resumed)))
	want := map[string]string{"day=2024-02-29/out": "first\n", "day=2024-03-02/out-part-00001": "second\n"}
	if got := readFileTree(t, dir); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
