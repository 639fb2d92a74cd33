// Package fields encodes and decodes fields in the format of package coder. Spilled keys are encoded constantly, so
// the operators use these functions directly for speed. Their saved structs still define the schemas, and a
// test checks that the bytes match.
package fields
