// Package locate reads the schemas in the checkpoint from which a job will start, before that job has a pipeline.
//
// Invariant: it takes no lock, and writes nothing.
package locate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/objectstore"
)

// Schemas returns the schemas for the values of -restore and -state-dir, either of which may be "".
func Schemas(ctx context.Context, restore, stateDir string) (resolved.Record, error) {
	switch {
	case restore != "":
		m, err := manifestToRestore(ctx, restore)
		if err != nil {
			return resolved.Record{}, fmt.Errorf("restoring %s: %w", restore, err)
		}
		return recordOf(m), nil
	case stateDir != "":
		in, err := checkpoint.Inspect(vfs.Default, stateDir, backend.DefaultKeyGroups)
		return recordOf(in.Manifest), err
	}
	return recordOf(nil), nil
}

func manifestToRestore(ctx context.Context, location string) (_ *checkpoint.Manifest, err error) {
	if !objectstore.IsURL(location) {
		found, err := checkpoint.Find(vfs.Default, location, backend.DefaultKeyGroups)
		if err != nil {
			return nil, err
		}
		return found.Manifest, nil
	}

	url, selector := remote.ParseURL(location)
	bucket, err := objectstore.Open(ctx, url)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()

	// The runner logs the corrupt checkpoints when it repeats the search.
	found, err := remote.FindCheckpoint(ctx, bucket, url, selector, backend.DefaultKeyGroups, map[string]error{}, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	return found.Manifest, nil
}

func recordOf(m *checkpoint.Manifest) (r resolved.Record) {
	if m == nil {
		return resolved.Record{IsNew: true}
	}
	for _, t := range m.Transforms {
		r.Add(t.Inferred, t.PlanVersion)
		r.Names = append(r.Names, t.Name)
	}
	return r
}
