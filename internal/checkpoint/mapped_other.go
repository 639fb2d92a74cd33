//go:build !unix

package checkpoint

// allocate returns n bytes of zeros, and the function that frees them.
func allocate(n int) (b []byte, free func()) { return make([]byte, n), func() {} }
