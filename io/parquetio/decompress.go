package parquetio

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

// A boundedCodec limits decompressed output to the size that the page header declares; a pageChecker has already
// validated that size. The parquet-go library passes a buffer of that size, but its built-in codecs would grow the
// buffer without limit.
type boundedCodec struct {
	compress.Codec
	decode func(dst, src []byte) ([]byte, error)
}

func (c boundedCodec) Decode(dst, src []byte) ([]byte, error) {
	if len(src) == 0 { // a version 2 page with only nulls
		return dst[:0], nil
	}
	return c.decode(dst[:len(dst):len(dst)], src)
}

var errPageOverflow = errors.New("a page decompresses to more bytes than its header declares")

var boundedCodecs = []compress.Codec{
	boundedCodec{&parquet.Snappy, decodeSnappy},
	boundedCodec{&parquet.Zstd, decodeZstd},
	boundedCodec{&parquet.Gzip, decodeGzip},
	boundedCodec{&parquet.Brotli, func(dst, src []byte) ([]byte, error) { return readAllInto(dst, brotli.NewReader(bytes.NewReader(src))) }},
	boundedCodec{&parquet.Lz4Raw, decodeLZ4},
	boundedCodec{parquet.LookupCompressionCodec(format.Lz4), decodeLegacyLZ4},
}

func decodeSnappy(dst, src []byte) ([]byte, error) {
	if n, err := snappy.DecodedLen(src); err == nil && n > len(dst) {
		return nil, errPageOverflow
	}
	return parquet.Snappy.Decode(dst, src)
}

var zstdDecoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecodeAllCapLimit(true))
})

func decodeZstd(dst, src []byte) ([]byte, error) {
	decoder, err := zstdDecoder()
	if err != nil {
		return nil, err
	}
	if dst, err = decoder.DecodeAll(src, dst[:0]); errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return nil, errPageOverflow
	}
	return dst, err
}

var gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}

func decodeGzip(dst, src []byte) ([]byte, error) {
	z := gzipReaders.Get().(*gzip.Reader)
	defer gzipReaders.Put(z)
	if err := z.Reset(bytes.NewReader(src)); err != nil {
		return nil, err
	}
	return readAllInto(dst, z)
}

// readAllInto reads all of r, which must fit in dst.
func readAllInto(dst []byte, r io.Reader) ([]byte, error) {
	var excess [1]byte
	for n := 0; ; {
		into := dst[n:]
		if len(into) == 0 {
			into = excess[:]
		}
		read, err := r.Read(into)
		switch n += read; {
		case n > len(dst):
			return nil, errPageOverflow
		case err == io.EOF:
			return dst[:n], nil
		case err != nil:
			return nil, err
		}
	}
}

func decodeLZ4(dst, src []byte) ([]byte, error) {
	n, err := lz4.UncompressBlock(src, dst)
	if err != nil {
		return nil, err
	}
	return dst[:n], nil
}

// decodeLegacyLZ4 decodes the deprecated LZ4 codec, which has two variants. Hadoop prefixes each block with its
// decompressed and compressed lengths. Older versions of Arrow write a single block without a prefix.
func decodeLegacyLZ4(dst, src []byte) ([]byte, error) {
	n := 0
	for rest := src; len(rest) > 0; {
		if len(rest) < 8 || int64(binary.BigEndian.Uint32(rest[4:])) > int64(len(rest)-8) {
			return decodeLZ4(dst, src)
		}
		want, block := binary.BigEndian.Uint32(rest), rest[8:][:binary.BigEndian.Uint32(rest[4:])]
		decoded, err := decodeLZ4(dst[n:], block)
		if err != nil || int64(len(decoded)) != int64(want) {
			return decodeLZ4(dst, src)
		}
		n, rest = n+len(decoded), rest[8+len(block):]
	}
	return dst[:n], nil
}
