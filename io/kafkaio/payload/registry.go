package payload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/transforms"
)

// Registered returns a copy of f that uses the Confluent Schema Registry wire format, in which each value starts with a
// zero byte and the schema ID.
//
// The subject is usually the topic name followed by "-value" or "-key". Values are encoded with the subject's latest
// schema at the time of the call. Registered fails if the registry does not respond or the subject does not exist.
// It does not register schemas; use [sr.Client.CreateSchema] for that.
//
// Values are decoded with the schema identified by their ID, regardless of subject. Each schema is fetched once. If the
// registry does not respond, the error is marked with [transforms.NoDeadLetter], so the job fails and restarts. The
// lookup of an unknown ID is retried for 5 seconds before decoding fails, because records may arrive before their new
// schema has reached every registry node. In any minute, at most three unknown IDs get such a retry period, and each
// gets only one.
//
// Cost: every schema used is cached in memory.
func (f Format[T]) Registered(ctx context.Context, client *sr.Client, subject string) (Format[T], error) {
	r := &registry[T]{registryClient: &registryClient{client: client, schemaType: f.schemaType}, codecForSchemas: f.codecForSchemas}
	var err error
	r.latestSchemaID, err = r.registryClient.bindLatestSchema(ctx, subject, func(schemas []string) (err error) {
		r.latestCodec, err = r.codecForSchemas(schemas)
		return err
	})
	if err != nil {
		return f, err
	}
	r.codecsBySchemaID.Store(&map[int]schemaCodec[T]{r.latestSchemaID: r.latestCodec})
	f.registry = r
	f.keyCanonicalizer = &keyCanonicalizer{registryClient: &registryClient{client: client}, valueSubject: subject, options: f.keyCanonicalizer.options}
	return f, nil
}

// withRegistryRemedy adds a remedy to a failed registry request.
func withRegistryRemedy(err error) error {
	if errors.As(err, new(schemaMismatchError)) {
		return err
	}
	return fmt.Errorf("schema registry request failed: %w: check the address and credentials, and that the registry is reachable from this machine", err)
}

// registryErrorCode returns the error code of a registry response, or 0.
func registryErrorCode(err error) int {
	if responseErr, ok := errors.AsType[*sr.ResponseError](err); ok {
		return responseErr.ErrorCode
	}
	return 0
}

// A schemaMismatchError reports a schema that is incompatible with the Go type. Retrying does not help.
type schemaMismatchError struct{ error }

func (m schemaMismatchError) Unwrap() error { return m.error }

// A registry caches the codec of each schema seen.
type registry[T any] struct {
	registryClient  *registryClient
	codecForSchemas func(schemas []string) (schemaCodec[T], error)

	latestSchemaID int // schema ID of latestCodec
	latestCodec    schemaCodec[T]

	mu               sync.Mutex                             // held while updating codecsBySchemaID or querying the registry
	codecsBySchemaID atomic.Pointer[map[int]schemaCodec[T]] // by schema ID; copy-on-write
}

// A registryClient fetches schemas from a registry. It is not generic, so it is compiled only once.
type registryClient struct {
	client     *sr.Client
	schemaType sr.SchemaType
	// unknownIDs holds the schema IDs whose lookup was retried without success in the current unknownIDPeriod. The next
	// field is the start of that period.
	unknownIDs           map[int]bool
	unknownIDPeriodStart time.Time
}

// A codecBinder builds the codec for the last schema in a list. The preceding schemas are the ones that it references.
type codecBinder func(schemas []string) error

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

// headerBytes is the size of the zero byte and the schema ID.
const headerBytes = 5

var confluentHeader sr.ConfluentHeader

func (r *registry[T]) encode(v T) ([]byte, error) {
	b, err := confluentHeader.AppendEncode(nil, r.latestSchemaID, nil)
	if err != nil {
		return nil, err
	}
	return r.latestCodec.encode(b, v)
}

func (r *registry[T]) decode(ctx context.Context, b []byte) (v T, err error) {
	id, rest, err := confluentHeader.DecodeID(b)
	if err != nil {
		return v, fmt.Errorf("there is no schema ID: the schema registry wire format starts with a zero byte and a four-byte ID: %w", err)
	}
	l, ok := (*r.codecsBySchemaID.Load())[id]
	if !ok {
		if l, err = r.fetchSchemaCodec(ctx, id); err != nil {
			return v, err
		}
	}
	return l.decode(rest)
}

// fetchSchemaCodec fetches the schema with the given ID, unless another task has just cached it.
func (r *registry[T]) fetchSchemaCodec(ctx context.Context, id int) (schemaCodec[T], error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := *r.codecsBySchemaID.Load()
	if l, ok := known[id]; ok {
		return l, nil
	}
	var l schemaCodec[T]
	incompatible, err := r.registryClient.bindSchemaByID(ctx, id, func(schemas []string) (err error) {
		l, err = r.codecForSchemas(schemas)
		return err
	})
	if err != nil {
		return l, err
	}
	if incompatible != nil {
		l.decode = func([]byte) (v T, _ error) { return v, incompatible }
	}
	known = maps.Clone(known)
	known[id] = l
	r.codecsBySchemaID.Store(&known)
	return l, nil
}

// bindLatestSchema fetches the latest schema of a subject, calls the codecBinder to build its codec, and returns the
// schema's ID.
func (r *registryClient) bindLatestSchema(ctx context.Context, subject string, bind codecBinder) (id int, err error) {
	latest, err := r.client.SchemaByVersion(ctx, subject, -1)
	if code := registryErrorCode(err); code == sr.ErrSubjectNotFound.Code || code == sr.ErrVersionNotFound.Code {
		return 0, fmt.Errorf("payload: subject %q not found in the schema registry: check its name, which is usually the topic name followed by -value or -key, and that the schema was registered: %w", subject, err)
	}
	if err == nil {
		err = r.bindSchema(ctx, latest.Schema, bind)
	}
	if err != nil {
		return 0, fmt.Errorf("payload: subject %q: %w", subject, withRegistryRemedy(err))
	}
	return latest.ID, nil
}

// bindSchemaByID fetches the schema with the given ID and calls the codecBinder to build its codec. The first result is
// a permanent error, returned if the schema is incompatible with the Go type. The second result is any other error.
func (r *registryClient) bindSchemaByID(ctx context.Context, id int, bind codecBinder) (incompatible, err error) {
	schema, err := r.schemaByID(ctx, id)
	if registryErrorCode(err) == sr.ErrSchemaNotFound.Code {
		return nil, fmt.Errorf("the schema registry has no schema with the ID %d", id)
	}
	if err == nil {
		err = r.bindSchema(ctx, schema, bind)
	}
	if err == nil {
		return nil, nil
	}
	if err = fmt.Errorf("schema %d: %w", id, withRegistryRemedy(err)); errors.As(err, new(schemaMismatchError)) {
		return err, nil
	}
	return nil, transforms.NoDeadLetter(err)
}

// schemaByID fetches a schema from the registry. It retries an unknown ID for a while, because a producer may have
// just registered it.
func (r *registryClient) schemaByID(ctx context.Context, id int) (sr.Schema, error) {
	for start := time.Now(); ; {
		schema, err := r.client.SchemaByID(ctx, id)
		if registryErrorCode(err) != sr.ErrSchemaNotFound.Code {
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
func (r *registryClient) bindSchema(ctx context.Context, s sr.Schema, bind codecBinder) error {
	if s.Type != r.schemaType {
		return schemaMismatchError{fmt.Errorf("the schema type is %v, not %v", s.Type, r.schemaType)}
	}
	schemas, err := r.appendWithReferences(ctx, s, nil)
	if err != nil {
		return err
	}
	if err := bind(schemas); err != nil {
		return schemaMismatchError{err}
	}
	return nil
}

// appendWithReferences appends the text of s to schemas, after the schemas that it references. Only Avro needs references.
func (r *registryClient) appendWithReferences(ctx context.Context, s sr.Schema, schemas []string) ([]string, error) {
	if s.Type == sr.TypeAvro {
		for _, to := range s.References {
			referred, err := r.client.SchemaByVersion(ctx, to.Subject, to.Version)
			if err != nil {
				return nil, fmt.Errorf("fetching version %d of referenced subject %s: %w", to.Version, to.Subject, err)
			}
			if schemas, err = r.appendWithReferences(ctx, referred.Schema, schemas); err != nil {
				return nil, err
			}
		}
	}
	return append(schemas, s.Schema), nil
}
