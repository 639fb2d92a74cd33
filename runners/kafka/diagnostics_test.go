package kafka_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka"
)

// blockingReadSource is a source whose read of split 1 blocks once stall is set.
type blockingReadSource struct {
	unboundedFeed
	stall, stalled *atomic.Bool
}

func (f blockingReadSource) Open(ctx context.Context, s source.Split) (source.Reader[int64], error) {
	r, err := f.feed.Open(ctx, s)
	if s.ID == "1" {
		return stallingReader{r, f}, err
	}
	return r, err
}

type stallingReader struct {
	source.Reader[int64]
	of blockingReadSource
}

func (r stallingReader) Read(ctx context.Context, most int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	if r.of.stall.Load() {
		r.of.stalled.Store(true)
		<-ctx.Done()
	}
	return r.Reader.Read(ctx, most, emit)
}

func TestHungCodeIsDiagnosedByItsWorkerAndOthersNameItsKeyGroup(t *testing.T) {
	w := newKafkaTestEnv(t)
	src := blockingReadSource{unboundedFeed{w.feed}, new(atomic.Bool), new(atomic.Bool)}
	w.build = func(p *model.Pipeline) { w.write(sumsOf(p, src)) }
	hangs, waits := w.start(nil), w.start(nil)
	hangs.has(groups / 2)
	waits.has(groups / 2)
	if slices.ContainsFunc(waits.about().KeyGroups, func(g runners.KeyGroupReport) bool { return g.Group == 1 }) {
		hangs, waits = waits, hangs
	}
	w.reads(250)
	w.until("the time on the way is measured", func() bool { return waits.Report().Stages[1].Wait > 0 })
	src.stall.Store(true)
	w.until("the source hangs", src.stalled.Load)
	w.feed.release(900)

	w.until("the member blames its source, and wants to be replaced", func() bool {
		list := kafka.ReportAfter(hangs.Job, time.Hour).Findings
		return slices.ContainsFunc(list, func(f runners.Diagnostic) bool {
			return f.Kind == runners.StepHangs && f.Subject == "numbers" && f.Stuck && strings.Contains(f.Why, "key group 1")
		})
	})
	w.until("the other names the key group", func() bool {
		list := kafka.ReportAfter(waits.Job, time.Hour).Findings
		return len(list) == 1 && list[0].Kind == runners.WatermarkStalled && strings.Contains(list[0].What, "key group 1 holds the watermark") && !list[0].Stuck
	})

}
