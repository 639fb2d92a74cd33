package source

// As finds an optional interface, such as [Growing] or [Clocked], on a source or reader v or on anything that v
// wraps.
//
// A wrapper exposes the wrapped value through a method "Unwrap() any", so that it need not forward each interface. A
// wrapper that changes split positions must implement [Movable], [Growing] and [Acknowledging] itself.
func As[I any](v any) (found I, ok bool) {
	for v != nil {
		if found, ok = v.(I); ok {
			return found, true
		}
		w, isWrapper := v.(interface{ Unwrap() any })
		if !isWrapper {
			break
		}
		v = w.Unwrap()
	}
	return found, false
}
