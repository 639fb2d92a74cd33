// Package rowstore is a quarantine in memory, for the tests of sinks whose destinations reject rows.
//
// Invariant: the store keeps every row that it is given, so a test detects a row that is quarantined twice.
package rowstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
)

// A Store implements [rejection.Store]. Its fields may be used between commits.
type Store struct {
	Rows []rejection.Row
	// Adds counts the calls of Add.
	Adds int
	// Failure is returned by Add after it has stored the rows, as if the process had been killed then.
	Failure error

	mu  sync.Mutex
	ids map[string]bool
}

// IsEmpty implements [rejection.Store].
func (s *Store) IsEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.ids) == 0
}

// Holds implements [rejection.Store].
func (s *Store) Holds(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ids[id]
}

// Add implements [rejection.Store].
func (s *Store) Add(rows []rejection.Row) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ids == nil {
		s.ids = map[string]bool{}
	}
	for _, r := range rows {
		s.ids[r.ID] = true
	}
	s.Rows = append(s.Rows, rows...)
	s.Adds++
	return s.Failure
}

// Context returns the context for a commit.
func (s *Store) Context(t *testing.T, scope rejection.Scope) context.Context {
	return rejection.WithQuarantine(t.Context(), rejection.Quarantine{Store: s, Scope: scope})
}

// Want checks the first 500 characters of the rows.
func (s *Store) Want(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, r := range s.Rows {
		got = append(got, fmt.Sprintf("%.500s", string(r.Element)+r.Text))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the quarantine has %q, want %q", got, want)
	}
}
