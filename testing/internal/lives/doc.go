// Package lives tests whole lives of programs. A program runs, stops or is killed, and goes
// on from its state: as the same version or as another, with the same input or with other input.
//
// It has only tests. They start pipelines through package millrace, as a user's program does.
// The invariant that they check: such a life commits the same output as an undisturbed run,
// or the program is refused before it changes anything.
package lives
