package parquetio

import (
	"errors"
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// This file limits the decoded size of pages in the DELTA_* encodings, which can expand further after decompression:
// each delta stream declares its own number of values, and each string may repeat the whole previous string. The
// parquet-go library has no hook between decompression and decoding, so the check decompresses such pages separately.

func isDeltaEncoded(h *format.PageHeader) bool {
	e := encodingOf(h)
	return e == format.DeltaBinaryPacked || e == format.DeltaLengthByteArray || e == format.DeltaByteArray
}

// checkDeltaPage checks a delta-encoded page with the given number of values. stored is the page before decompression.
func (c *pageChecker) checkDeltaPage(h *format.PageHeader, stored []byte, values int64) error {
	data, err := c.encodedValues(h, stored)
	if err != nil || len(data) == 0 {
		return err
	}
	rest, err := skipDeltaStream(data, values)
	if err != nil || encodingOf(h) != format.DeltaByteArray {
		return err
	}
	if _, err := skipDeltaStream(rest, values); err != nil { // the lengths of the suffixes
		return err
	}
	prefixes, err := parquet.DeltaBinaryPacked.DecodeInt32(nil, data)
	size := int64(len(data))
	for _, length := range prefixes {
		size += int64(max(length, 0))
	}
	if size > c.limits.maxPageBytes {
		return c.limits.pageTooLargeError(values, size)
	}
	return err
}

var errTruncatedPage = errors.New("a page is truncated")

// encodedValues returns the content of a data page after its levels, decompressed.
func (c *pageChecker) encodedValues(h *format.PageHeader, data []byte) (_ []byte, err error) {
	v2, compressed := &h.DataPageHeaderV2.V, true
	if h.Type == format.DataPageV2 {
		levels := int64(v2.RepetitionLevelsByteLength) + int64(v2.DefinitionLevelsByteLength)
		if levels < 0 || levels > int64(len(data)) {
			return nil, errTruncatedPage
		}
		data, compressed = data[levels:], !v2.IsCompressed.Valid || v2.IsCompressed.V
	}
	for _, codec := range boundedCodecs {
		if compressed && codec.CompressionCodec() == c.codec {
			size := max(int(h.UncompressedPageSize), 0)
			c.scratch = slices.Grow(c.scratch[:0], size)
			if data, err = codec.Decode(c.scratch[:size], data); err != nil {
				return nil, fmt.Errorf("decompressing a page: %v", err)
			}
		}
	}
	for _, maxLevel := range []int{c.repetitionLevel, c.definitionLevel} {
		if h.Type == format.DataPageV2 || maxLevel == 0 {
			continue
		}
		_, data, err = cutSized(data)
		if err != nil {
			return nil, err
		}
	}
	return data, nil
}

// skipDeltaStream skips the DELTA_BINARY_PACKED stream at the start of data and returns the remaining bytes. It fails
// if the stream has more values than the given maximum.
func skipDeltaStream(data []byte, maxValues int64) ([]byte, error) {
	s := thriftScanner{rest: data}
	var header [4]uint64 // values per block, miniblocks per block, values, and the first value
	for i := range header {
		var err error
		if header[i], err = s.readVarint(); err != nil {
			return nil, errTruncatedPage
		}
	}
	blockValues, miniblocks, values := header[0], header[1], header[2]
	if values > uint64(maxValues) || miniblocks == 0 || blockValues < miniblocks || blockValues > 1<<32 {
		return nil, fmt.Errorf("invalid delta encoding header: a page of %d values has a delta stream of %d values in blocks of %d", maxValues, values, blockValues)
	}
	for done, miniblockValues := uint64(1), blockValues/miniblocks; done < values; {
		_, badMinimum := s.readVarint()
		widths, err := s.readBytes(miniblocks)
		if badMinimum != nil || err != nil {
			return nil, errTruncatedPage
		}
		for _, width := range widths {
			if done < values { // unused miniblocks have no bytes; the Parquet library reports truncated miniblocks
				s.rest, done = s.rest[min(miniblockValues*uint64(width)/8, uint64(len(s.rest))):], done+miniblockValues
			}
		}
	}
	return s.rest, nil
}
