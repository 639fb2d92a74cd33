// Package compression defines and detects the compression formats of the file connectors, which do the compression
// themselves. Invariant: a file's first bytes determine its format; its name is used only if they are inconclusive.
//
// Unsupported formats and archives are detected so that they can be rejected; see [ForeignHead] and [ForeignName].
package compression

import (
	"bytes"
	"fmt"
	"strings"
)

// A Format is a compression format.
type Format uint8

const (
	// Auto detects the format from a file's first bytes when reading, and from its name (".gz", ".zst") when
	// writing. An archive or an unsupported format is an error.
	Auto Format = iota
	None
	// Gzip is one or more concatenated gzip members (RFC 1952). Trailing zeros are skipped; other trailing data is
	// an error.
	Gzip
	// Zstd is one or more concatenated Zstandard frames (RFC 8878). Trailing data is an error.
	Zstd
)

var formatNames = [...]string{"auto", "none", "gzip", "zstd"}

func (f Format) String() string {
	if int(f) < len(formatNames) {
		return formatNames[f]
	}
	return fmt.Sprintf("Format(%d)", uint8(f))
}

// Valid reports whether f is one of the formats of this package.
func (f Format) Valid() bool { return int(f) < len(formatNames) }

// Parse returns the format that String prints as name.
func Parse(name string) (Format, error) {
	for f, n := range formatNames {
		if n == name {
			return Format(f), nil
		}
	}
	return Auto, fmt.Errorf("unknown compression format %q; use auto, none, gzip or zstd", name)
}

// OfName returns the format implied by a file name: Gzip, Zstd or None.
func OfName(name string) Format {
	switch {
	case strings.HasSuffix(name, ".gz"):
		return Gzip
	case strings.HasSuffix(name, ".zst"), strings.HasSuffix(name, ".zstd"):
		return Zstd
	}
	return None
}

// OfHead returns the format indicated by a file's first bytes, or None if it is not a supported format. Four bytes
// are enough.
func OfHead(head []byte) Format {
	switch {
	case bytes.HasPrefix(head, []byte{0x1f, 0x8b, 0x08}):
		return Gzip
	case bytes.HasPrefix(head, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		return Zstd
	case len(head) >= 4 && head[0]&0xf0 == 0x50 && bytes.Equal(head[1:4], []byte{0x2a, 0x4d, 0x18}):
		return Zstd // a skippable frame comes first
	}
	return None
}
