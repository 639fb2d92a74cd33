// Package stored encodes the small values that connectors store in checkpoints, such as positions and committables,
// without interpreting them.
//
// The encoding is JSON, so that checkpoints are human-readable. The member "v" holds a version number. Invariant:
// Decode accepts only data that Encode produced from a struct with the same fields. For any other data it returns an
// error that includes a remedy.
package stored

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Encode returns v as JSON. v is a struct with its version in the field "v". Encode panics
// if v has no JSON encoding.
func Encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return b
}

// Decode decodes b, of the given version or earlier, into v. The label names the value in errors,
// for example "position".
func Decode(label string, b []byte, version int, v any) error {
	var head struct {
		V int `json:"v"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return fmt.Errorf("the %s %s was not written by a file connector: %w; was the connector changed since the checkpoint?", label, excerpt(b), err)
	}
	if head.V < 1 || head.V > version {
		reads := "version 1"
		if version > 1 {
			reads = fmt.Sprintf("versions up to %d", version)
		}
		return fmt.Errorf("the %s %s has version %d, but this program reads %s: run the program that wrote it, or a newer one", label, excerpt(b), head.V, reads)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return CorruptError(label, b, err)
	}
	if _, err := d.Token(); err != io.EOF {
		return CorruptError(label, b, errors.New("trailing data"))
	}
	return nil
}

// CorruptError returns the error for data b that decodes to an invalid value.
func CorruptError(label string, b []byte, err error) error {
	return fmt.Errorf("the %s %s is corrupt: %w; restore an earlier checkpoint", label, excerpt(b), err)
}

// excerpt quotes the beginning of b.
func excerpt(b []byte) string {
	const limit = 80
	if len(b) > limit {
		return fmt.Sprintf("%q...", b[:limit])
	}
	return fmt.Sprintf("%q", b)
}

// A Path is a file name that survives JSON encoding even if it is not valid UTF-8.
type Path string

const base64Prefix = "base64:"

func (p Path) MarshalText() ([]byte, error) {
	if utf8.ValidString(string(p)) && !strings.HasPrefix(string(p), base64Prefix) {
		return []byte(p), nil
	}
	return base64.StdEncoding.AppendEncode([]byte(base64Prefix), []byte(p)), nil
}

func (p *Path) UnmarshalText(text []byte) error {
	encoded, ok := bytes.CutPrefix(text, []byte(base64Prefix))
	if !ok {
		*p = Path(text)
		return nil
	}
	raw, err := base64.StdEncoding.AppendDecode(nil, encoded)
	*p = Path(raw)
	return err
}
