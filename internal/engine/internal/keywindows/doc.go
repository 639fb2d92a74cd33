// Package keywindows keeps the open windows of each key, for packages aggregation and dofn. It allocates, orders and merges
// windows, and checkpoints a large key as a journal of changes. The operator, an [Owner], keeps the contents of the windows.
//
// Invariant: the windows of a key are sorted by start and end, and a window does not move while it is open.
package keywindows
