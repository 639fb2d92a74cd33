package engine

import (
	"fmt"

	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model/coder"
)

// This file counts the retractions that equal no stored element. A retraction passes through the same functions as its
// element, so the two differ if one of these functions is not deterministic or has changed.

// CountUnmatchedRetraction records that the operator's state has no element that equals a retraction.
func (o *Op) CountUnmatchedRetraction() { o.Counts.UnmatchedRetractions++ }

// RecordStaleKey records that an unmatched retraction has made the result of a key wrong. The task may then fail at its
// next snapshot.
func (o *Op) RecordStaleKey() { o.hasStaleKey = true }

// ListType describes lists whose values o compares to match retractions.
//
//go:noinline
func (o *Op) ListType(values *coder.Untyped, at func(list any, i int) any) tables.ListType {
	return tables.ListType{Coder: values, At: at, Fail: func(v any, err error) {
		o.Fail(&o.task.rowMeta, Dereference(v), fmt.Errorf("encoding the value to match a retraction: %w", err))
	}}
}
