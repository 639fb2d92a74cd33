package declared

// What 15d1c06 offered in package sketches.

import (
	"github.com/millrace/millrace/sketches"
	"github.com/millrace/millrace/transforms"
)

var _ func() transforms.Combiner[string, sketches.Registers, int64] = sketches.CountDistinct[string]
var _ sketches.Histogram
var _ func(_ *sketches.Histogram, b []byte) ([]byte, error) = (*sketches.Histogram).AppendBinary
var _ func(_ *sketches.Histogram, b []byte) (err error) = (*sketches.Histogram).UnmarshalBinary
var _ = func(a, b sketches.Histogram) bool { return a == b }
var _ func(accuracy float64, quantiles ...float64) func() transforms.Combiner[int, sketches.Histogram, []float64] = sketches.Quantiles[int]
var _ sketches.Registers
var _ func(_ *sketches.Registers, b []byte) ([]byte, error) = (*sketches.Registers).AppendBinary
var _ func(_ *sketches.Registers, b []byte) error = (*sketches.Registers).UnmarshalBinary
var _ = func(a, b sketches.Registers) bool { return a == b }
