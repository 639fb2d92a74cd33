package parquetio

import (
	"cmp"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/io/internal/wording"
)

// The parquet-go library allocates whatever sizes a footer or a page header declares, and recurses as deeply as they
// nest. A Go program cannot recover from running out of memory or stack, so this file checks footers and page headers
// before parquet-go decodes them.

const (
	defaultMaxRowBytes = 64 << 20
	// defaultMaxPageBytes exceeds DuckDB's page size of 100 MB. Most writers stay near 1 MiB.
	defaultMaxPageBytes = 256 << 20
	maxFooterBytes      = 128 << 20
	// maxFooterEntries limits schema elements, row groups and column chunks together. Each takes about 500 bytes of memory.
	maxFooterEntries   = 1_000_000
	maxSchemaDepth     = 100
	maxThriftDepth     = 32
	maxPageHeaderBytes = 16 << 20
	// maxDecimalBytes holds over 1,000 digits. Converting a longer number to text takes more than linear time.
	maxDecimalBytes = 512
)

// readLimits holds the configurable limits.
type readLimits struct {
	maxRowBytes, maxPageBytes int64
	language                  wording.Language
}

// An unsupportedError reports a file that exceeds a limit or needs a missing feature. It may well be valid.
type unsupportedError struct{ error }

func limitErrorf(format string, args ...any) error {
	return unsupportedError{fmt.Errorf(format, args...)}
}

func (l readLimits) rowTooLargeError(column string) error {
	return limitErrorf("row exceeds the limit of %d bytes at column %q; raise %s", l.maxRowBytes, column, l.language.Pick("MaxRowBytes, or remove the field from the struct", "max_record_bytes, or do not select the column"))
}

func (l readLimits) pageTooLargeError(values, size int64) error {
	return limitErrorf("a page of %s needs %d bytes of memory, and the limit is %d; raise %s, or write the file again with smaller pages", plural.Format(values, "value"), size, l.maxPageBytes, l.language.Pick("MaxPageBytes", "max_record_bytes"))
}

const footerLimitRemedy = "write the file again with fewer columns or larger row groups, or split it"

// readFooter returns the encoded footer, given the file's size and the footer's length. It leaves the footer in the
// read cache for parquet-go.
func readFooter(stored *cachedReader, size, length int64) ([]byte, error) {
	switch {
	case length > size-trailerBytes:
		return nil, fmt.Errorf("a footer of %d bytes does not fit in the file", length)
	case length > maxFooterBytes:
		return nil, limitErrorf("footer has %d bytes, which exceeds the limit of %d; %s", length, maxFooterBytes, footerLimitRemedy)
	}
	if err := stored.prefetch([]byteRange{{size - trailerBytes - length, size}}); err != nil {
		return nil, err
	}
	cached := stored.cached[0].bytes
	return cached[int64(len(cached))-trailerBytes-length : len(cached)-trailerBytes], nil
}

// checkFooter validates an encoded footer before the library decodes it.
func checkFooter(footer []byte) error {
	scan := thriftScanner{rest: footer}
	if err := scan.skip(thrift.STRUCT, 0); err != nil {
		return fmt.Errorf("reading the footer: %w", err)
	}
	if scan.entries > maxFooterEntries {
		return limitErrorf("footer lists %d columns, row groups and column chunks, which exceeds the limit of %d; %s", scan.entries, maxFooterEntries, footerLimitRemedy)
	}
	var m struct {
		Schema     []format.SchemaElement `thrift:"2,required"`
		Encryption *struct{}              `thrift:"8,optional"`
	}
	if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReaderFromBytes(footer)).Decode(&m); err != nil {
		return fmt.Errorf("reading the footer: %w", err)
	}
	if m.Encryption != nil {
		return errEncrypted
	}
	var open []int32 // remaining children of each enclosing group
	for _, e := range m.Schema {
		for len(open) > 0 && open[len(open)-1] <= 0 {
			open = open[:len(open)-1]
		}
		if len(open) > 0 {
			open[len(open)-1]--
		}
		if open = append(open, e.NumChildren.V); len(open) > maxSchemaDepth {
			return limitErrorf("columns are nested more than %d levels deep; write the file again with a flatter schema", maxSchemaDepth)
		}
	}
	return nil
}

// A pageChecker is the reader through which parquet-go reads one column chunk. It checks each page header in the bytes
// that it returns. Chunks are read sequentially, so an extra read is needed only if a header extends past the end of
// the requested bytes.
type pageChecker struct {
	*columnReader
	// uncheckedOffset is the offset of the first unchecked byte, and chunkEndOffset is the end of the chunk.
	uncheckedOffset, chunkEndOffset int64
	codec                           format.CompressionCodec
	// deltaPageHeader is the header of the delta-encoded page whose bytes are being accumulated in c.page, or nil.
	deltaPageHeader *format.PageHeader
	page, scratch   []byte
	// omitted has the data pages that are skipped. The offsets above are those of a chunk without these bytes.
	omitted byteRange
}

// readRemaining reads the chunk as if it lacked the omitted pages.
func (c *pageChecker) readRemaining(b []byte, at int64) (n int, err error) {
	if c.omitted.from == c.omitted.to {
		return c.fileReader.ReadAt(b, at)
	}
	if before := min(c.omitted.from-at, int64(len(b))); before > 0 {
		n, err = c.fileReader.ReadAt(b[:before], at)
		if n < int(before) {
			return n, err
		}
	}
	at += int64(n)
	after := b[n:][:max(0, min(int64(len(b)-n), c.chunkEndOffset-at))]
	read, err := c.fileReader.ReadAt(after, at+c.omitted.to-c.omitted.from)
	if err == nil && n+read < len(b) {
		err = io.EOF
	}
	return n + read, err
}

func (c *pageChecker) ReadAt(b []byte, at int64) (int, error) {
	n, err := c.readRemaining(b, at)
	for at <= c.uncheckedOffset && c.uncheckedOffset < min(at+int64(n), c.chunkEndOffset) {
		check := c.checkHeader
		if c.deltaPageHeader != nil {
			check = c.collectDeltaPage
		}
		if err := check(b[c.uncheckedOffset-at : n]); err != nil {
			return 0, err
		}
	}
	return n, err
}

// checkHeader checks the header of the page at c.uncheckedOffset, whose first bytes are head.
func (c *pageChecker) checkHeader(head []byte) error {
	scan := thriftScanner{rest: head}
	err := scan.skip(thrift.STRUCT, 0)
	for limit := min(c.chunkEndOffset-c.uncheckedOffset, maxPageHeaderBytes); err == io.ErrUnexpectedEOF && int64(len(head)) < limit; {
		if head, err = c.readBytes(c.uncheckedOffset, min(limit, 4*int64(len(head))+4096)); err != nil {
			return err
		}
		scan = thriftScanner{rest: head}
		err = scan.skip(thrift.STRUCT, 0)
	}
	var h format.PageHeader
	if head = head[:len(head)-len(scan.rest)]; err == nil {
		err = thrift.Unmarshal(new(thrift.CompactProtocol), head, &h)
	}
	if err != nil {
		return fmt.Errorf("invalid page header at byte %d: %v", c.uncheckedOffset, err) // not %w: an EOF would end the column
	}
	if h.CompressedPageSize < 0 || c.uncheckedOffset+int64(len(head))+int64(h.CompressedPageSize) > c.chunkEndOffset {
		return fmt.Errorf("the page at byte %d extends beyond its column chunk", c.uncheckedOffset)
	}
	values := pageValueCount(&h)
	width := int64(4) // size of an offset, a dictionary index or a small value
	if c.physical == format.FixedLenByteArray && !isDictionaryEncoded(&h) {
		width = max(width, int64(c.length))
	}
	if size := max(int64(h.CompressedPageSize), int64(h.UncompressedPageSize), values*width); size > c.limits.maxPageBytes {
		return c.limits.pageTooLargeError(values, size)
	}
	// If the average value exceeds the row limit, some value must exceed it, so fail without decompressing the page.
	const overhead = 4096
	if int64(h.UncompressedPageSize)/max(values, 1)-overhead > c.limits.maxRowBytes {
		return c.limits.rowTooLargeError(c.path)
	}
	c.uncheckedOffset += int64(len(head))
	if isDeltaEncoded(&h) {
		c.deltaPageHeader, c.page = &h, c.page[:0]
	} else {
		c.uncheckedOffset += int64(h.CompressedPageSize)
	}
	return nil
}

// collectDeltaPage accumulates the next bytes of a delta-encoded page, and checks the page once it is complete. That is
// early enough, because parquet-go cannot decode an incomplete page.
func (c *pageChecker) collectDeltaPage(b []byte) error {
	h := c.deltaPageHeader
	b = b[:min(len(b), int(h.CompressedPageSize)-len(c.page))]
	if c.page, c.uncheckedOffset = append(c.page, b...), c.uncheckedOffset+int64(len(b)); len(c.page) < int(h.CompressedPageSize) {
		return nil
	}
	c.deltaPageHeader = nil
	return c.checkDeltaPage(h, c.page, pageValueCount(h))
}

func pageValueCount(h *format.PageHeader) int64 {
	return int64(max(h.DataPageHeader.V.NumValues, h.DataPageHeaderV2.V.NumValues, h.DictionaryPageHeader.V.NumValues))
}

func (c *pageChecker) readBytes(at, length int64) ([]byte, error) {
	b := make([]byte, length)
	if n, err := c.readRemaining(b, at); n < len(b) {
		return nil, cmp.Or(c.fileReader.lastIOErr, fmt.Errorf("reading a page: %v", err))
	}
	return b, nil
}

// encodingOf returns the encoding of a data page.
func encodingOf(h *format.PageHeader) format.Encoding {
	switch h.Type {
	case format.DataPage:
		return h.DataPageHeader.V.Encoding
	case format.DataPageV2:
		return h.DataPageHeaderV2.V.Encoding
	}
	return format.Plain
}

// isDictionaryEncoded reports whether a page holds dictionary indexes instead of values.
func isDictionaryEncoded(h *format.PageHeader) bool {
	encoding := encodingOf(h)
	//lint:ignore SA1019 older writers use this encoding
	return encoding == format.RLEDictionary || encoding == format.PlainDictionary
}
