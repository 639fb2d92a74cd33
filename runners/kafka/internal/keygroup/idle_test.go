package keygroup

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// An aggregation's key groups are idle because its source is idle. When the source becomes active, one key group is
// notified several transactions before the other.
func TestTheFirstKeyGroupThatWakesDoesNotOvertakeTheOthers(t *testing.T) {
	var p model.Pipeline
	windowed := transforms.Window(transforms.Create(&p, 1), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})
	transforms.Count(transforms.Values(transforms.Count(windowed)))
	job, err := NewJob(&p, 2, func(*model.Node) bool { return false })
	if err != nil {
		t.Fatal(err)
	}
	plan := &Plan{Job: job, Versions: []*versions.Version{{}}}
	g, err := Open(plan, Host{Context: t.Context(), Enter: func(int) {}}, 0, changelog.RecoveredState{})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	const first, second = 1, 2 // the stage indexes of the two aggregations
	for i, c := range []struct {
		group int
		says  blocks.Mark
		want  model.Timestamp
	}{
		{0, blocks.Mark{Watermark: 10, Idle: true, IdleUntil: 10}, model.MinTimestamp},
		{1, blocks.Mark{Watermark: 10, Idle: true, IdleUntil: 10}, 10},
		{0, blocks.Mark{Watermark: 50}, 10},
		{1, blocks.Mark{Watermark: 40}, 40},
	} {
		news := plan.packFrame(nil, broadcastSender, frame{watermarkFrame, first, c.group, appendWatermarkStatuses(nil, watermarkStatus{Mark: c.says})})
		if err := g.ProcessRecordAt(int64(i), news[0], 0); err != nil {
			t.Fatal(err)
		}
		if got := g.Status()[second].TaskStatus.In; got != c.want {
			t.Errorf("after key group %d reported %+v, the watermark is %d, want %d", c.group, c.says, got, c.want)
		}
	}
}
