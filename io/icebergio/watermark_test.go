package icebergio_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/io/icebergio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func TestSnapshotsAreCompleteUpToTheirWatermarks(t *testing.T) {
	const rows = 1000 // one per millisecond
	o, began := newOptions(t), time.Now().Truncate(time.Millisecond)
	var p model.Pipeline
	input := transforms.GenerateSequence(&p, source.Sequence{To: rows, Count: 1, Per: time.Millisecond, Start: began})
	icebergio.Write(transforms.Map(transforms.Reshuffle(input), func(n int64) item { return item{ID: n} }), o)
	must(direct.Runner{Parallelism: 2, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: 20 * time.Millisecond}}.Run(ctx, &p))
	recorded := 0
	for _, s := range load(o).Metadata().Snapshots() {
		if text := s.Summary.Properties["millrace.watermark"]; text != "" {
			recorded++
			due := min(rows, must(time.Parse(time.RFC3339, text)).Sub(began).Milliseconds())
			if total := must(strconv.ParseInt(s.Summary.Properties["total-records"], 10, 64)); total < due {
				t.Errorf("the snapshot with the watermark %s has %d rows, want at least %d", text, total, due)
			}
		}
	}
	if recorded == 0 {
		t.Error("no snapshot has a watermark")
	}
	t.Logf("%d snapshots have a watermark; the last is %s", recorded, load(o).CurrentSnapshot().Summary.Properties["millrace.watermark"])
}
