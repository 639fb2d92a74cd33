package backend

import (
	"math/bits"

	"github.com/millrace/millrace/internal/state/bytetable"
)

// A bloomFilter approximates the set of key hashes that a table has evicted, so that lookups of most other keys need
// no read.
//
// It grows as a chain of filters, each as large as all earlier ones combined. All bits of a hash are in one word.
type bloomFilter struct {
	bitArrays [][]uint64
	keyCount  int  // number of keys added
	capacity  int  // number of keys that the chain can hold
	disabled  bool // the filter is disabled and matches every key
}

const (
	// bloomKeysPerWord gives each filter in the chain a false positive rate of about 1%.
	bloomKeysPerWord = 5
	wordBytes        = 8
)

// bloomProbe returns the word and bit mask for a hash in one filter of the chain.
func bloomProbe(link []uint64, hash uint64) (word *uint64, mask uint64) {
	hash = remixHash(hash)
	at, _ := bits.Mul64(hash, uint64(len(link)))
	return &link[at], 1<<(hash>>6&63) | 1<<(hash>>12&63) | 1<<(hash>>18&63) | 1<<(hash>>24&63) | 1<<(hash>>30&63)
}

func (f *bloomFilter) mayContain(hash uint64) bool {
	for _, link := range f.bitArrays {
		if word, mask := bloomProbe(link, hash); *word&mask == mask {
			return true
		}
	}
	return f.disabled
}

func (f *bloomFilter) bytes() int64 { return int64(f.capacity / bloomKeysPerWord * wordBytes) }

// add adds a hash. The first filter is sized for expected keys. If the chain would grow by more than maxBytes, the
// filter is disabled.
func (f *bloomFilter) add(hash uint64, expected int, maxBytes int64) {
	if f.mayContain(hash) {
		return
	}
	if f.keyCount == f.capacity {
		words := f.capacity / bloomKeysPerWord
		if words == 0 { // cap the size: the estimate may be far too high, and other tables need filters too
			words = 1 + min(expected/bloomKeysPerWord, int(max(0, maxBytes)/wordBytes/4))
		}
		if available := int(maxBytes / wordBytes); 2*available >= words {
			words = min(words, available)
		} else {
			*f = bloomFilter{disabled: true}
			return
		}
		f.bitArrays, f.capacity = append(f.bitArrays, make([]uint64, words)), f.capacity+words*bloomKeysPerWord
	}
	word, mask := bloomProbe(f.bitArrays[len(f.bitArrays)-1], hash)
	*word |= mask
	f.keyCount++
}

// prefetch loads the filter words for the given hashes into the CPU caches.
func (f *bloomFilter) prefetch(hashes []uint64) (checksum int) {
	for _, link := range f.bitArrays {
		for _, hash := range hashes {
			word, _ := bloomProbe(link, hash)
			checksum += int(*word)
		}
	}
	return checksum
}

// remixHash scrambles a key's hash, so that the result is not correlated with the key's group. It uses only the
// bits that a compressed entry keeps.
func remixHash(hash uint64) uint64 {
	hash = bytetable.ShortHash(hash)
	return (hash ^ hash>>32) * 0x9E3779B97F4A7C15
}
