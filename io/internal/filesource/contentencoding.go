package filesource

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"

	"github.com/millrace/millrace/io/compression"
)

// Objects are read as stored, whatever their Content-Encoding, because sizes and offsets refer to the stored bytes.
// The usual case, text with Content-Encoding: gzip, is then an ordinary gzip file.

// checkEncoding returns an error if the object has a Content-Encoding that the reader would not decode. head is a
// prefix of the stored bytes. The attribute costs a request, so it is fetched only if head is inconclusive.
func (o *objectHandle) checkEncoding(ctx context.Context, head []byte) error {
	head = head[:min(len(head), checksumSampleBytes)]
	format, decompresses := compression.OfHead(head), o.store.compression != compression.None
	compressedTwice := format == compression.Gzip && compression.OfHead(gunzipPrefix(head)) != compression.None
	switch {
	case format != compression.None && decompresses && !compressedTwice:
		return nil
	case format == compression.None && (bytes.HasPrefix(head, []byte("PAR1")) || isUTF8Prefix(head)):
		return nil
	}
	encoding, err := o.store.bucket.ContentEncoding(ctx, o.file.Name)
	encoding = strings.ToLower(encoding)
	const remedy = "upload the original file again without Content-Encoding"
	switch {
	case err != nil:
		return err
	case compressedTwice && encoding != "":
		return fmt.Errorf("%s is compressed twice: it is a compressed file that was stored with Content-Encoding: %s; %s", o.Name(), encoding, remedy)
	case format != compression.None && (strings.Contains(encoding, "gzip") || encoding == "zstd"):
		return fmt.Errorf("%s is stored with Content-Encoding: %s, and this source does not decompress files; for a text format, set Compression to compression.Auto; for Parquet, %s", o.Name(), encoding, remedy)
	case encoding == "br" || encoding == "deflate" || encoding == "compress":
		return fmt.Errorf("%s is stored with Content-Encoding: %s, and only gzip and zstd are supported; %s", o.Name(), encoding, remedy)
	}
	return nil
}

// gunzipPrefix returns the first bytes of the content of a gzip file.
func gunzipPrefix(head []byte) []byte {
	z, err := gzip.NewReader(bytes.NewReader(head))
	if err != nil {
		return nil
	}
	content, _ := io.ReadAll(io.LimitReader(z, 16)) // corruption is reported later, when the file is read
	return content
}

// isUTF8Prefix reports whether head is valid UTF-8, ignoring a truncated final character.
func isUTF8Prefix(head []byte) bool {
	for len(head) > 0 && utf8.FullRune(head) {
		r, size := utf8.DecodeRune(head)
		if r == utf8.RuneError && size == 1 {
			return false
		}
		head = head[size:]
	}
	return true
}
