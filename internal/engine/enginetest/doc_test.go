// Package enginetest tests the engine through pipelines of transforms.
//
// It is separate from package engine, which has tests of its unexported parts. If both kinds of tests shared a directory,
// go test would compile package transforms and every operator package again for that test binary.
package enginetest
