package jsonio

import (
	"bytes"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

// This file lets most rows skip the second parse that RefuseMissing needs. Rows are decoded into zeroed memory, so a
// non-zero field must have been present.

// A fieldMemoryRange is the byte range of a field within a row's memory.
type fieldMemoryRange struct{ from, to uintptr }

// requiredFieldRanges returns the memory ranges of the required fields of struct s, which is at the given offset in the
// row. The result ok is false if the ranges do not cover all required fields, because a list, map or optional field may
// contain another struct.
func requiredFieldRanges(s *jsondecode.Shape, offset uintptr) (spans []fieldMemoryRange, ok bool) {
	for _, f := range s.Fields {
		if (f.Optional || f.Kind != jsondecode.Struct) && mayHaveStruct(f.Shape) {
			return nil, false
		}
		if f.Optional {
			continue
		}
		t, from := s.Type, offset
		for _, i := range f.Index { // the path has no pointer, because a field behind a pointer is optional
			t, from = t.Field(i).Type, from+t.Field(i).Offset
		}
		spans = append(spans, fieldMemoryRange{from, from + t.Size()})
		if f.Kind == jsondecode.Struct {
			inner, ok := requiredFieldRanges(f.Shape, from)
			if !ok {
				return nil, false
			}
			spans = append(spans, inner...)
		}
	}
	return spans, true
}

// mayHaveStruct reports whether s is or may contain a struct. It descends only one list or map level, because types may be
// recursive.
func mayHaveStruct(s *jsondecode.Shape) bool {
	return s.Kind == jsondecode.Struct || s.Elem != nil && (s.Elem.Kind == jsondecode.Struct || s.Elem.Elem != nil)
}

// hasAllRequiredFields is a fast check that the row decoded from b has no missing field and no null. A false result is
// inconclusive.
func (d *decoder) hasAllRequiredFields(b []byte) bool {
	if d.requiredRanges == nil || d.rowMemory == nil {
		return false
	}
	for _, s := range d.requiredRanges {
		if allZero(d.rowMemory[s.from:s.to]) {
			return false
		}
	}
	return !bytes.Contains(b, []byte("null"))
}

func allZero(memory []byte) bool {
	for _, b := range memory {
		if b != 0 {
			return false
		}
	}
	return true
}
