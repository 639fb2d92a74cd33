package filesink

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/compression"
)

// maxFirstRowBytes limits the data for [Files.HasOtherColumns].
const maxFirstRowBytes = 1 << 20

// checkColumns compares the columns with those of the latest file of a resumed job. Describe omits the columns, because
// changing them is a valid edit if each file has a header.
func (s *Files) checkColumns(ctx context.Context, names *fileNaming) error {
	latest := s.parts.takeLatestFile()
	switch {
	case latest == "":
	case s.HasOtherColumns != nil:
		s.compareFirstRow(ctx, names, latest)
	case len(s.Header) > 0:
		s.compareHeader(ctx, names, latest)
	}

	// Only the first writer receives the latest file, but the others and all later attempts must fail too.
	if path := s.fileWithOtherColumns.Load(); path != nil {
		return fmt.Errorf("%s has another number of columns than the sink now writes, and no header that shows it; "+
			"undo the edit, or write to another path and start once with -allow-changed-io", *path)
	}
	return nil
}

func (s *Files) compareFirstRow(ctx context.Context, names *fileNaming, latest string) {
	start, err := readStart(ctx, names.dest, latest, s.compression(), maxFirstRowBytes)
	if err == nil && s.HasOtherColumns(start) {
		s.fileWithOtherColumns.Store(new(names.path(latest)))
		return
	}
	ctxlog.FromContext(ctx).Info("the files of a sink have no header, so reordered or replaced columns are not detected", "earlier file", names.path(latest))
}

func (s *Files) compareHeader(ctx context.Context, names *fileNaming, latest string) {
	// An error is ignored, because consumers may remove the files.
	start, err := readStart(ctx, names.dest, latest, s.compression(), len(s.Header))
	if err == nil && !bytes.Equal(start, s.Header) {
		ctxlog.FromContext(ctx).Info("the columns of a sink have changed; read its files by column name",
			"earlier file", names.path(latest), "header", string(bytes.TrimSpace(s.Header)))
	}
}

// readStart returns up to n bytes of a file's decompressed content.
func readStart(ctx context.Context, from destination, name string, format compression.Format, n int) ([]byte, error) {
	file, err := from.open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	content := io.Reader(file)
	switch format {
	case compression.Gzip:
		content, err = gzip.NewReader(file)
		if err != nil {
			return nil, err
		}
	case compression.Zstd:
		z, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		defer z.Close()
		content = z
	}
	return io.ReadAll(io.LimitReader(content, int64(n)))
}
