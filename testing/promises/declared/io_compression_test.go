package declared

// What 15d1c06 offered in package io/compression.

import (
	"github.com/millrace/millrace/io/compression"
)

var _ compression.Format = compression.Auto
var _ = map[bool]int{false: 0, compression.Auto == 0: 1} // its value
var _ func(head []byte) string = compression.ForeignHead
var _ func(name string) string = compression.ForeignName
var _ compression.Format
var _ func(compression.Format) string = compression.Format.String
var _ func(compression.Format) bool = compression.Format.Valid
var _ = func(x uint8) compression.Format { return compression.Format(x) }
var _ compression.Format = compression.Gzip
var _ = map[bool]int{false: 0, compression.Gzip == 2: 1} // its value
var _ compression.Format = compression.None
var _ = map[bool]int{false: 0, compression.None == 1: 1} // its value
var _ func(head []byte) compression.Format = compression.OfHead
var _ func(name string) compression.Format = compression.OfName
var _ func(name string) (compression.Format, error) = compression.Parse
var _ compression.Format = compression.Zstd
var _ = map[bool]int{false: 0, compression.Zstd == 3: 1} // its value
