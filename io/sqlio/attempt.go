package sqlio

import (
	"context"
	"slices"
)

// An applyAttempt is the state that the [Apply] calls of one transaction share with the sink.
type applyAttempt struct {
	isIsolating bool
	// replacedOwners is the undo log of [keyOwners]. An owner whose row was rolled back would prevent a deletion.
	replacedOwners []replacedOwner
}

type replacedOwner struct {
	owners     *keyOwners
	byKey      map[string]keyOwner
	generation int
	key        string
	previous   keyOwner
}

type attemptKey struct{}

func withAttempt(ctx context.Context, a *applyAttempt) context.Context {
	return context.WithValue(ctx, attemptKey{}, a)
}

// attemptOf returns nil unless a sink has called the Apply.
func attemptOf(ctx context.Context) *applyAttempt {
	a, _ := ctx.Value(attemptKey{}).(*applyAttempt)
	return a
}

// logOwner appends to the undo log. At the start of a generation, a transaction without savepoints discards the entries of
// the maps that [keyOwners] has dropped, which would otherwise stay in memory.
func (a *applyAttempt) logOwner(r replacedOwner) {
	if !a.isIsolating && len(a.replacedOwners) > 0 && len(r.byKey) == 0 {
		a.replacedOwners = slices.DeleteFunc(a.replacedOwners, func(old replacedOwner) bool {
			return old.owners == r.owners && old.generation < r.generation-1
		})
	}
	a.replacedOwners = append(a.replacedOwners, r)
}

// restoreOwners undoes the entries of the log from the given index on.
func (a *applyAttempt) restoreOwners(from int) {
	for _, r := range slices.Backward(a.replacedOwners[from:]) {
		r.owners.mu.Lock()
		r.byKey[r.key] = r.previous
		r.owners.mu.Unlock()
	}
	a.replacedOwners = a.replacedOwners[:from]
}
