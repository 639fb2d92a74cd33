package transforms

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/millrace/millrace/internal/util/oneline"
	"github.com/millrace/millrace/model"
)

// Print prints each element on its own line, for debugging: PCollection[T] -> nothing. Outside the global window,
// the line begins with the window and, for an early or late pane, its timing. Retractions are marked too:
//
//	[2024-02-29T12:00:00Z, 2024-02-29T12:01:00Z) late {404 2}
//
// Line breaks and other control characters are escaped, as in \n.
//
// The order of the lines is unspecified. As with [ForEach], some may be repeated after a failure.
//
// State: none.
func Print[T any](c model.PCollection[T], opts ...model.Option) {
	forEach(c, "Print", func(_ context.Context, e model.Element[T]) error {
		_, err := os.Stdout.WriteString(formatLine(e.Meta, e.Value) + "\n")
		return err
	}, append([]model.Option{model.WithRetractions()}, opts...))
}

// formatLine formats an element for Print.
func formatLine(m model.Meta, v any) string {
	var b strings.Builder
	if m.Window != model.GlobalWindow {
		fmt.Fprintf(&b, "%v ", m.Window)
		if m.Pane.Timing == model.Early || m.Pane.Timing == model.Late {
			fmt.Fprintf(&b, "%v ", m.Pane.Timing)
		}
	}
	if m.Pane.Retraction {
		b.WriteString("retraction ")
	}
	b.WriteString(oneline.Escape(fmt.Sprint(v)))
	return b.String()
}
