package kafka_test

import (
	"context"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

func TestALossStaysVisibleInTheNextWorker(t *testing.T) {
	w := newKafkaTestEnv(t)
	build := func(losesRows bool) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			w.write(transforms.TryMap(sums(p, w.feed), func(ctx context.Context, line string) (string, error) {
				if losesRows {
					warncode.RowSkipped.Report(ctx)
				}
				return line, nil
			}))
		}
	}
	showsLoss := func(m *member) func() bool {
		return func() bool {
			return slices.ContainsFunc(m.Report().Findings, func(f runners.Diagnostic) bool { return f.Subject == "row-skipped" })
		}
	}

	w.build = build(true)
	first := w.start(nil)
	w.feed.release(w.feed.each / 2)
	w.until("the first worker shows the loss", showsLoss(first))
	first.stop()

	w.build = build(false)
	second := w.start(nil)
	w.until("the second worker shows the loss", showsLoss(second))
	w.finish(second)
}
