// Package intervaljoin has the engine's operator that joins elements of one key that are close in event time.
//
// Invariant: an element is kept until the watermark shows that no on-time element of the other input can match it.
package intervaljoin
