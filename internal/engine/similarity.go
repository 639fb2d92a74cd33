package engine

// CommonPrefixSuffixLen returns the number of leading and trailing bytes that two encoded rows have in common.
//
// A retraction is recomputed by the current code, so after an upgrade it may differ from the row that the previous version
// stored. It is then matched by its timestamp. Similarity breaks ties between rows of one key that share a timestamp: an
// upgrade usually changes a few fields and leaves the identifying ones alone.
func CommonPrefixSuffixLen(a, b []byte) (n int) {
	for ; len(a) > 0 && len(b) > 0 && a[0] == b[0]; a, b = a[1:], b[1:] {
		n++
	}
	for ; len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1]; a, b = a[:len(a)-1], b[:len(b)-1] {
		n++
	}
	return n
}
