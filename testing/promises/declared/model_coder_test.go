package declared

// What 15d1c06 offered in package model/coder.

import (
	"github.com/millrace/millrace/model/coder"
	"reflect"
)

var _ func(t reflect.Type) error = coder.Check
var _ func(t reflect.Type) error = coder.CheckKey
var _ coder.Coder[string]
var _ func(*coder.Coder[string]) reflect.Type = (*coder.Coder[string]).Type
var _ func(*coder.Coder[string]) *coder.Schema = (*coder.Coder[string]).Schema
var _ func(_ *coder.Coder[string], dst []byte, v *string) ([]byte, error) = (*coder.Coder[string]).Append
var _ func(_ *coder.Coder[string], src []byte, v *string) (rest []byte, err error) = (*coder.Coder[string]).Decode
var _ func(_ *coder.Coder[string], v *string) uint64 = (*coder.Coder[string]).Hash
var _ func(_ *coder.Coder[string], stored *coder.Schema, later ...*coder.Schema) (*coder.Migration[string], error) = (*coder.Coder[string]).From
var _ func(stored *coder.Schema, current *coder.Schema) []coder.Difference = coder.Compare
var _ coder.Difference
var _ func(coder.Difference) string = coder.Difference.String
var _ = func(a, b coder.Difference) bool { return a == b }
var _ = func(x coder.Difference) coder.Difference {
	var f0 string = x.Path
	var f1 coder.DifferenceKind = x.Kind
	var f2 string = x.Stored
	var f3 string = x.Current
	return coder.Difference{Path: f0, Kind: f1, Stored: f2, Current: f3}
}
var _ coder.DifferenceKind
var _ func(coder.DifferenceKind) string = coder.DifferenceKind.String
var _ = func(x uint8) coder.DifferenceKind { return coder.DifferenceKind(x) }
var _ coder.DifferenceKind = coder.FieldAdded
var _ = map[bool]int{false: 0, coder.FieldAdded == 1: 1} // its value
var _ coder.DifferenceKind = coder.FieldMoved
var _ = map[bool]int{false: 0, coder.FieldMoved == 3: 1} // its value
var _ coder.DifferenceKind = coder.FieldRemoved
var _ = map[bool]int{false: 0, coder.FieldRemoved == 2: 1} // its value
var _ func() (*coder.Coder[string], error) = coder.For[string]
var _ func() (*coder.Coder[string], error) = coder.ForKey[string]
var _ func(t reflect.Type) (*coder.Untyped, error) = coder.ForKeyType
var _ func(t reflect.Type) (*coder.Untyped, error) = coder.ForType
var _ func() (func(*string) uint64, error) = coder.HashOf[string]
var _ coder.DifferenceKind = coder.Incompatible
var _ = map[bool]int{false: 0, coder.Incompatible == 6: 1} // its value
var _ coder.Migration[string]
var _ func(*coder.Migration[string]) []coder.Difference = (*coder.Migration[string]).Changes
var _ func(_ *coder.Migration[string], src []byte, v *string) (rest []byte, err error) = (*coder.Migration[string]).Decode
var _ = func(a, b coder.Migration[string]) bool { return a == b }
var _ coder.MigrationError
var _ func(*coder.MigrationError) string = (*coder.MigrationError).Error
var _ = func(x coder.MigrationError) coder.MigrationError {
	var f0 bool = x.Key
	var f1 []coder.Difference = x.Refused
	return coder.MigrationError{Key: f0, Refused: f1}
}
var _ coder.DifferenceKind = coder.Narrowed
var _ = map[bool]int{false: 0, coder.Narrowed == 5: 1} // its value
var _ coder.Refusal
var _ = func(a, b coder.Refusal) bool { return a == b }
var _ = func(x coder.Refusal) coder.Refusal {
	var f0 string = x.Path
	var f1 string = x.What
	var f2 string = x.Fix
	return coder.Refusal{Path: f0, What: f1, Fix: f2}
}
var _ coder.RefusedError
var _ func(*coder.RefusedError) string = (*coder.RefusedError).Error
var _ = func(x coder.RefusedError) coder.RefusedError {
	var f0 reflect.Type = x.Type
	var f1 bool = x.Key
	var f2 []coder.Refusal = x.Refused
	return coder.RefusedError{Type: f0, Key: f1, Refused: f2}
}
var _ coder.Schema
var _ func(_ *coder.Schema, other *coder.Schema) bool = (*coder.Schema).Equal
var _ func(*coder.Schema) string = (*coder.Schema).String
var _ func(*coder.Schema) ([]byte, error) = (*coder.Schema).MarshalText
var _ func(_ *coder.Schema, text []byte) error = (*coder.Schema).UnmarshalText
var _ = func(a, b coder.Schema) bool { return a == b }
var _ coder.Untyped
var _ func(*coder.Untyped) reflect.Type = (*coder.Untyped).Type
var _ func(*coder.Untyped) *coder.Schema = (*coder.Untyped).Schema
var _ func(_ *coder.Untyped, dst []byte, v any) ([]byte, error) = (*coder.Untyped).Append
var _ func(_ *coder.Untyped, src []byte, v any) (rest []byte, err error) = (*coder.Untyped).Decode
var _ func(_ *coder.Untyped, v any) uint64 = (*coder.Untyped).Hash
var _ func(_ *coder.Untyped, stored *coder.Schema, later ...*coder.Schema) (*coder.UntypedMigration, error) = (*coder.Untyped).From
var _ = func(a, b coder.Untyped) bool { return a == b }
var _ coder.UntypedMigration
var _ func(*coder.UntypedMigration) []coder.Difference = (*coder.UntypedMigration).Changes
var _ func(_ *coder.UntypedMigration, src []byte, v any) (rest []byte, err error) = (*coder.UntypedMigration).Decode
var _ coder.DifferenceKind = coder.Widened
var _ = map[bool]int{false: 0, coder.Widened == 4: 1} // its value
