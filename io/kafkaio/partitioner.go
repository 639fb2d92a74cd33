package kafkaio

import (
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Partitioner chooses a record's partition from its key. Kafka clients have different defaults. All producers of a
// topic must use the same one, or the records of a key are spread over several partitions.
//
// Records without a key may go to any partition.
type Partitioner uint8

const (
	// Murmur2 is the default of Kafka's Java clients, and so of Kafka Streams and Kafka Connect.
	Murmur2 Partitioner = iota
	// CRC32 is the default of librdkafka, which calls it consistent_random. Most clients for C, C++, Python, .NET, PHP
	// and Rust are built on librdkafka, as is confluent-kafka-go.
	CRC32
	// FNV1a is the default of Sarama, a client for Go. librdkafka calls it fnv1a_random.
	FNV1a
)

func (p Partitioner) String() string {
	switch p {
	case Murmur2:
		return "murmur2"
	case CRC32:
		return "CRC-32"
	case FNV1a:
		return "FNV-1a"
	}
	return fmt.Sprintf("Partitioner(%d)", uint8(p))
}

// hashFunc returns the function that maps a key to one of n partitions, or nil for the client's default.
func (p Partitioner) hashFunc() kgo.PartitionerHasher {
	switch p {
	case CRC32:
		return func(key []byte, n int) int { return int(crc32.ChecksumIEEE(key) % uint32(n)) }
	case FNV1a:
		return kgo.SaramaCompatHasher(fnv1a)
	}
	return nil
}

// fnv1a computes the same hash as package hash/fnv without allocating.
func fnv1a(key []byte) uint32 {
	h := uint32(2166136261)
	for _, b := range key {
		h = (h ^ uint32(b)) * 16777619
	}
	return h
}

// clientOption returns the client's option for p.
func (p Partitioner) clientOption() kgo.Opt {
	const switchAfter = 64 << 10 // bytes of keyless records per partition, as in the client's default
	return kgo.RecordPartitioner(kgo.UniformBytesPartitioner(switchAfter, true, true, p.hashFunc()))
}
