// Package warning lets a source, a sink or a function report that rows are lost, changed or held back.
//
// A report is counted under a stable code, is logged within a limit, appears on the status page, and raises the alert
// MillraceDataWarning. It never fails the job; return an error for that. See docs/operations/data-warnings.md.
package warning

import (
	"context"
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/util/datawarning"
)

// An Effect is the consequence of a warning for the rows. It determines how long the status page shows the warning after
// its last report.
type Effect string

// The effects.
const (
	Lost     Effect = "lost"      // rows are missing for good; shown for a day, and stored with the job's state
	Changed  Effect = "changed"   // values differ from the input; shown for an hour
	AtRisk   Effect = "at-risk"   // rows may be lost, repeated or misread; shown for an hour
	HeldBack Effect = "held-back" // rows wait for a repair; shown for ten minutes
)

// A Code identifies a cause of warnings. Create one with [Define]. It is safe for concurrent use.
type Code struct{ name string }

// Define returns a code for a package-level variable. The name has lowercase letters, digits and hyphens, and should begin
// with the name of the connector. Alerts and checkpoints contain it, so do not change it. The cause and the remedy are
// sentences for the status page.
//
// Define panics if the name or the effect is invalid, or if the name has a different definition.
func Define(name string, effect Effect, cause, remedy string) Code {
	err := datawarning.Define(datawarning.Definition{Code: name, Effect: string(effect), Cause: cause, Remedy: remedy})
	if err != nil {
		panic("warning: " + err.Error())
	}
	return Code{name}
}

// String returns the name of the code.
func (c Code) String() string { return c.name }

// Report counts one occurrence in the job of ctx, and returns a logger for one line of details. The status page shows the
// latest line.
//
// The key names the subject, such as a table and a column. In an hour, a code logs one line for each of at most 100 keys.
// Beyond that, the logger is disabled and Report does not allocate. If every row may cause a report, check
// [slog.Logger.Enabled] before computing the line's arguments.
func (c Code) Report(ctx context.Context, key ...string) *slog.Logger {
	return datawarning.FromContext(ctx).Report(ctx, c.name, key)
}

// Renew keeps a reported warning on the status page, without counting or logging. Call it periodically while rows are
// held back.
func (c Code) Renew(ctx context.Context) {
	datawarning.FromContext(ctx).Record(c.name, 0, time.Now())
}
