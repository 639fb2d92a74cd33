package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
)

// This file has the rule for a new mirror that the job cannot compare with its destination: the destination must be
// empty, or be declared Shared. Otherwise a row that the source has deleted would stay there unnoticed.

// probeTimeout limits the delay that an unreachable destination adds to a start.
const probeTimeout = 30 * time.Second

// HasRows reports whether the destination is not known to be empty.
func (d *Destination) HasRows(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	empty, err := d.IsEmpty(ctx)
	return !empty, err
}

// SharedAdvice returns the instruction that declares the destination Shared.
func (d *Destination) SharedAdvice() string {
	if d.DeclareShared != "" {
		return "set " + d.DeclareShared
	}
	return "pass transforms.SharedDestination() to the write, or in SQL set the table option ownership = 'shared'"
}

// An Error is a problem with a destination that another attempt cannot resolve.
type Error struct{ error }

func (e Error) Unwrap() error { return e.error }

// Permanent implements [model.PermanentError].
func (Error) Permanent() bool { return true }

// Errorf returns an [Error] about sink n.
func Errorf(n *model.Node, format string, args ...any) error {
	return Error{fmt.Errorf("%v: %s: %w", n.Site, n.Name, fmt.Errorf(format, args...))}
}

// CheckEmpty returns an error unless the destination of sink n is empty. The reason explains why the job cannot compare it.
//
// It skips a Shared destination. It also skips an Undeclared one whose input is not a table, because a stream of upserts or
// changes does not determine the other rows.
func CheckEmpty(ctx context.Context, n *model.Node, reason string) error {
	d := Of(n)
	if d == nil || d.Ownership == Shared || d.Ownership == Undeclared && !receivesDeletions(n) {
		return nil
	}

	hasRows, err := d.HasRows(ctx)
	if err != nil {
		return fmt.Errorf("%v: %s: checking that %s is empty: %w; correct the cause or, to skip the check, %s", n.Site, n.Name, d.Location, err, d.SharedAdvice())
	}
	if !hasRows {
		return nil
	}
	return Errorf(n, "%s may have rows that the result lacks, and the job cannot look for them: %s; "+
		"if only this job writes there, empty it and start again; to keep its rows, %s", d.Location, reason, d.SharedAdvice())
}

// CheckAllEmpty applies [CheckEmpty] to nodes. A runner that compares no destinations calls it with its new transforms,
// before any sink writes.
func CheckAllEmpty(ctx context.Context, nodes []*model.Node, reason string) error {
	var errs []error
	for _, n := range nodes {
		errs = append(errs, CheckEmpty(ctx, n, reason))
	}
	return errors.Join(errs...)
}

// receivesDeletions reports whether retractions reach n, directly or as a changelog.
func receivesDeletions(n *model.Node) bool {
	for _, in := range n.Inputs {
		from := in.Producer
		forwards := from.Class != model.Exchange || from.Traits.ForwardsChanges || from.Traits.Reorders
		if in.Windowing.TakenBack != nil || forwards && receivesDeletions(from) {
			return true
		}
	}
	return false
}
