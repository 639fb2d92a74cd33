// Package newerfiles finds the files that have appeared or changed since a bounded source listed them, for all runners.
//
// Invariant: a file is reported only if its times are later than the listing, so an unchanged input never is.
package newerfiles

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

type lister interface {
	Newer(ctx context.Context, listed, checkpointed time.Time) []string
}

// Files are the paths that a source does not read.
type Files []string

// Of returns the newer files of n, given the times at which the job listed them and last stored its state. It returns nil
// unless n is a bounded source of files.
func Of(ctx context.Context, n *model.Node, listed, stored time.Time) Files {
	spec, isSource := n.Spec.(engine.SourceSpec)
	if !isSource {
		return nil
	}
	if l, ok := source.As[lister](spec.Reads()); ok {
		return l.Newer(ctx, listed, stored)
	}
	return nil
}

// Examples returns as many of the paths as a message can name.
func (f Files) Examples() []string { return f[:min(len(f), 10)] }

// Err returns the error of a finished job whose source n has these files, or nil if there are none. A success would imply
// that the output includes them. The argument newState names what a job needs to start from scratch.
func (f Files) Err(n *model.Node, newState string) error {
	if len(f) == 0 {
		return nil
	}
	return fmt.Errorf("%v: %s: the job has already finished, so it does not read %s added or changed since its first start: %s; "+
		"to process all files again, use %s; to read files as they arrive, follow the pattern (Follow, or follow = true in SQL)",
		n.Site, n.Name, plural.Format(len(f), "file"), strings.Join(f.Examples(), ", "), newState)
}
