//go:build !amd64

package csvio

// vectorizedFieldOffsets is implemented only for amd64. Its result makes the parser use appendFieldOffsets.
func vectorizedFieldOffsets(offsets []int, record []byte, comma, quote byte) int { return -1 }
