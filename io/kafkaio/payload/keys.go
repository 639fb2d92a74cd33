package payload

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/internal/schemaregistry"
	"github.com/millrace/millrace/transforms"
)

// KeyOptions configure how [Format.Row] normalizes keys that have a schema ID.
type KeyOptions struct {
	// Subject is the schema registry subject of the keys. The default is the topic name followed by "-key". If no such
	// subject exists, the default is the subject of the values, with "-value" replaced by "-key".
	Subject string
	// SchemaID is the schema that keys are converted to. The default is the oldest version of the subject. Set it if
	// the table's checkpoint holds keys of another version, or if the oldest version may be deleted permanently.
	SchemaID int
	// Verbatim compares keys as bytes, and needs no access to their subject. A new key schema then duplicates rows.
	Verbatim bool
	// AllowMixedSchemas lets [DebeziumRow] and [DebeziumPartialRow] continue if the keys of a topic have schemas that
	// cannot be converted to one. A row may then be in the table under two keys. Verbatim implies this option.
	//
	// The check compares only the keys that one process has read since its start.
	AllowMixedSchemas bool
}

// WithKeys returns f with options for the keys of [Format.Row]. Subject and SchemaID apply only if f is [Format.Registered].
func (f Format[T]) WithKeys(opts KeyOptions) Format[T] {
	keys := &keyCanonicalizer{valueSubject: f.keyCanonicalizer.valueSubject, options: opts}
	if f.registry != nil {
		keys.registryClient = &schemaregistry.Client{API: f.registry.registryClient.API}
	}
	f.keyCanonicalizer = keys
	return f
}

// keyCanonicalizer maps all encodings of a primary key to one table key.
//
// A key keeps its schema registry header and is converted to the oldest schema that can represent it. Stripping the
// schema ID would be simpler, but new keys would then not match the rows in existing checkpoints, and programs could no
// longer decode the keys.
type keyCanonicalizer struct {
	registryClient *schemaregistry.Client // nil without a registry
	valueSubject   string
	options        KeyOptions

	mu     sync.Mutex // serializes requests
	topics sync.Map   // topic name -> *topicKeys
}

type topicKeys struct {
	// subject is the registry subject of the topic's keys, or "" if there is none. Without a subject, a leading zero byte
	// is treated as key data, as in a big-endian integer, and not as the start of a registry header.
	subject    string
	converters sync.Map // schema ID -> []keyConverter
}

// A keyConverter re-encodes a key, given without its header, in another schema. It fails if that would lose information.
type keyConverter struct {
	id      int
	convert func(body []byte) (converted []byte, ok bool)
}

// canonicalKey returns the table key for the key of a record.
func (k *keyCanonicalizer) canonicalKey(ctx context.Context, topic string, key []byte) (string, error) {
	if k == nil || k.registryClient == nil || k.options.Verbatim || len(key) < headerBytes || key[0] != 0 {
		return string(key), nil
	}
	converters, err := k.convertersFor(ctx, topic, int(binary.BigEndian.Uint32(key[1:])))
	for _, c := range converters {
		if body, ok := c.convert(key[headerBytes:]); ok {
			var head [headerBytes]byte
			binary.BigEndian.PutUint32(head[1:], uint32(c.id))
			return string(head[:]) + string(body), nil
		}
	}
	return string(key), err
}

func (k *keyCanonicalizer) convertersFor(ctx context.Context, topic string, id int) ([]keyConverter, error) {
	cached := func() (*topicKeys, []keyConverter, bool) {
		entry, ok := k.topics.Load(topic)
		if !ok {
			return nil, nil, false
		}
		t := entry.(*topicKeys)
		if c, ok := t.converters.Load(id); ok {
			return t, c.([]keyConverter), true
		}
		return t, nil, t.subject == ""
	}
	if _, converters, ok := cached(); ok {
		return converters, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	t, converters, ok := cached()
	if ok {
		return converters, nil
	}
	subject, versions, err := k.keySubjectVersions(ctx, topic, id)
	if err != nil {
		return nil, transforms.NoDeadLetter(err)
	}
	if t == nil {
		t = &topicKeys{subject: subject}
		k.topics.Store(topic, t)
	}
	if subject == "" {
		return nil, nil
	}
	if converters, err = k.buildConverters(ctx, versions, id); err != nil {
		return nil, err
	}
	if len(converters) > 0 && k.options.SchemaID == 0 {
		ctxlog.FromContext(ctx).Info("record keys have a newer schema; converting them to an older schema where possible, to avoid duplicate rows; if the table's checkpoint already holds keys with the newer schema ID, set payload.KeyOptions.SchemaID to that ID",
			"topic", topic, "subject", subject, "schema_id", id, "converted_to", converters[0].id)
	}
	t.converters.Store(id, converters)
	return converters, nil
}

// keySubjectVersions returns the key subject of a topic and its versions, oldest first, or "" if there is no such subject.
func (k *keyCanonicalizer) keySubjectVersions(ctx context.Context, topic string, id int) (string, []sr.SubjectSchema, error) {
	subjects := []string{topic + "-key"}
	if base, ok := strings.CutSuffix(k.valueSubject, "-value"); ok && base != topic {
		subjects = append(subjects, base+"-key")
	}
	if k.options.Subject != "" {
		subjects = []string{k.options.Subject}
	}
	for i, subject := range subjects {
		versions, err := k.registryClient.API.Schemas(sr.WithParams(ctx, sr.ShowDeleted), subject)
		responseErr, _ := errors.AsType[*sr.ResponseError](err)
		switch {
		case err == nil && i > 0 && !slices.ContainsFunc(versions, func(v sr.SubjectSchema) bool { return v.ID == id }):
			// The subject belongs to another topic.
		case err == nil:
			slices.SortFunc(versions, func(a, b sr.SubjectSchema) int { return a.Version - b.Version })
			return subject, versions, nil
		case responseErr != nil && responseErr.StatusCode == http.StatusForbidden:
			return "", nil, fmt.Errorf("the schema registry denies access to the key subject %q, so a new key schema would duplicate rows; grant read access, or accept that with payload.KeyOptions.Verbatim: %w", subject, err)
		case responseErr == nil, k.options.Subject != "", responseErr.StatusCode != http.StatusNotFound:
			return "", nil, fmt.Errorf("subject %q: %w", subject, schemaregistry.WithRemedy(err))
		}
	}
	return "", nil, nil
}

// buildConverters returns the converters from the schema with the given ID to the earlier versions of the key subject.
func (k *keyCanonicalizer) buildConverters(ctx context.Context, versions []sr.SubjectSchema, id int) (converters []keyConverter, err error) {
	if pinned := k.options.SchemaID; pinned != 0 {
		i := slices.IndexFunc(versions, func(v sr.SubjectSchema) bool { return v.ID == pinned })
		if i < 0 {
			return nil, transforms.NoDeadLetter(fmt.Errorf("KeyOptions.SchemaID is %d, which is not a version of the key subject", pinned))
		}
		versions = append(versions[i:len(versions):len(versions)], versions[:i]...)
	}
	var written sr.Schema
	if i := slices.IndexFunc(versions, func(v sr.SubjectSchema) bool { return v.ID == id }); i >= 0 {
		written, versions = versions[i].Schema, versions[:i]
	} else if written, err = k.registryClient.SchemaByID(ctx, id); schemaregistry.ErrorCode(err) == sr.ErrSchemaNotFound.Code {
		return nil, fmt.Errorf("the schema registry has no schema with the ID %d", id)
	} else if err != nil {
		return nil, transforms.NoDeadLetter(schemaregistry.WithRemedy(err))
	}
	for _, v := range versions {
		if v.Type != written.Type {
			continue
		}
		c := keyConverter{v.ID, identityKeyConverter} // JSON and Protobuf need no conversion, because their encodings identify the fields
		if v.Type == sr.TypeAvro {
			from, err1 := fetchAvro(ctx, k.registryClient, written)
			to, err2 := fetchAvro(ctx, k.registryClient, v.Schema)
			if err := errors.Join(err1, err2); err != nil {
				return nil, transforms.NoDeadLetter(err)
			}
			c.convert = avroKeyConverter(from, to)
		}
		converters = append(converters, c)
	}
	return converters, nil
}

func fetchAvro(ctx context.Context, r *schemaregistry.Client, s sr.Schema) (*avro.Schema, error) {
	schemas, err := r.WithReferences(ctx, s)
	if err != nil {
		return nil, schemaregistry.WithRemedy(err)
	}
	return parseAvro(schemaregistry.Texts(schemas))
}

func identityKeyConverter(body []byte) ([]byte, bool) { return body, true }

// avroKeyConverter returns a conversion between two key schemas.
func avroKeyConverter(from, to *avro.Schema) func([]byte) ([]byte, bool) {
	if sameEncoding(from.Root(), to.Root()) {
		return identityKeyConverter
	}
	return func(body []byte) ([]byte, bool) {
		var key, restored any
		if _, err := from.Decode(body, &key); err != nil {
			return nil, false
		}
		converted, err := to.Encode(key)
		if err != nil {
			return nil, false
		}
		// Only a lossless round trip proves that distinct keys stay distinct.
		if _, err := to.Decode(converted, &restored); err != nil {
			return nil, false
		}
		reencoded, err := from.Encode(restored)
		return converted, err == nil && bytes.Equal(reencoded, body)
	}
}

// sameEncoding reports whether a and b encode equal keys as equal bytes. Fields may be renamed, but not reordered.
func sameEncoding(a, b *avro.SchemaNode) bool {
	integer := func(n *avro.SchemaNode) bool { return n.Type == "int" || n.Type == "long" }
	if a.Type != b.Type && !(integer(a) && integer(b)) || a.LogicalType != b.LogicalType || a.Scale != b.Scale || a.Size != b.Size ||
		a.Items != nil || a.Values != nil || !slices.Equal(a.Symbols, b.Symbols) || len(a.Fields) != len(b.Fields) {
		return false
	}
	for i, f := range a.Fields {
		j := slices.IndexFunc(b.Fields, func(g avro.SchemaField) bool { return g.Name == f.Name })
		if j >= 0 && j != i || !sameEncoding(&f.Type, &b.Fields[i].Type) {
			return false
		}
	}
	return slices.EqualFunc(a.Branches, b.Branches, func(x, y avro.SchemaNode) bool { return sameEncoding(&x, &y) })
}

func (k *keyCanonicalizer) allowsMixedSchemas() bool {
	return k != nil && (k.options.AllowMixedSchemas || k.options.Verbatim)
}

// keySchemas finds keys of Debezium that still have different schemas after keyCanonicalizer has converted them.
type keySchemas struct {
	firstByTopic sync.Map // topic -> the schema prefix of its first key
}

var errMixedKeySchemas = errors.New("the topic's keys have different schemas, so a row could be in the table under two keys; " +
	"with a schema registry, use Format.Registered and check payload.KeyOptions.Subject; " +
	"otherwise read a new snapshot from an empty topic, for plain JSON with key.converter.schemas.enable=false; " +
	"if no row has keys of both schemas, set payload.KeyOptions.AllowMixedSchemas with Format.WithKeys")

func (s *keySchemas) check(topic, key string) error {
	var schema string
	switch {
	case len(key) >= headerBytes && key[0] == 0:
		schema = key[:headerBytes]
	case strings.HasPrefix(key, `{"schema":`):
		schema, _, _ = strings.Cut(key, `"payload":`)
	default:
		return nil
	}
	first, ok := s.firstByTopic.Load(topic)
	if !ok {
		first, _ = s.firstByTopic.LoadOrStore(topic, schema)
	}
	if first.(string) != schema {
		return errMixedKeySchemas
	}
	return nil
}
