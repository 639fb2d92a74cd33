package simulate

import (
	"log/slog"
	"testing"
)

// A replayLogger logs the events of a replay in the test's output. A nil value logs nothing.
type replayLogger struct{ t testing.TB }

var discardLogger = slog.New(slog.DiscardHandler)

// logger returns the logger for simulated jobs.
func (t *replayLogger) logger() *slog.Logger {
	if t == nil {
		return discardLogger
	}
	return slog.New(slog.NewTextHandler(t.t.Output(), &slog.HandlerOptions{ReplaceAttr: omitTime}))
}

// omitTime removes the log timestamp, which is real time rather than simulated time.
func omitTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

func (t *replayLogger) logStart(n int) {
	if t != nil {
		t.t.Logf("process %d starts", n)
	}
}

func (t *replayLogger) logUpgrade() {
	if t != nil {
		t.t.Log("process runs the later version")
	}
}

func (t *replayLogger) logEnd(err error) {
	if t != nil {
		t.t.Logf("process ends: %v", err)
	}
}

func (t *replayLogger) logStep(n int, description string) {
	if t != nil {
		t.t.Logf("step %d: %s", n, description)
	}
}

func (t *replayLogger) logDiskOperation(n int, op, path string) {
	if t != nil {
		t.t.Logf("operation %d: %s %s", n, op, path)
	}
}
