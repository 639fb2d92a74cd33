package scheduler

import (
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/model"
)

func TestAnOpenInputStaysBeforeTheEndOfTheGlobalWindow(t *testing.T) {
	s := &Scheduler{cfg: Config{Host: env.Host{}}}
	to := &taskState{state: running, openChannels: make([]openChannel, 1)}
	for _, watermark := range []model.Timestamp{5, model.GlobalWindow.MaxTimestamp(), model.MaxTimestamp} {
		s.deliverWithoutEnd(to, engine.Message{Watermark: watermark})
	}
	highest := model.MinTimestamp
	for _, m := range to.mailbox.take(nil, to.mailbox.len()) {
		highest = max(highest, m.Watermark)
	}
	if highest != 5 {
		t.Errorf("the input has reached %v", highest)
	}
}
