// Package declared names all that users could name at 15d1c06, with its exact type: a file for each package. The
// compiler is the test.
//
// The invariant: no declaration here is changed or removed. One that stops compiling is a user's program that does.
package declared
