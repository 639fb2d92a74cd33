package payload

import (
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// A protoMessage is a message type in a .proto file. Its position is its index path: the index among the file's top-level
// messages, followed by the index at each nesting level.
type protoMessage struct {
	name      string
	indexPath []int
}

// forProtoMessage returns the codec for the named message in a schema, which is the text of a .proto file. Each encoded
// message starts with the indexes that locate its type in that file (see protoMessage).
func (l schemaCodec[T]) forProtoMessage(schema string, name protoreflect.FullName) (schemaCodec[T], error) {
	all := messagesOf(schema)
	i := slices.IndexFunc(all, func(m protoMessage) bool { return m.name == string(name) })
	if i < 0 {
		return l, fmt.Errorf("the schema has no message %s", name)
	}
	indexPath := all[i].indexPath
	return schemaCodec[T]{
		func(b []byte) (v T, err error) {
			rest, matches, err := cutMessageIndexes(b, indexPath)
			if err != nil {
				return v, err
			}
			if !matches {
				return v, fmt.Errorf("the message is %s, not %s", messageNameAt(all, b), name)
			}
			return l.decode(rest)
		},
		func(b []byte, v T) ([]byte, error) { return l.encode(appendMessageIndexes(b, indexPath), v) },
	}, nil
}

var errCorruptMessageIndex = errors.New("corrupt Protobuf message index")

// cutMessageIndexes removes the Confluent message indexes, which identify a message type in a .proto file, from the
// start of b. It reports whether they equal the wanted indexes.
func cutMessageIndexes(b []byte, want []int) (rest []byte, matches bool, err error) {
	n, size := binary.Varint(b)
	if size <= 0 || n < 0 || n > int64(len(b)-size) {
		return nil, false, errCorruptMessageIndex
	}
	b = b[size:]
	if n == 0 { // a count of 0 is shorthand for the first message type in the .proto file
		return b, len(want) == 1 && want[0] == 0, nil
	}
	matches = n == int64(len(want))
	for i := range n {
		at, size := binary.Varint(b)
		if size <= 0 {
			return nil, false, errCorruptMessageIndex
		}
		b = b[size:]
		matches = matches && at == int64(want[i])
	}
	return b, matches, nil
}

func appendMessageIndexes(b []byte, position []int) []byte {
	if len(position) == 1 && position[0] == 0 {
		return append(b, 0)
	}
	b = binary.AppendVarint(b, int64(len(position)))
	for _, at := range position {
		b = binary.AppendVarint(b, int64(at))
	}
	return b
}

// messageNameAt returns the name of the message type that the message indexes at the start of b identify.
func messageNameAt(all []protoMessage, b []byte) string {
	for _, m := range all {
		if _, matches, _ := cutMessageIndexes(b, m.indexPath); matches {
			return m.name
		}
	}
	return "an unknown message type"
}

// In a .proto file, protoCommentsAndStrings matches comments and string literals, and protoScopeTokens matches the
// package clause and the start and end of messages and other blocks.
var (
	protoCommentsAndStrings = regexp.MustCompile(`//[^\n]*|(?s:/\*.*?\*/)|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'`)
	protoScopeTokens        = regexp.MustCompile(`\bpackage\s+([\w.]+)\s*;|\bmessage\s+(\w+)\s*\{|[{}]`)
)

// messagesOf returns the messages of a .proto file in preorder.
func messagesOf(schema string) (all []protoMessage) {
	type scope struct {
		protoMessage
		inner int // number of nested messages
	}
	open := []scope{{}} // the file, then the enclosing blocks
	for _, m := range protoScopeTokens.FindAllStringSubmatch(protoCommentsAndStrings.ReplaceAllString(schema, " "), -1) {
		parent := &open[len(open)-1]
		switch {
		case m[1] != "":
			open[0].name = m[1] + "."
		case m[2] != "":
			found := protoMessage{parent.name + m[2], append(slices.Clone(parent.indexPath), parent.inner)}
			parent.inner++
			all = append(all, found)
			open = append(open, scope{protoMessage: protoMessage{found.name + ".", found.indexPath}})
		case m[0] == "{":
			open = append(open, scope{})
		case len(open) > 1:
			open = open[:len(open)-1]
		}
	}
	return all
}
