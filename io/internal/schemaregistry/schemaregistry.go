// Package schemaregistry fetches schemas from a Confluent schema registry, for Go formats and SQL tables.
//
// Invariant: a failed request for the schema of a record is marked with [transforms.NoDeadLetter].
package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/transforms"
)

// A Client fetches schemas from a registry. It is not safe for concurrent use.
type Client struct {
	API  *sr.Client
	Type sr.SchemaType
	// Imports makes the client fetch the references of every type of schema, and not only those of Avro.
	Imports bool
	// unknownIDs holds the schema IDs whose lookup was retried without success in the current unknownIDPeriod. The next
	// field is the start of that period.
	unknownIDs           map[int]bool
	unknownIDPeriodStart time.Time
	// versions has the versions that OtherVersions has fetched.
	versions map[sr.SubjectVersion]Version
}

// A Schema is the text of a schema, with the name by which another schema refers to it.
type Schema struct{ Name, Text string }

// Texts returns the text of each schema.
func Texts(schemas []Schema) []string {
	return lists.Map(schemas, func(s Schema) string { return s.Text })
}

// A Binder builds the codec for the last schema in a list. The preceding schemas are the ones that it references.
type Binder func(schemas []Schema) error

const (
	// maxRegistryLag is how long a new schema may take to replicate between registry nodes.
	maxRegistryLag = 5 * time.Second
	// retryInterval is the delay between requests for an unknown ID.
	retryInterval = 100 * time.Millisecond
	// In each unknownIDPeriod, lookups are retried for at most maxUnknownIDs schema IDs, and only for the first record
	// with each ID. This limits the delay that records with invalid IDs can cause.
	unknownIDPeriod = time.Minute
	maxUnknownIDs   = 3
)

// WithRemedy adds a remedy to a failed registry request.
func WithRemedy(err error) error {
	if errors.As(err, new(schemaMismatchError)) {
		return err
	}
	return fmt.Errorf("schema registry request failed: %w: check the address and credentials, and that the registry is reachable from this machine", err)
}

// ErrorCode returns the error code of a registry response, or 0.
func ErrorCode(err error) int {
	if responseErr, ok := errors.AsType[*sr.ResponseError](err); ok {
		return responseErr.ErrorCode
	}
	return 0
}

// A schemaMismatchError reports a schema that is incompatible with its reader. Retrying does not help.
type schemaMismatchError struct{ error }

func (m schemaMismatchError) Unwrap() error { return m.error }

// BindLatest fetches the latest schema of a subject, calls the Binder to build its codec, and returns the
// schema's ID.
func (r *Client) BindLatest(ctx context.Context, subject string, bind Binder) (id int, err error) {
	return r.bindVersion(ctx, subject, -1, bind)
}

// BindOldest is like [Client.BindLatest] for the oldest version of a subject.
func (r *Client) BindOldest(ctx context.Context, subject string, bind Binder) (id int, err error) {
	versions, err := r.API.SubjectVersions(ctx, subject)
	if err != nil && ErrorCode(err) != sr.ErrSubjectNotFound.Code {
		return 0, fmt.Errorf("subject %q: %w", subject, WithRemedy(err))
	}
	if len(versions) == 0 {
		return r.BindLatest(ctx, subject, bind) // reports the missing subject
	}
	return r.bindVersion(ctx, subject, slices.Min(versions), bind)
}

func (r *Client) bindVersion(ctx context.Context, subject string, version int, bind Binder) (id int, err error) {
	found, err := r.API.SchemaByVersion(ctx, subject, version)
	if code := ErrorCode(err); code == sr.ErrSubjectNotFound.Code || code == sr.ErrVersionNotFound.Code {
		return 0, fmt.Errorf("subject %q not found in the schema registry: check its name, which is usually the topic name followed by -value or -key, and that the schema was registered: %w", subject, err)
	}
	if err == nil {
		err = r.bindSchema(ctx, found.Schema, bind)
	}
	if err != nil {
		return 0, fmt.Errorf("subject %q: %w", subject, WithRemedy(err))
	}
	return found.ID, nil
}

// BindByID fetches the schema with the given ID and calls the Binder to build its codec. The first result is
// a permanent error, returned if the schema is incompatible with its reader. The second result is any other error.
func (r *Client) BindByID(ctx context.Context, id int, bind Binder) (incompatible, err error) {
	schema, err := r.SchemaByID(ctx, id)
	if ErrorCode(err) == sr.ErrSchemaNotFound.Code {
		return nil, fmt.Errorf("the schema registry has no schema with the ID %d", id)
	}
	if err == nil {
		err = r.bindSchema(ctx, schema, bind)
	}
	if err == nil {
		return nil, nil
	}
	if err = fmt.Errorf("schema %d: %w", id, WithRemedy(err)); errors.As(err, new(schemaMismatchError)) {
		return err, nil
	}
	return nil, transforms.NoDeadLetter(err)
}

// SchemaByID fetches a schema from the registry. It retries an unknown ID for a while, because a producer may have
// just registered it.
func (r *Client) SchemaByID(ctx context.Context, id int) (sr.Schema, error) {
	for start := time.Now(); ; {
		schema, err := r.API.SchemaByID(ctx, id)
		if ErrorCode(err) != sr.ErrSchemaNotFound.Code {
			return schema, err
		}
		if start.Sub(r.unknownIDPeriodStart) >= unknownIDPeriod {
			r.unknownIDPeriodStart, r.unknownIDs = start, map[int]bool{}
		}
		if r.unknownIDs[id] || len(r.unknownIDs) >= maxUnknownIDs {
			return schema, err
		}
		if time.Since(start) >= maxRegistryLag {
			r.unknownIDs[id] = true
			return schema, err
		}
		if !ctxtime.Sleep(ctx, retryInterval) {
			return schema, ctx.Err()
		}
	}
}

// bindSchema passes a writer schema and its references to bind.
func (r *Client) bindSchema(ctx context.Context, s sr.Schema, bind Binder) error {
	if s.Type != r.Type {
		return schemaMismatchError{fmt.Errorf("the schema type is %v, not %v", s.Type, r.Type)}
	}
	schemas, err := r.WithReferences(ctx, s)
	if err != nil {
		return err
	}
	if err := bind(schemas); err != nil {
		return schemaMismatchError{err}
	}
	return nil
}

// WithReferences returns the schemas that s references, followed by s.
func (r *Client) WithReferences(ctx context.Context, s sr.Schema) ([]Schema, error) {
	return r.appendWithReferences(ctx, "", s, nil)
}

func (r *Client) appendWithReferences(ctx context.Context, name string, s sr.Schema, schemas []Schema) ([]Schema, error) {
	if s.Type == sr.TypeAvro || r.Imports {
		for _, to := range s.References {
			referred, err := r.API.SchemaByVersion(ctx, to.Subject, to.Version)
			if err != nil {
				return nil, fmt.Errorf("fetching version %d of referenced subject %s: %w", to.Version, to.Subject, err)
			}
			if schemas, err = r.appendWithReferences(ctx, to.Name, referred.Schema, schemas); err != nil {
				return nil, err
			}
		}
	}
	return append(schemas, Schema{name, s.Schema}), nil
}
