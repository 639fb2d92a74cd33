package coder

import "reflect"

// ForRows is like [ForType] for a slice that is decoded repeatedly. Its Decode reuses the slice's capacity, so the
// caller must not retain references to the elements.
func ForRows(t reflect.Type) (*Untyped, error) {
	u, err := ForType(t)
	if err != nil || u.codec.node.kind != kindSlice {
		return u, err
	}
	elem, err := codecOf(codecRequest{t.Elem(), asValue})
	if err != nil {
		return nil, err
	}
	clone := *u
	clone.codec = &codec{enc: u.codec.enc, dec: decodeSlice(elem, t, true)}
	return &clone, nil
}
