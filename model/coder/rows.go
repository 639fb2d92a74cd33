package coder

import "reflect"

// ForRows is [ForType] for a slice that is decoded again and again. Its Decode overwrites the elements that the slice has
// room for, so nothing else may refer to them.
func ForRows(t reflect.Type) (*Untyped, error) {
	u, err := ForType(t)
	if err != nil || u.codec.node.kind != kindSlice {
		return u, err
	}
	elem, err := codecOf(request{t.Elem(), asValue})
	if err != nil {
		return nil, err
	}
	of := *u
	of.codec = &codec{enc: u.codec.enc, dec: decodeSlice(elem, t, true)}
	return &of, nil
}
