// Package patterns implements transforms.MatchPattern. An [Operator] buffers the values of a key until the watermark passes
// them, and numbers them in timestamp order. The matcher, which is not generic, advances the partial matches by those numbers.
//
// Invariant: a match is emitted only when no later value can change it. A key retains every value since the start of its
// oldest partial match. The names of patternState and of the types in it are stored in checkpoints.
package patterns
