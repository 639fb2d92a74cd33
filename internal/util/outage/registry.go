package outage

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// An Outage is a series of failed requests.
type Outage struct {
	// Subject is the name of a transform, or a phrase such as "the Kafka topic orders". It contains no secrets.
	Subject string
	Since   time.Time
	Err     error // the latest failure
}

const (
	// minRetryDuration is how long a connector's own retries must fail to be listed. It hides a change of leader.
	minRetryDuration = 5 * time.Second
	// retention is how long an outage stays listed after its retry was due. It exceeds the timeouts of connectors, and
	// removes an outage whose reader or writer has closed.
	retention = 3 * time.Minute
)

type entry struct {
	Outage
	isListed  bool
	expiresAt time.Time
}

// A Registry holds the current outages of a job, across its restarts. The zero value is empty, and is safe for concurrent
// use. A nil Registry records nothing.
type Registry struct {
	mu        sync.Mutex
	bySubject map[string]entry
}

// Observe records the result of a request that its caller retries. Any result other than an outage ends the outage.
func (r *Registry) Observe(subject string, err error) {
	if Is(err) {
		r.record(subject, err, minRetryDuration, 0)
	} else if !errors.Is(err, context.Canceled) {
		r.End(subject)
	}
}

// Record lists an outage at once. The caller retries after the given delay.
func (r *Registry) Record(subject string, err error, delay time.Duration) {
	r.record(subject, err, 0, delay)
}

func (r *Registry) record(subject string, err error, listAfter, delay time.Duration) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	e := r.bySubject[subject]
	if now.After(e.expiresAt) {
		e = entry{Outage: Outage{Subject: subject, Since: now}}
	}
	e.Err = err
	e.isListed = e.isListed || now.Sub(e.Since) >= listAfter
	e.expiresAt = now.Add(delay + retention)
	if r.bySubject == nil {
		r.bySubject = map[string]entry{}
	}
	r.bySubject[subject] = e
}

// End removes the outage of a subject, if it has one.
func (r *Registry) End(subject string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.bySubject, subject)
}

// List returns the current outages, sorted by subject.
func (r *Registry) List() (list []Outage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, subject := range slices.Sorted(maps.Keys(r.bySubject)) {
		if e := r.bySubject[subject]; e.isListed && !time.Now().After(e.expiresAt) {
			list = append(list, e.Outage)
		}
	}
	return list
}

type registryContextKey struct{}

// WithRegistry returns ctx with a registry.
func WithRegistry(ctx context.Context, r *Registry) context.Context {
	return context.WithValue(ctx, registryContextKey{}, r)
}

// FromContext returns the registry of ctx, or nil if the runner has none.
func FromContext(ctx context.Context) *Registry {
	r, _ := ctx.Value(registryContextKey{}).(*Registry)
	return r
}
