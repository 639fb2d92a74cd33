package filesink

import (
	"context"
	"hash/crc32"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/io/compression"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Body writes one file from encoded rows, for formats with additional structure, such as columns or a footer. It
// is used by one goroutine at a time. If the file is abandoned, no further method is called.
type Body interface {
	// Write receives one or more complete rows from the [Encoder]. It must not retain them.
	io.Writer
	// Size estimates the file size if it ended now, for comparison with MaxFileBytes.
	Size() int64
	// End writes the rest of the file.
	End() error
}

// A plainBody is the Body of a file that consists only of its rows.
type plainBody struct {
	w    io.Writer
	size int64
}

func (r *plainBody) Write(b []byte) (int, error) {
	r.size += int64(len(b))
	return r.w.Write(b)
}

func (r *plainBody) Size() int64 { return r.size }
func (r *plainBody) End() error  { return nil }

// A partFile is a file that is being written.
type partFile struct {
	name           string
	body           Body
	compressor     compressor // nil if uncompressed
	compressorPool *sync.Pool // the compressor's pool
	fileWriter     checksumWriter
}

type compressor interface {
	io.WriteCloser
	Reset(io.Writer)
}

// Compressors are pooled because each takes a megabyte or more and there may be one file per key.
var compressors = map[compression.Format]*sync.Pool{
	compression.Gzip: {New: func() any { return gzip.NewWriter(nil) }},
	compression.Zstd: {New: func() any {
		z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true))
		if err != nil {
			panic(err) // the options are valid
		}
		return z
	}},
}

// A PartitionedBody is a Body whose content depends on the directory of its file.
type PartitionedBody interface {
	// SetDirectory is called before the first Write. Its argument is the file's directory, relative to the sink's output
	// directory, and is "" or ends in a slash.
	SetDirectory(directory string)
}

// begin prepares the part file to receive rows.
func (p *partFile) begin(s *Files, directory string) (err error) {
	var to io.Writer = &p.fileWriter
	if p.compressorPool = compressors[s.compression()]; p.compressorPool != nil {
		p.compressor = p.compressorPool.Get().(compressor)
		p.compressor.Reset(to)
		to = p.compressor
	}
	if s.Begin == nil {
		p.body = &plainBody{w: to}
	} else if p.body, err = s.Begin(to); err != nil {
		return err
	}
	if body, ok := p.body.(PartitionedBody); ok {
		body.SetDirectory(directory)
	}
	return nil
}

// finish makes the part file durable under its temporary name.
func (p *partFile) finish(ctx context.Context) error {
	if err := p.body.End(); err != nil {
		return err
	}
	if p.compressor != nil {
		if err := p.compressor.Close(); err != nil {
			return err
		}
		p.compressorPool.Put(p.compressor)
		p.compressor = nil
	}
	return p.fileWriter.file.finish(ctx)
}

// A checksumWriter tracks the size and checksum of the data written to a file.
type checksumWriter struct {
	file     pendingFile
	size     int64
	checksum uint32
}

func (c *checksumWriter) Write(b []byte) (int, error) {
	n, err := c.file.Write(b)
	c.size += int64(n)
	c.checksum = crc32.Update(c.checksum, castagnoli, b[:n])
	return n, err
}
