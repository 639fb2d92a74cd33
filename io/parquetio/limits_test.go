package parquetio_test

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/parquetio"
)

type note struct{ Text *string }

// noteFile returns a file with one row in a single version 2 data page.
func noteFile(t *testing.T, text *string, codec compress.Codec) []byte {
	var b bytes.Buffer
	schema := parquet.NewSchema("", parquet.Group{"Text": parquet.Optional(parquet.Encoded(parquet.String(), &parquet.Plain))})
	w := parquet.NewWriter(&b, schema, parquet.Compression(codec), parquet.DataPageVersion(2))
	must(t, w.Write(note{text}))
	must(t, w.Close())
	return b.Bytes()
}

// withPage modifies the only page of a file from noteFile. The edit function returns the page's new content.
func withPage(t *testing.T, file []byte, edit func(h *format.PageHeader, content []byte) []byte) []byte {
	var h format.PageHeader
	r := new(thrift.CompactProtocol).NewReaderFromBytes(bytes.Clone(file[4:]))
	must(t, thrift.NewDecoder(r).Decode(&h))
	end := 4 + r.BytesRead() + int(h.CompressedPageSize)
	content := edit(&h, file[4+r.BytesRead():end:end])
	h.CompressedPageSize, h.CRC = int32(len(content)), 0
	header, err := thrift.Marshal(new(thrift.CompactProtocol), &h)
	must(t, err)
	return withFooter(t, slices.Concat(file[:4], header, content, file[end:]), func(m *format.FileMetaData) {
		m.RowGroups[0].Columns[0].MetaData.TotalCompressedSize = int64(len(header) + len(content))
	})
}

func readNotes(t *testing.T, file []byte, opts parquetio.Options[note]) ([]note, error) {
	return readtest.TryReadAll(parquetio.Source(put(t, t.TempDir(), "a.parquet", file), opts), 1)
}

func TestACompressedPageOfOnlyNullsMayBeEmpty(t *testing.T) {
	file := withPage(t, noteFile(t, nil, &parquet.Snappy), func(h *format.PageHeader, content []byte) []byte {
		h.DataPageHeaderV2.V.IsCompressed.Valid = false // the default is true
		return content[:h.DataPageHeaderV2.V.DefinitionLevelsByteLength]
	})
	rows, err := readNotes(t, file, parquetio.Options[note]{})
	must(t, err)
	wantEqual(t, rows, []note{{}})
}

func TestChunkSizesOfEarlyParquetMRAreCorrected(t *testing.T) {
	for writer, readable := range map[string]bool{"parquet-mr": true, "parquet-mr version 1.2.8": true, "parquet-mr version 1.2.10": false} {
		file := withFooter(t, content(t, "testdata/hours.parquet"), func(m *format.FileMetaData) {
			m.CreatedBy = writer
			m.RowGroups[0].Columns[0].MetaData.TotalCompressedSize -= 13
		})
		rows, err := readtest.TryReadAll(parquetio.Source(put(t, t.TempDir(), "a.parquet", file), options{}), 1)
		if !readable {
			wantErrorContaining(t, err, "corrupt")
			continue
		}
		must(t, err)
		wantEqual(t, rows, hours(0, 12))
	}
}

func TestTheDeprecatedLZ4CodecIsRead(t *testing.T) {
	text := strings.Repeat("a", 1000)
	for _, hadoop := range []bool{false, true} {
		file := withPage(t, noteFile(t, &text, &parquet.Lz4Raw), func(h *format.PageHeader, content []byte) []byte {
			levels := h.DataPageHeaderV2.V.DefinitionLevelsByteLength
			var frame []byte
			if hadoop {
				frame = binary.BigEndian.AppendUint32(frame, uint32(h.UncompressedPageSize-levels))
				frame = binary.BigEndian.AppendUint32(frame, uint32(len(content[levels:])))
			}
			return slices.Concat(content[:levels], frame, content[levels:])
		})
		file = withFooter(t, file, func(m *format.FileMetaData) { m.RowGroups[0].Columns[0].MetaData.Codec = format.Lz4 })
		rows, err := readNotes(t, file, parquetio.Options[note]{})
		must(t, err)
		wantEqual(t, rows, []note{{&text}})
	}
}

func TestAPageCannotDecompressBeyondItsDeclaredSize(t *testing.T) {
	text := strings.Repeat("a", 1<<20)
	for _, codec := range []compress.Codec{&parquet.Snappy, &parquet.Gzip, &parquet.Zstd, &parquet.Brotli, &parquet.Lz4Raw} {
		file := noteFile(t, &text, codec)
		_, err := readNotes(t, file, parquetio.Options[note]{})
		must(t, err)
		_, err = readNotes(t, withPage(t, file, func(h *format.PageHeader, content []byte) []byte {
			h.UncompressedPageSize = 100
			return content
		}), parquetio.Options[note]{})
		wantErrorContaining(t, err, "decompressing")
	}
}

func TestDeclaredSizesAreLimited(t *testing.T) {
	file := noteFile(t, new("a"), &parquet.Zstd)
	page := func(edit func(*format.PageHeader)) []byte {
		return withPage(t, file, func(h *format.PageHeader, content []byte) []byte { edit(h); return content })
	}
	footer := func(content []byte) []byte {
		return slices.Concat([]byte("PAR1"), content, binary.LittleEndian.AppendUint32(nil, uint32(len(content))), []byte("PAR1"))
	}
	for _, c := range []struct {
		want string
		file []byte
	}{
		{"raise MaxPageBytes", page(func(h *format.PageHeader) { h.UncompressedPageSize = math.MaxInt32 })},
		{"raise MaxPageBytes", page(func(h *format.PageHeader) { h.DataPageHeaderV2.V.NumValues = math.MaxInt32 })},
		{"raise MaxRowBytes", page(func(h *format.PageHeader) { h.UncompressedPageSize = 100 << 20 })},
		{"fewer values", withFooter(t, file, func(m *format.FileMetaData) { m.RowGroups[0].NumRows = 1 << 60 })},
		{"nested too deeply", footer(bytes.Repeat([]byte{0xfc}, 1000))},
		{"the limit of 1000000", footer(append(binary.AppendUvarint([]byte{0x29, 0xfc}, 2e6), make([]byte, 2e6+1)...))},
		{"levels deep", withFooter(t, file, func(m *format.FileMetaData) {
			m.Schema = append(slices.Repeat(m.Schema[:1], 1000), m.Schema[1])
		})},
	} {
		_, err := readNotes(t, c.file, parquetio.Options[note]{})
		wantErrorContaining(t, err, c.want)
	}

	const size = 1 << 30
	_, err := parquetio.Scan(reflect.TypeFor[note](), parquetio.Options[any]{}, readerFunc(func(b []byte, _ int64) (int, error) {
		copy(b[len(b)-8:], append(binary.LittleEndian.AppendUint32(nil, size/2), "PAR1"...))
		return len(b), nil
	}), size)
	wantErrorContaining(t, err, "footer has 536870912 bytes")
}

func TestTheLimitsOfRowsAndPagesCanBeRaised(t *testing.T) {
	for _, large := range []event{{Note: strings.Repeat("a", 2000)}, {Tags: make([]int64, 250)}} {
		large.At = hour(0)
		path := put(t, t.TempDir(), "a.parquet", fileOf(t, []event{large, large}, 9, 1<<20))
		_, err := readtest.TryReadAll(parquetio.Source(path, options{MaxRowBytes: 1999}), 1)
		wantErrorContaining(t, err, "row 1", "raise MaxRowBytes")
		_, err = readtest.TryReadAll(parquetio.Source(path, options{MaxPageBytes: 1999}), 1)
		wantErrorContaining(t, err, "raise MaxPageBytes")
		wantEqual(t, len(readtest.ReadAll(t, parquetio.Source(path, options{MaxRowBytes: 2000, MaxPageBytes: 5000}), 1)), 2)
	}
}

func TestTheExpansionOfDeltaEncodingsIsLimited(t *testing.T) {
	schema := parquet.NewSchema("", parquet.Group{"Text": parquet.Optional(parquet.Encoded(parquet.String(), &parquet.DeltaByteArray))})
	for _, version := range []int{1, 2} {
		var b bytes.Buffer
		w := parquet.NewGenericWriter[note](&b, schema, parquet.Compression(&parquet.Zstd), parquet.DataPageVersion(version), parquet.PageBufferSize(8<<20))
		_, err := w.Write(slices.Repeat([]note{{new(strings.Repeat("a", 1000))}}, 1000))
		must(t, err)
		must(t, w.Close())
		rows, err := readNotes(t, b.Bytes(), parquetio.Options[note]{})
		must(t, err)
		wantEqual(t, len(rows), 1000)
		_, err = readNotes(t, b.Bytes(), parquetio.Options[note]{MaxPageBytes: 100_000})
		wantErrorContaining(t, err, "raise MaxPageBytes")
	}
	_, err := readNotes(t, withPage(t, noteFile(t, new("a"), &parquet.Uncompressed), func(h *format.PageHeader, content []byte) []byte {
		h.DataPageHeaderV2.V.Encoding = format.DeltaLengthByteArray
		content = content[:h.DataPageHeaderV2.V.DefinitionLevelsByteLength]
		for _, field := range []uint64{128, 4, 1 << 30, 0} {
			content = binary.AppendUvarint(slices.Clip(content), field)
		}
		return content
	}), parquetio.Options[note]{})
	wantErrorContaining(t, err, "a delta stream of 1073741824 values")
}
