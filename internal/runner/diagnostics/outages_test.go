package diagnostics

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/runners"
)

func TestEachOutageIsLoggedWithItsCause(t *testing.T) {
	// Other diagnostics may come and go every minute in a healthy job.
	for kind, want := range map[runners.DiagnosticKind]int{runners.ServerUnavailable: 2, runners.FallsBehind: 1} {
		var log strings.Builder
		analyzer := NewAnalyzer(nil, slog.New(slog.NewTextHandler(&log, nil)))
		now := time.Date(2026, 3, 14, 0, 0, 0, 0, time.UTC)
		for range 2 {
			for range 60 {
				now = now.Add(time.Second)
				analyzer.logDiagnostics([]runners.Diagnostic{{Kind: kind, Subject: "Write", Why: "connection refused"}}, now)
			}
			analyzer.logDiagnostics(nil, now)
		}

		text := log.String()
		if strings.Count(text, "connection refused") != want || strings.Count(text, "problem resolved") != want {
			t.Errorf("%s: want %d causes and resolutions, got:\n%s", kind, want, text)
		}
	}
}
