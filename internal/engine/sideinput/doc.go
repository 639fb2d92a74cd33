// Package sideinput has the engine's operator for transforms with side inputs. Start with [SideSpec]. Each task keeps a
// [Replica] of every side input, and one task checkpoints it for all.
//
// Invariant: a main input element is processed only when the matching window of every side input is ready. Until then it is
// part of the state, and holds the watermark.
package sideinput
