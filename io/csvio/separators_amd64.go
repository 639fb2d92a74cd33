package csvio

// vectorizedFieldOffsets stores in offsets the position after each comma in record, and returns their number. It
// returns -1 if the record has a quote or is shorter than vectorBytes, or if offsets has fewer than vectorBytes
// elements to spare. It uses SSE2, which every amd64 CPU has.
//
//go:noescape
func vectorizedFieldOffsets(offsets []int, record []byte, comma, quote byte) int
