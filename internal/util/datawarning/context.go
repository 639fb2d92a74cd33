package datawarning

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"weak"

	"github.com/millrace/millrace/internal/util/ctxlog"
)

type registryContextKey struct{}

// WithRegistry returns ctx with a registry.
func WithRegistry(ctx context.Context, r *Registry) context.Context {
	return context.WithValue(ctx, registryContextKey{}, r)
}

// Mute returns a context that neither counts nor logs, for reading rows that the job also reads elsewhere.
func Mute(ctx context.Context) context.Context {
	return WithRegistry(ctxlog.WithLogger(ctx, slog.New(slog.DiscardHandler)), nil)
}

// FromContext returns the registry of ctx. Outside a job, it returns that of the logger, which still limits the lines.
func FromContext(ctx context.Context) *Registry {
	if r, isSet := ctx.Value(registryContextKey{}).(*Registry); isSet {
		return r
	}
	return Of(ctxlog.FromContext(ctx))
}

// registries maps the weak pointer of each owner to its *Registry.
var registries sync.Map

// Of returns the registry of an owner, which lives as long as the owner. A job's registry belongs to its pipeline, like
// user metrics, so that a function without a context can obtain it while the pipeline is built.
func Of[T any](owner *T) *Registry {
	key := weak.Make(owner)
	r, exists := registries.Load(key)
	if exists {
		return r.(*Registry)
	}
	r, exists = registries.LoadOrStore(key, new(Registry))
	if !exists {
		runtime.AddCleanup(owner, func(key weak.Pointer[T]) { registries.Delete(key) }, key)
	}
	return r.(*Registry)
}
