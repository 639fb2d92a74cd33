package scripted

import "encoding/json"

// A Field is a column or a struct field that takes the value of a JSON key.
type Field struct {
	Name string
	// Takes reports whether a key matches the field, and Fits whether the field could hold a value.
	Takes func(key string) bool
	Fits  func(value json.RawMessage) bool
	// IsOptional is set if the program has declared that records may lack the field. IsExempt is set if the program does not
	// need its key.
	IsOptional, IsExempt bool
}
