package main

import (
	"encoding/binary"
	"encoding/hex"
)

// mix is splitmix64, which is a bijection.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// random returns 63 bits, so that Java's signed remainder equals the unsigned one.
func random(seed uint64) uint64 { return mix(seed) >> 1 }

// randomText returns 16 hexadecimal digits per word. Different seeds give different texts.
func randomText(seed uint64, words int) string {
	text := make([]byte, 0, 128)
	var word [8]byte
	for range words {
		seed = mix(seed)
		binary.BigEndian.PutUint64(word[:], seed)
		text = hex.AppendEncode(text, word[:])
	}
	return string(text)
}

func hashText(hash uint64, text string) uint64 {
	for i := range len(text) {
		hash = hash*31 + uint64(text[i])
	}
	return mix(hash)
}
