package quarantine

import (
	"errors"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
)

// This file commits sinks whose rows may depend on each other.

// CommitAll calls commit with the index of each sink, and joins the errors. It continues after a failure,
// because the open transactions of other sinks could expire.
//
// A row that violates a foreign key may only lack a row of another sink. It is therefore quarantined only if each of
// the remaining sinks fails because of such a row.
func (r *RejectedRows) CommitAll(sinks int, commit func(i int, scope rejection.Scope) error) error {
	if err := r.Sync(); err != nil {
		return err
	}
	scope := rejection.NoRows
	if r.Rules != nil {
		scope = rejection.InvalidRows
	}
	errs := make([]error, sinks)
	for i := range errs {
		errs[i] = commit(i, scope)
	}

	for areAllConflicts(errs) {
		failed := failedIndexes(errs)
		if len(errs) > 1 { // another sink may have committed the missing rows since
			for _, i := range failed {
				errs[i] = commit(i, scope)
			}
		}
		if !areAllConflicts(errs) || len(failedIndexes(errs)) < len(failed) {
			continue
		}
		if err := rejection.CheckMutualConflict(errs); err != nil {
			return err
		}
		if scope == rejection.NoRows {
			break
		}
		first := failed[0]
		errs[first] = commit(first, rejection.AllRows)
		if errs[first] != nil {
			break
		}
	}
	return errors.Join(errs...)
}

func failedIndexes(errs []error) (indexes []int) {
	for i, err := range errs {
		if err != nil {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// areAllConflicts reports whether there are errors, and each is that of a row that conflicts with other rows.
func areAllConflicts(errs []error) bool {
	failed := failedIndexes(errs)
	for _, i := range failed {
		if e, ok := errors.AsType[*rejection.Error](errs[i]); !ok || !e.Row.Conflicts {
			return false
		}
	}
	return len(failed) > 0
}
