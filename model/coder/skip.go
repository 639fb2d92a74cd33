package coder

// This file skips encoded values using only their schema, for fields that were removed from a struct.

// skipFuncFor returns a function that skips a stored value.
func (b *migrator) skipFuncFor(n *schemaNode) skipFunc {
	if known, ok := b.skipFuncs[n]; ok {
		return func(src []byte, depth int) ([]byte, error) {
			if depth >= maxDepth {
				return nil, errTooDeep
			}
			return (*known)(src, depth+1)
		}
	}
	skip := new(skipFunc)
	b.skipFuncs[n] = skip
	*skip = b.skipByKind(n)
	return *skip
}

func (b *migrator) skipByKind(n *schemaNode) skipFunc {
	switch n.kind {
	case kindBool:
		return func(src []byte, _ int) ([]byte, error) {
			_, rest, err := readBool(src)
			return rest, err
		}
	case kindFloat32, kindFloat64, kindComplex64, kindComplex128:
		return skipRaw(b.minSize(n))
	case kindString, kindBinary:
		return func(src []byte, _ int) ([]byte, error) {
			size, rest, err := readCheckedLength(src)
			if err != nil {
				return nil, err
			}
			return rest[size:], nil
		}
	case kindBytes, kindProto:
		return func(src []byte, _ int) ([]byte, error) {
			size, rest, err := readNilableLen(src, 1)
			if err != nil || size < 0 {
				return rest, err
			}
			return rest[size:], nil
		}
	case kindTime:
		return skipRepeated(3, skipVarint)
	case kindPointer:
		elem := b.skipFuncFor(n.elem)
		return func(src []byte, depth int) ([]byte, error) {
			set, rest, err := readBool(src)
			if err != nil || !set {
				return rest, err
			}
			return elem(rest, depth)
		}
	case kindSlice:
		return skipCountPrefixed(b.minSize(n.elem), b.skipFuncFor(n.elem))
	case kindArray:
		switch {
		case n.length == 0 || b.minSize(n.elem) == 0:
			return skipRaw(0)
		case n.elem.kind == kindUint8:
			return skipRaw(n.length)
		}
		return skipRepeated(n.length, b.skipFuncFor(n.elem))
	case kindMap:
		key, value := b.skipFuncFor(n.key), b.skipFuncFor(n.elem)
		return skipCountPrefixed(clampToInt(uint64(b.minSize(n.key))+uint64(b.minSize(n.elem))), func(src []byte, depth int) ([]byte, error) {
			src, err := key(src, depth)
			if err != nil {
				return nil, err
			}
			return value(src, depth)
		})
	case kindStruct:
		fields := make([]skipFunc, len(n.fields))
		for i, f := range n.fields {
			fields[i] = b.skipFuncFor(f.node)
		}
		return func(src []byte, depth int) ([]byte, error) {
			var err error
			for i, skip := range fields {
				if src, err = skip(src, depth); err != nil {
					return nil, wrapWithField(n.fields[i].name, err)
				}
			}
			return src, nil
		}
	default: // integers
		return skipVarint
	}
}

func skipVarint(src []byte, _ int) ([]byte, error) {
	_, rest, err := uvarint(src)
	return rest, err
}

func skipRaw(n int) skipFunc {
	return func(src []byte, _ int) ([]byte, error) {
		if len(src) < n {
			return nil, errTruncated
		}
		return src[n:], nil
	}
}

func skipRepeated(n int, elem skipFunc) skipFunc {
	return func(src []byte, depth int) ([]byte, error) {
		var err error
		for range n {
			if src, err = elem(src, depth); err != nil {
				return nil, err
			}
		}
		return src, nil
	}
}

// skipCountPrefixed skips a count followed by that many elements, each of the given minimum size.
func skipCountPrefixed(minSize int, elem skipFunc) skipFunc {
	return func(src []byte, depth int) ([]byte, error) {
		n, src, err := readNilableLen(src, minSize)
		if err != nil || n < 0 || minSize == 0 {
			return src, err
		}
		for i := range n {
			if src, err = elem(src, depth); err != nil {
				return nil, wrapWithIndex(i, err)
			}
		}
		return src, nil
	}
}
