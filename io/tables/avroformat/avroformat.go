// Package avroformat adds the formats 'avro' and 'debezium-avro' to the SQL connector 'kafka'. It is a separate package,
// so that other programs do not link the Avro library. See docs/connectors/kafka.md.
//
// If several records of a union have the same fields, their JSON has the record's name in "@type". To write them from a
// struct, declare "@type" text. Any other value is written to the first branch of its JSON type that accepts it, so a
// small long may become an int.
//
// Invariant: the JSON of a record depends only on its own schema. Package schemas resolves it against the table.
package avroformat

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/schemaregistry"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/schemas"
	"github.com/millrace/millrace/io/tables/kafkatable"
)

// Format returns the format, for [kafkatable.ConnectorWith].
func Format() kafkatable.Format {
	return kafkatable.Format{Name: "avro", Type: sr.TypeAvro, Compile: compile}
}

// A kind is the binary encoding of a type.
type kind uint8

const (
	nullKind kind = iota
	booleanKind
	intKind
	longKind
	floatKind
	doubleKind
	stringKind
	bytesKind
	fixedKind
	enumKind
	arrayKind
	mapKind
	unionKind
	recordKind
)

var kindNames = []string{"null", "boolean", "int", "long", "float", "double", "string", "bytes", "fixed", "enum", "array", "map", "union", "record"}

// A meaning is a logical type other than a time.
type meaning uint8

const (
	plain meaning = iota
	decimal
	variableDecimal // a record of the scale and the unscaled value
	uuid
	duration // months, days and milliseconds
	embeddedJSON
)

// A node is a type with resolved references. Values are converted between Avro and JSON directly, because the library's
// generic values cost several allocations each, and omit the branch of a union and Debezium's logical types.
type node struct {
	*avro.SchemaNode
	kind    kind
	meaning meaning
	time    logical.Time
	// children has the type of each field or branch, or that of the elements.
	children []*node
	// keys has the JSON key of each field, with its colon.
	keys []string
	// fullName is that of a named type, and connectName that of Kafka Connect's schema.
	fullName, connectName string
	// label is the JSON of the record's [schemas.BranchField], or "" if it has none.
	label string
	// field is the name of the field that declares the type, for onChange.
	field    string
	onChange schemas.Mismatch
	// defaults returns the schema that encodes the default of each field.
	defaults []func() (*avro.Schema, error)
}

var times = map[string]logical.Time{
	"date":                   logical.Days,
	"time-millis":            {Kind: value.Interval, Unit: time.Millisecond},
	"time-micros":            {Kind: value.Interval, Unit: time.Microsecond},
	"timestamp-millis":       {Kind: value.TimestampTZ, Unit: time.Millisecond},
	"timestamp-micros":       {Kind: value.TimestampTZ, Unit: time.Microsecond},
	"timestamp-nanos":        {Kind: value.TimestampTZ, Unit: time.Nanosecond},
	"local-timestamp-millis": {Kind: value.Timestamp, Unit: time.Millisecond},
	"local-timestamp-micros": {Kind: value.Timestamp, Unit: time.Microsecond},
	"local-timestamp-nanos":  {Kind: value.Timestamp, Unit: time.Nanosecond},
}

func compile(texts []schemaregistry.Schema, opts schemas.Options) (schemas.Codec, error) {
	var cache avro.SchemaCache
	var schema *avro.Schema
	for _, s := range texts {
		var err error
		schema, err = cache.Parse(s.Text)
		if err != nil {
			return nil, err
		}
	}

	c := compiler{named: map[string]*node{}, debezium: opts.Debezium, onChange: opts.Mismatch}
	root, err := c.node(schema.Root(), "", "")
	if err != nil {
		return nil, err
	}

	// A branch may be a record that encloses its union, and is complete only now.
	for _, union := range c.unions {
		union.labelBranches()
	}
	return codec{root, shapes{}.of(root)}, nil
}

type compiler struct {
	named    map[string]*node // by full name
	unions   []*node
	debezium bool
	onChange schemas.Mismatch
}

func (c *compiler) node(s *avro.SchemaNode, namespace, field string) (*node, error) {
	i := slices.Index(kindNames, s.Type)
	if i < 0 {
		return c.reference(s.Type, namespace)
	}
	n := &node{SchemaNode: s, kind: kind(i), field: field, onChange: c.onChange}
	if n.kind == recordKind || n.kind == enumKind || n.kind == fixedKind {
		namespace = s.Namespace
		name := s.Name
		if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
			namespace = name[:dot]
			name = name[dot+1:]
		}
		n.fullName = strings.TrimPrefix(namespace+"."+name, ".")
		c.named[n.fullName] = n
	}

	var children []*avro.SchemaNode
	switch n.kind {
	case arrayKind:
		children = append(children, s.Items)
	case mapKind:
		children = append(children, s.Values)
	case unionKind:
		c.unions = append(c.unions, n)
		for i := range s.Branches {
			children = append(children, &s.Branches[i])
		}
	case recordKind:
		for i, f := range s.Fields {
			children = append(children, &s.Fields[i].Type)
			n.keys = append(n.keys, keyOf(f.Name))
			n.defaults = append(n.defaults, sync.OnceValues(func() (*avro.Schema, error) { return f.Type.Schema() }))
		}
	}
	for i, child := range children {
		if n.kind == recordKind {
			field = s.Fields[i].Name
		}
		compiled, err := c.node(child, namespace, field)
		if err != nil {
			return nil, err
		}
		n.children = append(n.children, compiled)
	}
	c.setMeaning(n)
	return n, nil
}

func (c *compiler) reference(name, namespace string) (*node, error) {
	for _, full := range []string{namespace + "." + name, name} {
		if n := c.named[full]; n != nil {
			return n, nil
		}
	}
	return nil, fmt.Errorf("the type %s is not defined", name)
}

func (c *compiler) setMeaning(n *node) {
	connectName, _ := n.Props["connect.name"].(string)
	n.connectName = connectName
	logicalType := ""
	if n.OkLogicalType() {
		logicalType = n.LogicalType
	}

	switch {
	case n.kind == intKind || n.kind == longKind:
		// Debezium uses Connect's Timestamp, which Avro marks as an instant, for columns without a time zone.
		n.time = times[logicalType]
		if t, ok := logical.ConnectTimes[connectName]; ok && (c.debezium || logicalType == "") {
			n.time = t
		}
	case logicalType == "decimal":
		n.meaning = decimal
	case logicalType == "uuid" && n.kind == fixedKind:
		n.meaning = uuid
	case logicalType == "duration":
		n.meaning = duration
	case connectName == logical.DebeziumJSON && n.kind == stringKind:
		n.meaning = embeddedJSON
	case connectName == logical.VariableScaleDecimal && n.kind == recordKind:
		if len(n.children) == 2 && n.children[0].kind == intKind && n.children[1].kind == bytesKind {
			n.meaning = variableDecimal
		}
	}
}

func keyOf(name string) string { return string(value.AppendQuoted(nil, name)) + ":" }

type codec struct {
	root  *node
	shape *schemas.Shape
}
