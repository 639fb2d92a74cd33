// Package lifecycle tests the full lifecycle of programs. A program runs, is stopped or killed, and resumes from its
// state, possibly as a different version or with different input.
//
// The package contains only tests, which start pipelines through package millrace as a user's program would. They
// check this invariant: the program either commits the same output as an uninterrupted job, or is rejected before it
// changes anything.
package lifecycle
