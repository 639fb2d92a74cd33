// Package protoformat adds the format 'protobuf' to the SQL connector 'kafka'. It is a separate package, so that other
// programs do not link the Protobuf library. See docs/connectors/kafka.md.
//
// Invariant: a field is NULL only if Protobuf tracks its presence and it is not set.
package protoformat

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	_ "google.golang.org/protobuf/types/known/anypb" // registries do not list the well-known files as references
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/emptypb"
	_ "google.golang.org/protobuf/types/known/fieldmaskpb"
	_ "google.golang.org/protobuf/types/known/structpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"
	_ "google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace/io/internal/schemaregistry"
	"github.com/millrace/millrace/io/tables/internal/schemas"
	"github.com/millrace/millrace/io/tables/kafkatable"
)

// Format returns the format, for [kafkatable.ConnectorWith].
func Format() kafkatable.Format {
	return kafkatable.Format{Name: "protobuf", Type: sr.TypeProtobuf, Compile: compile}
}

type codec struct {
	file protoreflect.FileDescriptor
	// written is the message that AppendBinary encodes, and indexes is its position in the file.
	written protoreflect.MessageDescriptor
	indexes []int
	// readsOnlyWritten is set if the table names its message.
	readsOnlyWritten bool

	shapes   shapes
	roots    []*schemas.Shape
	onChange schemas.Mismatch
}

func compile(texts []schemaregistry.Schema, opts schemas.Options) (schemas.Codec, error) {
	var files protoregistry.Files
	c := &codec{readsOnlyWritten: opts.Message != "", shapes: shapes{}, onChange: opts.Mismatch}
	for _, s := range texts {
		descriptor := new(descriptorpb.FileDescriptorProto)
		data, err := base64.StdEncoding.DecodeString(s.Text)
		if err != nil || proto.Unmarshal(data, descriptor) != nil {
			return nil, errors.New("the registry did not return a Protobuf descriptor; use a version of the registry that supports the parameter format=serialized")
		}

		descriptor.Name = new(s.Name)
		if s.Name == "" {
			descriptor.Name = new("(the record's schema)")
		}
		c.file, err = addFile(&files, descriptor)
		if err != nil {
			return nil, err
		}
	}

	c.written = findMessage(c.file.Messages(), opts.Message)
	if c.written == nil {
		return nil, fmt.Errorf("the schema has no message %s; check the option message", opts.Message)
	}
	for d := protoreflect.Descriptor(c.written); d.Parent() != nil; d = d.Parent() {
		c.indexes = append(c.indexes, d.Index())
	}
	slices.Reverse(c.indexes)
	c.roots = c.shapes.appendAll([]*schemas.Shape{c.shapes.ofMessage(c.written)}, c.file.Messages())
	return c, nil
}

// findMessage returns the message with the given name or full name, or the first message for "".
func findMessage(messages protoreflect.MessageDescriptors, name string) protoreflect.MessageDescriptor {
	for i := range messages.Len() {
		if m := messages.Get(i); name == "" || name == string(m.FullName()) || name == string(m.Name()) {
			return m
		}
	}
	for i := range messages.Len() {
		if m := findMessage(messages.Get(i).Messages(), name); m != nil {
			return m
		}
	}
	return nil
}

// addFile adds a file, and the built-in files that it imports, unless a file with its name was added before.
func addFile(files *protoregistry.Files, descriptor *descriptorpb.FileDescriptorProto) (protoreflect.FileDescriptor, error) {
	if file, err := files.FindFileByPath(descriptor.GetName()); err == nil {
		return file, nil
	}
	for _, path := range descriptor.Dependency {
		if _, err := addFile(files, builtIn(path)); err != nil {
			return nil, err
		}
	}
	file, err := protodesc.NewFile(descriptor, files)
	if err != nil {
		return nil, fmt.Errorf("%w; register each imported file as a reference of the schema", err)
	}
	return file, files.RegisterFile(file)
}

// builtIn returns a file that a registry provides without a reference. An unknown file is empty, which suffices if it only
// defines options.
func builtIn(path string) *descriptorpb.FileDescriptorProto {
	if file, err := protoregistry.GlobalFiles.FindFileByPath(path); err == nil && strings.HasPrefix(path, "google/") {
		return protodesc.ToFileDescriptorProto(file)
	}

	file := &descriptorpb.FileDescriptorProto{Name: &path, Syntax: new("proto3")}
	if path != "confluent/type/decimal.proto" {
		return file
	}
	name := protoreflect.FullName(decimalName)
	message := &descriptorpb.DescriptorProto{Name: new(string(name.Name()))}
	for i, f := range decimalFields {
		message.Field = append(message.Field, &descriptorpb.FieldDescriptorProto{
			Name: &f.name, Number: new(int32(i + 1)), Type: new(descriptorpb.FieldDescriptorProto_Type(f.kind)),
		})
	}
	file.Package = new(string(name.Parent()))
	file.MessageType = append(file.MessageType, message)
	return file
}

// The messages that stand for a single value.
const (
	timestampName = "google.protobuf.Timestamp"
	durationName  = "google.protobuf.Duration"
	dateName      = "google.type.Date"
	timeOfDayName = "google.type.TimeOfDay"
	decimalName   = "confluent.type.Decimal"
)

var decimalFields = []struct {
	name string
	kind protoreflect.Kind
}{{"value", protoreflect.BytesKind}, {"precision", protoreflect.Uint32Kind}, {"scale", protoreflect.Int32Kind}}

// isWrapper reports whether a message is a nullable scalar, such as google.protobuf.Int32Value.
func isWrapper(m protoreflect.MessageDescriptor) bool {
	return m.ParentFile().Path() == "google/protobuf/wrappers.proto"
}

// isJSON reports whether a message is google.protobuf.Struct, Value or ListValue.
func isJSON(m protoreflect.MessageDescriptor) bool {
	return m.ParentFile().Path() == "google/protobuf/struct.proto"
}
