package coder_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/model/coder"
	"google.golang.org/protobuf/types/known/structpb"
)

func TestErrorsOfMarshalers(t *testing.T) {
	type holder struct{ List []faultyMarshaler }
	for text, want := range map[string]string{
		"fail":        "coder: encoding coder_test.holder: List[1]: AppendBinary: out of sorts",
		"panic":       "coder: encoding coder_test.holder: List[1]: AppendBinary panicked: no mood",
		"panic error": "coder: encoding coder_test.holder: List[1]: AppendBinary panicked: out of sorts",
		"shrink":      "coder: encoding coder_test.holder: List[1]: AppendBinary: returned a slice shorter than its argument",
	} {
		err := appendError(holder{[]faultyMarshaler{{"fine"}, {text}}})
		if err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
		if (strings.Contains(text, "fail") || strings.Contains(text, "error")) && !errors.Is(err, errMarshalFault) {
			t.Errorf("%s: the cause is lost", text)
		}
	}
	for text, want := range map[string]string{
		"read fail":        "coder: decoding coder_test.holder: List[0]: UnmarshalBinary: out of sorts",
		"read panic":       "coder: decoding coder_test.holder: List[0]: UnmarshalBinary panicked: no mood",
		"read panic error": "coder: decoding coder_test.holder: List[0]: UnmarshalBinary panicked: out of sorts",
	} {
		c := must(coder.For[holder]())
		v := holder{[]faultyMarshaler{{text}}}
		_, err := c.Decode(must(c.Append(nil, &v)), &v)
		if err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
		if v.List != nil {
			t.Errorf("%s: %v was left", text, v)
		}
	}
}

// An unmarshaler that appends to its input slice cannot overwrite the bytes that follow it.
func TestUnmarshalersSeeTheirPartOnly(t *testing.T) {
	c := must(coder.For[[2]appendingUnmarshaler]())
	src := []byte("\x01a\x01b")
	var v [2]appendingUnmarshaler
	must(c.Decode(src, &v))
	if string(src) != "\x01a\x01b" {
		t.Errorf("the input has become %q", src)
	}
}

type appendingUnmarshaler struct{ seen byte }

func (g appendingUnmarshaler) MarshalBinary() ([]byte, error) { return []byte{g.seen}, nil }
func (g *appendingUnmarshaler) UnmarshalBinary(b []byte) error {
	g.seen = b[0]
	_ = append(b, '!')
	return nil
}

func TestErrorsOfMessages(t *testing.T) {
	if err := appendError(structpb.NewStringValue("\xff")); err == nil || !strings.Contains(err.Error(), "protobuf: ") {
		t.Errorf("encoding a message that protobuf rejects: %v", err)
	}
	if err := decodeError(t, []byte("\x02\xff"), (*structpb.Value)(nil)); err == nil || !strings.Contains(err.Error(), "protobuf: ") {
		t.Errorf("decoding input that protobuf rejects: %v", err)
	}
}

// Decoding always allocates a new message, because the old one may still be in use.
func TestMessagesAreNotReused(t *testing.T) {
	c := must(coder.For[*structpb.Value]())
	v, used := structpb.NewBoolValue(true), structpb.NewStringValue("in use")
	kept := used
	must(c.Decode(must(c.Append(nil, &v)), &used))
	if kept.GetStringValue() != "in use" || !used.GetBoolValue() {
		t.Errorf("%v was decoded over %v", used, kept)
	}
}

func TestMessageEncodingIsDeterministic(t *testing.T) {
	c := must(coder.For[*structpb.Struct]())
	m := &structpb.Struct{Fields: map[string]*structpb.Value{}}
	for i := range 20 {
		m.Fields[fmt.Sprint(i)] = structpb.NewNumberValue(float64(i))
	}
	first := must(c.Append(nil, &m))
	for range 10 {
		if again := must(c.Append(nil, &m)); !bytes.Equal(first, again) {
			t.Fatalf("%x\n%x", first, again)
		}
	}
}
