package distributed

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/millrace/millrace/internal/runner/fnapi"
)

// Each Millrace key group is one key on the portable runner. Flink hashes keys into its own 128 or more key groups,
// which it assigns to tasks. With so few keys, plain hashing gives some tasks three times as many keys as other tasks.
// Each key therefore ends with a salt that is chosen to produce a particular hash.
//
// Jobs started by older versions have unsalted keys. A savepoint preserves its keys, so such jobs must continue to use
// unsalted keys. A bundle therefore emits the same kind of key that it received.

// unsaltedKeySize is the size of a plain key, and saltSize the size of the salt after it.
const (
	unsaltedKeySize = 2
	saltSize        = 7
)

// unsaltedKey returns the plain key of a key group: its number, without a salt.
func unsaltedKey(group int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(group)) }

// evenlySpreadKeys returns the encoded keys of key groups, evenly spread over Flink's tasks.
func evenlySpreadKeys(groups int) [][]byte {
	keys := make([][]byte, groups)
	for g := range keys {
		keys[g] = fnapi.AppendBytes(nil, appendSalt(unsaltedKey(g), targetFlinkKeyHash(g)))
	}
	return keys
}

// keyGroupOf returns the key group of a key without its length prefix.
func keyGroupOf(key []byte) (group int, err error) {
	if len(key) != unsaltedKeySize && len(key) != unsaltedKeySize+saltSize {
		return 0, fmt.Errorf("distributed: the portable runner sent the unknown key %x", key)
	}
	return int(binary.BigEndian.Uint16(key)), nil
}

// hasUnsaltedKey reports whether data starts with a length-prefixed plain key.
func hasUnsaltedKey(data []byte) bool { return len(data) > 0 && data[0] == unsaltedKeySize }

// targetFlinkKeyHash returns the desired hash for the key of key group i. Flink takes the hash modulo its own number of
// key groups, and gives each task a range of the results. That number is a power of two from 128 to 32768, unless
// max_parallelism overrides it. For every such power and every n, the hashes of the first n keys are evenly spread.
//
// Modulo 128, the hash is i with its bits reversed (the van der Corput sequence). Each higher bit of the hash is chosen
// to keep the spread even modulo the next power of two (a digital sequence). It is the XOR of the bits of i that a row
// of Pascal's triangle modulo 2 selects.
func targetFlinkKeyHash(i int) uint32 {
	at := uint32(bits.Reverse8(uint8(i)) >> 1)
	for row := range 8 {
		sum := 0
		for n := range bits.Len(uint(i)) {
			if n&row == 0 {
				sum ^= i >> n & 1
			}
		}
		at |= uint32(sum) << (7 + row)
	}
	return at
}

// appendSalt appends a salt to key such that Flink hashes the result to hash.
//
// Flink stores the encoded key in a Java ByteBuffer and applies a murmur hash to the buffer's hash code. The hash code
// is a polynomial in 31 in which the last byte has the highest power. The salt is therefore the value that remains
// after subtracting the key's contribution, written in base 31.
func appendSalt(key []byte, hash uint32) []byte {
	inverse := modularInverse(31)
	code := invertMurmurHash(hash)
	encoded := fnapi.AppendBytes(nil, append(key[:len(key):len(key)], make([]byte, saltSize)...))
	for _, b := range encoded[:len(encoded)-saltSize] {
		code = (code - uint32(int8(b))) * inverse
	}
	first := uint32(1) // the hash code of an empty buffer
	for range saltSize {
		first *= 31
	}
	code -= first
	for range saltSize {
		key = append(key, byte(code%31))
		code /= 31
	}
	return key
}

// invertMurmurHash inverts Flink's MathUtils.murmurHash.
func invertMurmurHash(hash uint32) uint32 {
	h := hash
	h ^= h >> 16
	h *= modularInverse(0xc2b2ae35)
	h ^= h>>13 ^ h>>26
	h *= modularInverse(0x85ebca6b)
	h ^= h >> 16
	h ^= 4
	h = (h - 0xe6546b64) * modularInverse(5)
	h = bits.RotateLeft32(h, -13) * modularInverse(0x1b873593)
	return bits.RotateLeft32(h, -15) * modularInverse(0xcc9e2d51)
}

// modularInverse returns the inverse of an odd number modulo 1<<32. Each iteration doubles the number of correct bits.
func modularInverse(n uint32) uint32 {
	inverse := n // the lowest 3 bits are already correct
	for range 4 {
		inverse *= 2 - n*inverse
	}
	return inverse
}
