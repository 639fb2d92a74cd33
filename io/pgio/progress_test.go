package pgio

import (
	"testing"

	"github.com/millrace/millrace/model/source"
)

// A runner counts a source as loaded once Done has reached the first Total that is not 0.
func TestARestoredReaderHasNoTotalUntilTheServerAnswers(t *testing.T) {
	r := &reader{pos: position{LSN: 100, Streaming: true}, session: new(session)}
	if got := r.Progress(); got.Total != 0 {
		t.Errorf("before the server's answer, the progress is %+v", got)
	}

	r.session.latestSlotStatus.Store(&slotStatus{walFlushLSN: 150})
	if got, want := r.Progress(), (source.Progress{Done: 100, Total: 150}); got != want {
		t.Errorf("the progress is %+v, want %+v", got, want)
	}
}
