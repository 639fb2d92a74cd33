// Package splitmix implements the hash for integer keys. It determines the key group in saved state, so it must
// never change.
package splitmix

// Hash applies one step of SplitMix64, a bijection on 64-bit integers.
func Hash(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// Invert returns the integer that has the given [Hash].
func Invert(hash uint64) uint64 {
	x := (hash ^ hash>>31 ^ hash>>62) * 0x319642b2d24d8ec3
	x = (x ^ x>>27 ^ x>>54) * 0x96de1b173f119089
	return (x ^ x>>30 ^ x>>60) - 0x9e3779b97f4a7c15
}
