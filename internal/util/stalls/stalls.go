// Package stalls lets connectors and runners tell a job's diagnostics about open transactions that block reading.
// Reports cannot reveal that cause, because a blocked reader looks like one without input. The package depends on
// neither runners nor connectors.
package stalls

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

// A Stall describes an open transaction that blocks reading. Its texts become those of a diagnostic.
type Stall struct {
	What, Why, ToDo string
	// Hangs reports that the transaction should have ended. Otherwise it may only be a long one.
	Hangs bool
}

// A Registry holds the current stalls of a job. The zero value is empty, and is safe for concurrent use.
type Registry struct {
	mu         sync.Mutex
	byReporter map[any][]Stall
}

// Set replaces the stalls of a reporter, which is any comparable value.
func (r *Registry) Set(reporter any, list []Stall) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if delete(r.byReporter, reporter); len(list) == 0 {
		return
	}
	if r.byReporter == nil {
		r.byReporter = map[any][]Stall{}
	}
	r.byReporter[reporter] = list
}

// List returns all stalls in a stable order.
func (r *Registry) List() (all []Stall) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, list := range r.byReporter {
		all = append(all, list...)
	}
	slices.SortFunc(all, func(a, b Stall) int { return cmp.Compare(a.What, b.What) })
	return all
}

type registryContextKey struct{}

// WithRegistry returns ctx with a registry.
func WithRegistry(ctx context.Context, r *Registry) context.Context {
	return context.WithValue(ctx, registryContextKey{}, r)
}

// FromContext returns the registry of ctx, or nil if the runner has no diagnostics.
func FromContext(ctx context.Context) *Registry {
	r, _ := ctx.Value(registryContextKey{}).(*Registry)
	return r
}
