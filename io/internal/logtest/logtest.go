// Package logtest checks the warnings of connectors in their tests.
package logtest

import (
	"bytes"
	"log"
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// A Log holds the lines of the default logger, which connectors use outside a job.
type Log struct {
	t    testing.TB
	mu   sync.Mutex
	text bytes.Buffer
}

// Capture replaces the default logger until the test ends. The test must not be parallel.
func Capture(t testing.TB) *Log {
	l := &Log{t: t}
	previous, output, flags := slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(slog.NewTextHandler(l, nil)))
	t.Cleanup(func() {
		slog.SetDefault(previous)
		log.SetOutput(output)
		log.SetFlags(flags)
	})
	return l
}

// Write implements [io.Writer].
func (l *Log) Write(line []byte) (int, error) {
	// Wine lacks Unix sockets, so every job with a state directory warns about its control socket there.
	if bytes.Contains(line, []byte("control: socket: winapi error #10047")) {
		return len(line), nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

// Want checks that one line with the given text was logged since the last call, or none if the text is empty.
func (l *Log) Want(text string) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	got := l.text.String()
	if strings.Count(got, "\n") != min(len(text), 1) || !strings.Contains(got, text) {
		l.t.Errorf("want only a line with %q; the log has:\n%s", text, got)
	}
	l.text.Reset()
}
