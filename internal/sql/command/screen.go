package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/term"

	"github.com/millrace/millrace/internal/sql/console"
	"github.com/millrace/millrace/runners"
)

const (
	barDelay    = time.Second
	barInterval = 200 * time.Millisecond
	barCells    = 20
	eraseLine   = "\r\x1b[K"
)

// A screen is the output of one execution. It keeps the progress bar below all other text.
type screen struct {
	stdout, stderr *stream
	report         atomic.Pointer[runners.Report]
	// closed discards further output, which may come from a job that was aborted.
	closed atomic.Bool

	// mu guards the terminal, and the following fields. Writes to a pipe do not hold it, because they may block.
	mu sync.Mutex
	// hasBar is set while the bar is visible, and inLine while the last line of other text is incomplete.
	hasBar, inLine, barDisabled bool
}

// A stream is standard output or standard error.
type stream struct {
	screen *screen
	w      io.Writer
	// size is nil unless w is a terminal.
	size func() (columns, lines int)
	// escapes is set if the text has not been escaped for a terminal yet.
	escapes bool
}

func newScreen(stdout, stderr io.Writer) *screen {
	s := new(screen)
	s.stdout = &stream{screen: s, w: stdout, size: terminalSize(stdout)}
	s.stderr = &stream{screen: s, w: stderr, size: terminalSize(stderr), escapes: true} // errors quote data
	return s
}

// terminalSize returns the function that measures w, or nil if w is not a terminal.
func terminalSize(w io.Writer) func() (columns, lines int) {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return nil
	}
	return func() (int, int) {
		columns, lines, err := term.GetSize(int(f.Fd()))
		if err != nil || columns == 0 { // as on a serial line
			return 80, 24
		}
		return max(columns, 20), lines
	}
}

func (w *stream) Write(p []byte) (int, error) {
	s := w.screen
	if s.closed.Load() {
		return 0, os.ErrClosed
	}
	if w.size == nil || len(p) == 0 {
		return w.w.Write(p)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.eraseBar()
	s.inLine = p[len(p)-1] != '\n'
	if !w.escapes {
		return w.w.Write(p)
	}
	_, err := io.WriteString(w.w, console.Escape(string(p)))
	return len(p), err
}

func (s *screen) eraseBar() {
	if s.hasBar {
		io.WriteString(s.stderr.w, eraseLine)
		s.hasBar = false
	}
}

// hideProgress removes the bar permanently.
func (s *screen) hideProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eraseBar()
	s.barDisabled = true
}

// close removes the bar, and discards further output.
func (s *screen) close() {
	s.closed.Store(true)
	s.hideProgress()
}

// printLast prints a message on a line of its own, after close.
func (s *screen) printLast(message string) {
	if s.stderr.size != nil {
		message = eraseLine + message // the terminal has echoed ^C
	}
	fmt.Fprintln(s.stderr.w, message)
}

func (s *screen) setReport(r runners.Report) { s.report.Store(&r) }

// showProgress draws the bar from barDelay after the start, until ctx ends. It has its own clock, because the runner
// does not report while files are sampled or the result is sorted.
func (s *screen) showProgress(ctx context.Context, start time.Time) {
	for wait := barDelay; ; wait = barInterval {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		columns, _ := s.stderr.size()
		text := progressText(s.report.Load(), time.Since(start))

		s.mu.Lock()
		if !s.barDisabled && !s.inLine {
			// A line that wraps could not be erased.
			io.WriteString(s.stderr.w, eraseLine+text[:min(len(text), columns-1)])
			s.hasBar = true
		}
		s.mu.Unlock()
	}
}

// progressText returns the bar, in ASCII. It shows the share of the input that has been read. If that share is unknown or
// complete, a marker moves instead. The report may be nil.
func progressText(r *runners.Report, elapsed time.Duration) string {
	var done, total, rows int64
	isKnown := r != nil
	if r != nil {
		for _, source := range r.Sources {
			done += source.Done
			total += source.Total
			rows += source.Elements
			isKnown = isKnown && source.Total > 0
		}
	}

	status := fmt.Sprintf("%.1fs", elapsed.Seconds())
	if rows > 1 { // generate_series reads one row
		status += fmt.Sprintf(", %d rows read", rows)
	}
	if isKnown && done < total {
		filled := strings.Repeat("#", int(barCells*done/total))
		return fmt.Sprintf("[%-*s] %d%%, %s", barCells, filled, 100*done/total, status)
	}
	const marker = "<=>"
	indent := strings.Repeat(" ", int(elapsed/barInterval)%(barCells-len(marker)+1))
	return fmt.Sprintf("[%-*s] %s", barCells, indent+marker, status)
}
