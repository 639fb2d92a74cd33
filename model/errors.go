package model

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/util/oneline"
)

// A UserError is the error of a job whose user code returned an error or panicked. It identifies the element being
// processed. Extract it with [errors.As].
type UserError struct {
	Transform string
	Site      Site
	// Key and Element are formatted and truncated. Key is "" for an unkeyed element. Element is "" if the code was
	// processing a whole pane.
	Key, Element string
	Timestamp    Timestamp
	// Window is zero if the element has no window yet, or belongs to several windows.
	Window Window
	Panic  bool
	Stack  string // stack trace of a panic
	Err    error
	// Label, if set, replaces Transform in the message. Transform is the name used in reports and checkpoints, which
	// may be that of a step that the library added; Label is then the transform that the program called.
	Label string
}

func (e *UserError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s: ", e.Site, cmp.Or(e.Label, e.Transform))
	if e.Panic {
		b.WriteString("panic: ")
	}
	fmt.Fprintf(&b, "%v", e.Err)
	if e.Element != "" {
		fmt.Fprintf(&b, "\n  element: %s", oneline.Escape(e.Element))
	}
	if e.Key != "" {
		fmt.Fprintf(&b, "\n  key: %s", oneline.Escape(e.Key))
	}
	if e.Element != "" || e.Key != "" {
		fmt.Fprintf(&b, "\n  timestamp: %v", e.Timestamp)
	}
	if !e.Window.IsZero() {
		fmt.Fprintf(&b, "\n  window: %v", e.Window)
	}
	if e.Panic {
		fmt.Fprintf(&b, "\n%s", e.Stack)
	}
	return b.String()
}

func (e *UserError) Unwrap() error { return e.Err }

// A PermanentError is an error that retrying cannot fix. If Permanent returns true, a job that fails with it is not
// restarted.
type PermanentError interface {
	error
	Permanent() bool
}

// A SourceError is the error of a job whose source returned an error. It identifies the split being read. Extract it
// with [errors.As].
type SourceError struct {
	Transform string
	Site      Site
	Split     string
	Err       error
}

func (e *SourceError) Error() string {
	s := e.Site.String() + ": " + e.Transform + ": "
	if e.Split != "" {
		s += "reading " + e.Split + ": "
	}
	return s + e.Err.Error()
}

func (e *SourceError) Unwrap() error { return e.Err }
