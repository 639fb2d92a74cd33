package engine

// CommonPrefixSuffixLen returns the number of leading and trailing bytes that two encoded rows have in common.
//
// The result measures similarity when matching a retraction to a stored row. A retraction is recomputed by the current
// code, so after an upgrade it may differ from the row that the previous version stored. Such a retraction is matched
// by timestamp. If several rows of the key have that timestamp, the most similar row is chosen, because an upgrade
// usually changes only a few fields and not the identifying ones.
func CommonPrefixSuffixLen(a, b []byte) (n int) {
	for ; len(a) > 0 && len(b) > 0 && a[0] == b[0]; a, b = a[1:], b[1:] {
		n++
	}
	for ; len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1]; a, b = a[:len(a)-1], b[:len(b)-1] {
		n++
	}
	return n
}
