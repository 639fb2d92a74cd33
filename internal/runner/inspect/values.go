package inspect

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/query"
	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file converts values to display text and to literals, which are exact encodings. A literal is JSON, which users
// can read and edit, provided that the JSON decodes to the same value. Otherwise, as for unexported fields and NaN, the
// literal is the value's binary encoding by package coder.

const binaryPrefix = "base64:"

// ValueConverter converts the elements of one keyed transform to and from the text that is stored in a trace. Keys are omitted,
// because a trace covers only one key.
type ValueConverter struct {
	node             *model.Node
	hasGroupedOutput bool
}

// NewValueConverter returns the ValueConverter for n.
func NewValueConverter(n *model.Node) *ValueConverter {
	k, _ := engine.KeyedTransformOf(n)
	return &ValueConverter{node: n, hasGroupedOutput: k.Groups}
}

// Input converts an input element to text and a literal, for [engine.Tracer].
func (c *ValueConverter) Input(port int, kv reflect.Value) engine.TracedValue {
	out := c.toTracedValue(kv.Field(1))
	if _, columns := plan.ColumnsOf(c.node.Inputs[port]); columns != nil {
		out.Text = labelledText(kv.Field(1), nil, columns)
	}
	return out
}

// Output converts an output element to text and a literal, for [engine.Tracer].
func (c *ValueConverter) Output(key *engine.SelectedKey, v reflect.Value) engine.TracedValue {
	if engine.KeyTypeOf(v.Type()) == engine.KeyTypeOf(c.node.Inputs[0].Type) && key.Matches(v) {
		v = v.Field(1)
	}
	if c.hasGroupedOutput {
		list := reflect.MakeSlice(reflect.SliceOf(v.Type().In(0).In(0)), 0, 0)
		for item := range v.Seq() {
			list = reflect.Append(list, item)
		}
		v = list
	}
	out := c.toTracedValue(v)
	if c.node.ValueColumns != nil {
		out.Text = labelledText(v, c.node.KeyColumns, c.node.ValueColumns)
	}
	return out
}

// ParseKey returns a pointer to the key that text denotes.
func (c *ValueConverter) ParseKey(text string) (reflect.Value, error) {
	return parseKey(c.node, 0, text)
}

// ParseInput returns a pointer to an element of the given port. The key argument is a result of ParseKey.
func (c *ValueConverter) ParseInput(port int, key reflect.Value, literal string) (reflect.Value, error) {
	kv := reflect.New(c.node.Inputs[port].Type)
	kv.Elem().Field(0).Set(key.Elem())
	value := kv.Elem().Field(1)
	if err := c.parse(literal, value.Addr()); err != nil {
		return kv, fmt.Errorf("%s is not a value of type %s: %w", literal, typename.Of(value.Type()), err)
	}
	return kv, nil
}

func (c *ValueConverter) toTracedValue(v reflect.Value) engine.TracedValue {
	out := engine.TracedValue{Text: displayText(v)}
	_ = engine.CallWithRecover(func() error { // after a panic in a user's marshaler, the value has no literal
		binary, encoded := c.encode(v)
		if encoded {
			out.Literal = binaryPrefix + base64.StdEncoding.EncodeToString(binary)
		}
		text, err := marshal(v)
		parsed := reflect.New(v.Type())
		if err != nil || c.parse(text, parsed) != nil {
			return nil
		}
		if reencoded, ok := c.encode(parsed.Elem()); encoded && ok && bytes.Equal(reencoded, binary) || reflect.DeepEqual(v.Interface(), parsed.Elem().Interface()) {
			out.Literal = text
		}
		return nil
	})
	return out
}

func (c *ValueConverter) encode(v reflect.Value) (b []byte, ok bool) {
	u, err := coder.ForType(v.Type())
	if err != nil {
		return nil, false
	}
	p := reflect.New(v.Type())
	p.Elem().Set(v)
	b, err = u.Append(nil, p.Interface())
	return b, err == nil
}

func (c *ValueConverter) parse(literal string, p reflect.Value) error {
	text, binary := strings.CutPrefix(literal, binaryPrefix)
	if !binary {
		if !json.Valid([]byte(text)) {
			return errors.New("invalid JSON")
		}
		d := json.NewDecoder(strings.NewReader(text))
		d.DisallowUnknownFields()
		return d.Decode(p.Interface())
	}
	u, err := coder.ForType(p.Type().Elem())
	if err != nil {
		return err
	}
	b, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		if b, err = u.Decode(b, p.Interface()); err == nil && len(b) > 0 {
			err = errors.New("bytes remain after decoding; has the type changed?")
		}
	}
	return err
}

func marshal(v reflect.Value) (string, error) {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v.Interface())
	return strings.TrimSuffix(b.String(), "\n"), err
}

// maxDisplayTextBytes is the length in bytes at which the text of a value is cut.
const maxDisplayTextBytes = 1000

// displayText returns human-readable text for a value. It never reads an iter.Seq, which may be single-use.
func displayText(v reflect.Value) string {
	if v.Kind() == reflect.Func {
		return typename.Of(v.Type())
	}
	return valuetext.Format(v.Interface(), maxDisplayTextBytes)
}

// keyText returns the text that a user can enter to select the key for sampling or tracing. If the key has no such
// text, keyText returns its display text.
func keyText(key reflect.Value) string {
	if row, ok := reflect.TypeAssert[sqlRow](key); ok {
		return row.KeyText()
	}
	text := displayText(key)
	if key.Kind() == reflect.String || query.CheckKeyTextUnique(key.Type()) != nil { // JSON would omit fields
		return text
	}
	_ = engine.CallWithRecover(func() error {
		if s, err := marshal(key); err == nil && len(s) <= maxDisplayTextBytes && json.Unmarshal([]byte(s), &text) != nil {
			text = s // the JSON is not a string; for a string, Unmarshal has already stored the unquoted text
		}
		return nil
	})
	return text
}
