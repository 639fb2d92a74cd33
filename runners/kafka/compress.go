package kafka

import (
	"bytes"
	"sync"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
)

// lz4BatchCompressor compresses batches with LZ4 as the Java producer does: in 64 kB blocks, and without a checksum,
// because the batch has one. The client's default 4 MB blocks cost each writer and reader that much memory, plus a
// copy.
type lz4BatchCompressor struct{}

var (
	lz4WriterPool     = sync.Pool{New: func() any { return lz4.NewWriter(nil) }}
	lz4CompressorPool = sync.Pool{New: func() any { return new(lz4.Compressor) }}
)

// Compress implements [kgo.Compressor]. After an error, the client sends the batch uncompressed.
func (lz4BatchCompressor) Compress(dst *bytes.Buffer, src []byte, _ ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	if isIncompressible(src) {
		return src, kgo.CodecNone
	}
	w := lz4WriterPool.Get().(*lz4.Writer)
	defer lz4WriterPool.Put(w)
	w.Reset(dst)
	if w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)) != nil {
		return nil, kgo.CodecError
	}
	if _, err := w.Write(src); err != nil || w.Close() != nil {
		return nil, kgo.CodecError
	}
	return dst.Bytes(), kgo.CodecLz4
}

// isIncompressible reports whether a batch would shrink by less than an eighth, judging by a sample from its middle.
// Such a small saving is not worth the CPU time of the worker and the broker.
func isIncompressible(batch []byte) bool {
	const sampleBytes = 4 << 10
	if len(batch) < 2*sampleBytes {
		return false
	}
	c := lz4CompressorPool.Get().(*lz4.Compressor)
	defer lz4CompressorPool.Put(c)
	var compressed [sampleBytes - sampleBytes/8]byte
	n, err := c.CompressBlock(batch[(len(batch)-sampleBytes)/2:][:sampleBytes], compressed[:])
	return n == 0 || err != nil
}
