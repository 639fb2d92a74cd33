package parquetio

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/parquet-go/bitpack"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// flatPages reads the pages of a top-level scalar column. Unlike parquet-go, it reuses one buffer, and leaves levels,
// dictionary indexes and plain strings encoded until they are read, which halves the memory of a large page.
type flatPages struct {
	*schemaNode
	chunk   *bufio.Reader // of a [pageChecker], which limits all declared sizes
	codec   format.CompressionCodec
	typ     parquet.Type
	headers *thrift.Decoder
	// stored is scratch space for a compressed page, which all columns share.
	stored *[]byte
	// content holds the current page, and decoded its values if their encoding needs a second buffer.
	content, decoded []byte

	// rows is the number of unread rows in the page.
	rows   int
	levels runReader
	// values has the values of the page or, if it hasIndexes, of its dictionary.
	values     valueArray
	hasIndexes bool
	indexes    runReader
	// plainTexts, if not nil, replaces values. It has the unread strings, each after its length.
	plainTexts []byte

	dictionary        *valueArray
	dictionaryContent []byte
}

// A valueArray has values in the layout of parquet-go.
type valueArray struct {
	len     int
	data    []byte
	offsets []uint32 // of byte arrays
	// texts has the strings of a dictionary, which share one allocation, and longest the length of the longest.
	texts   []string
	longest int64
}

// beginChunk starts to read a column chunk.
func (p *flatPages) beginChunk(from io.Reader, bufferBytes int, codec format.CompressionCodec, typ parquet.Type) {
	if p.chunk == nil || p.chunk.Size() < bufferBytes {
		p.chunk = bufio.NewReaderSize(nil, bufferBytes)
		p.headers = thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(p.chunk))
	}
	p.chunk.Reset(from)
	p.codec = codec
	p.typ = typ
	p.rows = 0
	p.dictionary = nil
}

// readPage reads the next page, which may have no rows. It reports whether the chunk had one.
func (p *flatPages) readPage() (found bool, err error) {
	if _, err := p.chunk.Peek(1); err == io.EOF {
		return false, nil
	} else if err != nil {
		return false, err
	}
	var h format.PageHeader
	if err := p.headers.Decode(&h); err != nil {
		return false, err
	}
	if h.CompressedPageSize < 0 || h.UncompressedPageSize < 0 {
		return false, errors.New("a page has a negative size")
	}
	*p.stored = slices.Grow((*p.stored)[:0], int(h.CompressedPageSize))
	stored := (*p.stored)[:h.CompressedPageSize]
	if _, err := io.ReadFull(p.chunk, stored); err != nil {
		return false, err
	}
	if h.CRC != 0 && uint32(h.CRC) != crc32.ChecksumIEEE(stored) {
		return false, errors.New("a page does not match its checksum")
	}

	switch {
	case h.Type == format.DictionaryPage && h.DictionaryPageHeader.Valid:
		return true, p.openDictionary(&h, stored)
	case h.Type == format.DataPage && h.DataPageHeader.Valid:
		return true, p.openPageV1(&h, stored)
	case h.Type == format.DataPageV2 && h.DataPageHeaderV2.Valid:
		return true, p.openPageV2(&h, stored)
	}
	return false, fmt.Errorf("cannot read a page of type %v", h.Type)
}

// decompress returns the content of a page in the given buffer, or in a larger one. The first raw bytes are not compressed.
func (p *flatPages) decompress(buffer []byte, h *format.PageHeader, stored []byte, raw int) ([]byte, error) {
	if p.codec == format.Uncompressed {
		raw = len(stored)
	}
	size := raw
	if raw < len(stored) {
		size += int(h.UncompressedPageSize)
	}
	buffer = append(slices.Grow(buffer[:0], size+bitpack.PaddingInt32), stored[:raw]...)
	for _, codec := range boundedCodecs {
		if raw < len(stored) && codec.CompressionCodec() == p.codec {
			content, err := codec.Decode(buffer[raw:size], stored[raw:])
			if err != nil {
				return nil, fmt.Errorf("decompressing a page: %w", err)
			}
			buffer = append(buffer, content...) // usually in place
		}
	}
	return buffer, nil
}

func (p *flatPages) openDictionary(h *format.PageHeader, stored []byte) (err error) {
	if p.dictionary != nil { // a chunk has only one
		return nil
	}
	p.dictionaryContent, err = p.decompress(p.dictionaryContent, h, stored, 0)
	if err != nil {
		return err
	}
	header := &h.DictionaryPageHeader.V
	encoding := header.Encoding
	//lint:ignore SA1019 older writers use this encoding
	if encoding == format.PlainDictionary {
		encoding = format.Plain
	}
	if encoding != format.Plain {
		return fmt.Errorf("a dictionary has the encoding %v", encoding)
	}
	d, err := p.decode(p.dictionaryContent, encoding)
	if err != nil {
		return err
	}
	if header.NumValues < 0 || d.len < int(header.NumValues) {
		return errTruncatedPage
	}
	d.len = int(header.NumValues)

	if p.physical == format.ByteArray {
		d.texts = make([]string, d.len)
		text := string(d.data)
		for i := range d.texts {
			d.texts[i] = text[d.offsets[i]:d.offsets[i+1]]
			d.longest = max(d.longest, int64(len(d.texts[i])))
		}
	}
	p.dictionary = &d
	return nil
}

func (p *flatPages) openPageV1(h *format.PageHeader, stored []byte) (err error) {
	p.content, err = p.decompress(p.content, h, stored, 0)
	if err != nil {
		return err
	}
	header := &h.DataPageHeader.V
	values := p.content
	var levels []byte
	if p.optional {
		if header.DefinitionLevelEncoding != format.RLE {
			return fmt.Errorf("levels have the encoding %v", header.DefinitionLevelEncoding)
		}
		levels, values, err = cutSized(values)
		if err != nil {
			return err
		}
	}
	return p.openValues(h, header.NumValues, levels, values)
}

func (p *flatPages) openPageV2(h *format.PageHeader, stored []byte) (err error) {
	header := &h.DataPageHeaderV2.V
	start := int64(header.RepetitionLevelsByteLength) // some writers store levels that the column cannot have
	end := start + int64(header.DefinitionLevelsByteLength)
	if start < 0 || end < start || end > int64(len(stored)) {
		return errTruncatedPage
	}
	raw := int(end)
	if header.IsCompressed.Valid && !header.IsCompressed.V {
		raw = len(stored)
	}
	p.content, err = p.decompress(p.content, h, stored, raw)
	if err != nil {
		return err
	}
	return p.openValues(h, header.NumValues, p.content[start:end], p.content[end:])
}

// cutSized returns the bytes that follow their length at the start of b, and the remaining bytes.
func cutSized(b []byte) (sized, rest []byte, err error) {
	if len(b) < 4 || int64(binary.LittleEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, nil, errTruncatedPage
	}
	end := 4 + binary.LittleEndian.Uint32(b)
	return b[4:end], b[end:], nil
}

// booleans has false and true, so that run-length encoded booleans are its indexes.
var booleans = valueArray{len: 2, data: []byte{0b10}}

func (p *flatPages) openValues(h *format.PageHeader, rows int32, levels, values []byte) (err error) {
	if rows < 0 {
		return errors.New("a page has a negative number of values")
	}
	p.levels.reset(levels, 1)
	p.values = valueArray{}
	p.hasIndexes = false
	p.plainTexts = nil

	switch encoding := encodingOf(h); {
	case len(values) == 0 && !isDictionaryEncoded(h): // all rows must be null
	case isDictionaryEncoded(h):
		const maxWidth = 32
		if p.dictionary == nil || len(values) > 0 && values[0] > maxWidth {
			return errors.New("a page has invalid indexes, or no dictionary")
		}
		p.values = *p.dictionary
		p.hasIndexes = true
		p.indexes.reset(nil, 0)
		if len(values) > 0 {
			p.indexes.reset(values[1:], int(values[0]))
		}
	case encoding == format.RLE && p.physical == format.Boolean:
		values, _, err = cutSized(values)
		p.values = booleans
		p.hasIndexes = true
		p.indexes.reset(values, 1)
	case encoding == format.RLE:
		err = errors.New("only booleans may have the encoding RLE")
	case encoding == format.Plain && p.physical == format.ByteArray:
		p.plainTexts = values
	default:
		p.values, err = p.decode(values, encoding)
	}
	if err == nil {
		p.rows = int(rows)
	}
	return err
}

// decode decodes all values of a page.
func (p *flatPages) decode(encoded []byte, e format.Encoding) (valueArray, error) {
	encoding := parquet.LookupEncoding(e)
	isInPlace := e == format.Plain && p.physical != format.ByteArray
	buffer := p.decoded
	if isInPlace {
		buffer = encoded
	}
	values, err := p.typ.Decode(p.typ.NewValues(buffer, nil), encoded, encoding)
	if err != nil {
		return valueArray{}, err
	}
	var a valueArray
	a.data, a.offsets = values.Data()
	if !isInPlace {
		p.decoded = a.data
	}

	switch p.physical {
	case format.Boolean:
		a.len = 8 * len(a.data)
	case format.Int32, format.Float:
		a.len = len(a.data) / 4
	case format.Int64, format.Double:
		a.len = len(a.data) / 8
	case format.Int96:
		a.len = len(a.data) / int96Bytes
	case format.FixedLenByteArray:
		a.len = len(a.data) / p.length
	default:
		a.len = max(len(a.offsets)-1, 0)
	}
	return a, nil
}
