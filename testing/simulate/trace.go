package simulate

import (
	"log/slog"
	"testing"
)

// A trace logs the events of a replay in the test's output. A nil value logs nothing.
type trace struct{ t testing.TB }

var discardLogger = slog.New(slog.DiscardHandler)

// logger returns the logger for simulated jobs.
func (t *trace) logger() *slog.Logger {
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

func (t *trace) logStart(n int) {
	if t != nil {
		t.t.Logf("process %d starts", n)
	}
}

func (t *trace) logUpgrade() {
	if t != nil {
		t.t.Log("process runs the later version")
	}
}

func (t *trace) logEnd(err error) {
	if t != nil {
		t.t.Logf("process ends: %v", err)
	}
}

func (t *trace) logStep(n int, what string) {
	if t != nil {
		t.t.Logf("step %d: %s", n, what)
	}
}

func (t *trace) logDiskOperation(n int, what, path string) {
	if t != nil {
		t.t.Logf("operation %d: %s %s", n, what, path)
	}
}
