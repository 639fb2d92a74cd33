package parquetio

import (
	"fmt"
	"io"
	"slices"
	"sync"
)

// A byteRange is a half-open byte range of a file.
type byteRange struct{ from, to int64 }

func (r byteRange) contains(s byteRange) bool { return r.from <= s.from && s.to <= r.to }

// A cachedReader reads a file and caches byte ranges, to serve the many small reads that parquet-go makes.
type cachedReader struct {
	source io.ReaderAt
	cached []cachedRange
	// lastIOErr is the last I/O error, as opposed to a decoding error.
	lastIOErr error
}

type cachedRange struct {
	byteRange
	bytes []byte
}

// rangeBuffers holds unused buffers for cached ranges, as *[]byte. Every row group needs several large ones.
var rangeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// prefetch replaces the cached ranges with spans. It recycles the buffers of ranges that contain none of the spans.
func (p *cachedReader) prefetch(spans []byteRange) error {
	p.cached = slices.DeleteFunc(p.cached, func(old cachedRange) bool {
		unused := !slices.ContainsFunc(spans, old.contains)
		if unused {
			rangeBuffers.Put(&old.bytes)
		}
		return unused
	})
	for _, s := range spans {
		if slices.ContainsFunc(p.cached, func(c cachedRange) bool { return c.contains(s) }) {
			continue
		}
		size := int(s.to - s.from)
		b := slices.Grow((*rangeBuffers.Get().(*[]byte))[:0], size)[:size]
		if n, err := p.ReadAt(b, s.from); n < len(b) {
			return fmt.Errorf("reading bytes %d to %d: %w", s.from, s.to, err)
		}
		p.cached = append(p.cached, cachedRange{s, b})
	}
	return nil
}

func (p *cachedReader) ReadAt(b []byte, at int64) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	for _, h := range p.cached {
		if h.from <= at && at+int64(len(b)) <= h.to {
			return copy(b, h.bytes[at-h.from:]), nil
		}
	}
	n, err := p.source.ReadAt(b, at)
	if err != nil && err != io.EOF {
		p.lastIOErr = err
	}
	return n, err
}
