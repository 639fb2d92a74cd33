package coder

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// The text form consists of a header, the root type, and a definition for each struct and each other recursive type,
// in order of first use:
//
//	millrace schema 1
//	root main.Order
//
//	main.Order struct
//	  ID string
//	  Items []main.Item
//	  Replaces *main.Order
//
//	main.Item struct
//	  Price int64
//	  Maker binary "net/netip.Addr"
//
// The number is the version of the encodings and of this text.
//
// The former names of a struct's fields are written after the struct, as a separate definition that no type refers to.
// Parsers without rename support ignore that definition:
//
//	main.Item#was struct
//	  Price binary "Cents,Amount"
const schemaHeader = "millrace schema 1"

const (
	rootPrefix          = "root "
	structSuffix        = " struct"
	definitionSeparator = " = "
	formerNamesSuffix   = "#was"
	indent              = "  "
)

// MarshalText returns the schema as text. Equal types have the same text in every build of a program.
func (s *Schema) MarshalText() ([]byte, error) {
	if s == nil || s.root == nil {
		return nil, errors.New("coder: the schema is empty")
	}
	w := schemaWriter{names: map[*schemaNode]string{}, nodesByName: map[string]*schemaNode{}}
	w.out.WriteString(schemaHeader + "\n" + rootPrefix + w.typeText(s.root) + "\n")
	for len(w.pendingDefinitions) > 0 {
		n := w.pendingDefinitions[0]
		w.pendingDefinitions = w.pendingDefinitions[1:]
		w.writeDefinition(n)
	}
	return w.out.Bytes(), nil
}

// A schemaWriter writes the text form, naming each defined type on first use.
type schemaWriter struct {
	out                bytes.Buffer
	names              map[*schemaNode]string
	nodesByName        map[string]*schemaNode
	pendingDefinitions []*schemaNode // types that have been named but not yet defined
}

func (w *schemaWriter) writeDefinition(n *schemaNode) {
	w.out.WriteString("\n" + w.names[n])
	if n.kind != kindStruct {
		w.out.WriteString(definitionSeparator + w.structureText(n) + "\n")
		return
	}
	w.out.WriteString(structSuffix + "\n")
	for _, f := range n.fields {
		w.out.WriteString(indent + f.name + " " + w.typeText(f.node) + "\n")
	}
	head := "\n" + w.names[n] + formerNamesSuffix + structSuffix + "\n"
	for _, f := range n.fields {
		if f.formerNames != nil {
			w.out.WriteString(head + indent + f.name + " " + w.structureText(&schemaNode{kind: kindBinary, name: strings.Join(f.formerNames, ",")}) + "\n")
			head = ""
		}
	}
}

// typeText returns a reference to a type: its name if it has a definition, otherwise its structure.
func (w *schemaWriter) typeText(n *schemaNode) string {
	if n.label == "" {
		return w.structureText(n)
	}
	if name, ok := w.names[n]; ok {
		return name
	}
	name := n.label
	for i := 2; ; i++ {
		other, exists := w.nodesByName[name]
		if !exists {
			break
		}
		if equalTypes(n, other) {
			w.names[n] = name
			return name
		}
		name = n.label + "#" + strconv.Itoa(i)
	}
	w.names[n], w.nodesByName[name] = name, n
	w.pendingDefinitions = append(w.pendingDefinitions, n)
	return name
}

func (w *schemaWriter) structureText(n *schemaNode) string { return nodeText(n, w.typeText) }

// nodeText formats one node. It calls the given function to format each of the node's children.
func nodeText(n *schemaNode, childText func(*schemaNode) string) string {
	switch n.kind {
	case kindPointer:
		return "*" + childText(n.elem)
	case kindSlice:
		return "[]" + childText(n.elem)
	case kindArray:
		return "[" + strconv.Itoa(n.length) + "]" + childText(n.elem)
	case kindMap:
		return "map[" + childText(n.key) + "]" + childText(n.elem)
	case kindBinary, kindProto:
		return kindNames[n.kind] + " " + strconv.Quote(n.name)
	default:
		return kindNames[n.kind]
	}
}

// sanitizeTypeLabel sanitizes a type name into one token of the schema grammar. Type arguments may contain arbitrary text,
// such as struct tags.
func sanitizeTypeLabel(label string) string {
	depth, balanced := 0, true
	clean := strings.Map(func(r rune) rune {
		switch {
		case r == '[':
			depth++
		case r == ']':
			depth--
			balanced = balanced && depth >= 0
		case unicode.IsLetter(r), unicode.IsDigit(r), strings.ContainsRune("_.,*{}…#", r):
		case r == ' ':
			return -1
		default:
			return '_'
		}
		return r
	}, label)
	if depth != 0 || !balanced {
		clean = strings.NewReplacer("[", "_", "]", "_").Replace(clean)
	}
	return clean
}

// UnmarshalText parses the output of MarshalText. On error, the schema is unchanged.
func (s *Schema) UnmarshalText(text []byte) error {
	r := schemaReader{nodes: map[string]*schemaNode{}}
	root, err := r.read(string(text))
	if err != nil {
		return fmt.Errorf("coder: schema, line %d: %w", r.line, err)
	}
	s.root = root
	return nil
}

// A schemaReader parses the text form. Types that are referenced but not yet defined have kindNone.
type schemaReader struct {
	nodes map[string]*schemaNode
	names []string // keys of nodes, in order of first use
	line  int
}

func (r *schemaReader) read(text string) (*schemaNode, error) {
	var root, current *schemaNode
	for line := range strings.Lines(text) {
		r.line++
		line, ok := strings.CutSuffix(line, "\n")
		var err error
		switch {
		case !ok:
			return nil, errors.New("unexpected end of text")
		case r.line == 1:
			if line != schemaHeader {
				return nil, fmt.Errorf("header is %.40q, want %q: unsupported version or not a schema", line, schemaHeader)
			}
		case r.line == 2:
			expr, ok := strings.CutPrefix(line, rootPrefix)
			if !ok {
				return nil, errors.New("missing root type")
			}
			root, err = r.parseWholeType(expr)
		case line == "":
			current = nil
		case strings.HasPrefix(line, indent):
			err = r.parseField(current, line[len(indent):])
		default:
			current, err = r.parseDefinition(line)
		}
		if err != nil {
			return nil, err
		}
	}
	if root == nil {
		return nil, errors.New("unexpected end of text")
	}
	for _, name := range r.names {
		if r.nodes[name].kind == kindNone {
			return nil, fmt.Errorf("type %q is not defined", name)
		}
		if err := r.attachFormerNames(name); err != nil {
			return nil, err
		}
	}
	return root, nil
}

// attachFormerNames attaches the former names in the text, if any, to the fields of a type.
func (r *schemaReader) attachFormerNames(name string) error {
	list, ok := r.nodes[name+formerNamesSuffix]
	if !ok {
		return nil
	}
	fields := r.nodes[name].fields
	for _, f := range list.fields {
		i := slices.IndexFunc(fields, func(g nodeField) bool { return g.name == f.name })
		formerNames, ok := parseFieldNames(f.node.name)
		if i < 0 || !ok {
			return fmt.Errorf("type %q has no field %q with the former name %q", name, f.name, f.node.name)
		}
		fields[i].formerNames = formerNames
	}
	return nil
}

func (r *schemaReader) parseDefinition(line string) (*schemaNode, error) {
	if name, ok := strings.CutSuffix(line, structSuffix); ok {
		n, err := r.defineType(name)
		if err == nil {
			n.kind = kindStruct
		}
		return n, err
	}
	name, expr, ok := strings.Cut(line, definitionSeparator)
	if !ok {
		return nil, fmt.Errorf("invalid definition %q", line)
	}
	body, err := r.parseWholeType(expr)
	if err != nil {
		return nil, err
	}
	if body.label != "" {
		return nil, fmt.Errorf("type %q is an alias of another type", name)
	}
	n, err := r.defineType(name)
	if err == nil {
		body.label = n.label
		*n = *body
	}
	return nil, err
}

func (r *schemaReader) defineType(name string) (*schemaNode, error) {
	if name == "" || sanitizeTypeLabel(name) != name {
		return nil, fmt.Errorf("invalid type name %q", name)
	}
	n := r.namedType(name)
	if n.kind != kindNone {
		return nil, fmt.Errorf("type %q is defined twice", name)
	}
	return n, nil
}

func (r *schemaReader) namedType(name string) *schemaNode {
	n, ok := r.nodes[name]
	if !ok {
		n = &schemaNode{label: name}
		r.nodes[name] = n
		r.names = append(r.names, name)
	}
	return n
}

func (r *schemaReader) parseField(n *schemaNode, line string) error {
	name, expr, ok := strings.Cut(line, " ")
	if n == nil || !ok || name == "" {
		return fmt.Errorf("invalid struct field %q", line)
	}
	for _, f := range n.fields {
		if f.name == name {
			return fmt.Errorf("duplicate field %q", name)
		}
	}
	t, err := r.parseWholeType(expr)
	if err != nil {
		return err
	}
	n.fields = append(n.fields, nodeField{name: name, node: t})
	return nil
}

func (r *schemaReader) parseWholeType(expr string) (*schemaNode, error) {
	n, rest, err := r.parseType(expr, 0)
	if err == nil && rest != "" {
		err = fmt.Errorf("unexpected %q after a type", rest)
	}
	return n, err
}

// parseType parses one type and returns the remaining text.
func (r *schemaReader) parseType(s string, depth int) (n *schemaNode, rest string, err error) {
	const maxNesting = 1000
	if depth > maxNesting {
		return nil, "", errors.New("a type is nested too deeply")
	}
	word, rest := cutWord(s)
	switch {
	case strings.HasPrefix(s, "*"):
		n, rest = &schemaNode{kind: kindPointer}, s[1:]
	case strings.HasPrefix(s, "[]"):
		n, rest = &schemaNode{kind: kindSlice}, s[2:]
	case strings.HasPrefix(s, "["):
		size, after, ok := strings.Cut(s[1:], "]")
		length, err := strconv.Atoi(size)
		if !ok || err != nil || strconv.Itoa(length) != size || length < 0 {
			return nil, "", fmt.Errorf("invalid array length %q", size)
		}
		n, rest = &schemaNode{kind: kindArray, length: length}, after
	case strings.HasPrefix(s, "map["):
		key, after, err := r.parseType(s[len("map["):], depth+1)
		if err != nil {
			return nil, "", err
		}
		if after, ok := strings.CutPrefix(after, "]"); ok {
			n, rest = &schemaNode{kind: kindMap, key: key}, after
			break
		}
		return nil, "", fmt.Errorf("invalid map type %q", s)
	default:
		return r.parseLeafType(word, rest)
	}
	n.elem, rest, err = r.parseType(rest, depth+1)
	return n, rest, err
}

// parseLeafType parses a scalar, self-marshaling or named type.
func (r *schemaReader) parseLeafType(word, rest string) (*schemaNode, string, error) {
	for k, name := range kindNames {
		if name == "" || word != name {
			continue
		}
		n := &schemaNode{kind: typeKind(k)}
		if n.kind != kindBinary && n.kind != kindProto {
			return n, rest, nil
		}
		quoted, err := strconv.QuotedPrefix(strings.TrimPrefix(rest, " "))
		if err != nil {
			return nil, "", fmt.Errorf("%s without a quoted name", name)
		}
		n.name, err = strconv.Unquote(quoted)
		return n, strings.TrimPrefix(rest, " ")[len(quoted):], err
	}
	if word == "" || sanitizeTypeLabel(word) != word {
		return nil, "", fmt.Errorf("invalid type %q", word)
	}
	return r.namedType(word), rest, nil
}

// cutWord cuts s before the first space, or before a bracket that was not opened in s.
func cutWord(s string) (word, rest string) {
	depth := 0
	for i, r := range s {
		switch r {
		case '[':
			depth++
		case ']':
			depth--
		}
		if depth < 0 || r == ' ' {
			return s[:i], s[i:]
		}
	}
	return s, ""
}
