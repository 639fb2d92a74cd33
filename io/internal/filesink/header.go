package filesink

import (
	"bytes"
	"context"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/compression"
)

// maxFirstRowBytes limits the data for [Files.HasOtherColumns].
const maxFirstRowBytes = 1 << 20

// warnOfChangedColumns compares the columns with those of the latest file of a resumed job. Describe omits the columns,
// because changing them is a valid edit.
func (s *Files) warnOfChangedColumns(ctx context.Context, names *fileNaming) {
	latest := s.parts.takeLatestFile()
	switch {
	case latest == "":
	case s.HasOtherColumns != nil:
		s.compareFirstRow(ctx, names, latest)
	case len(s.Header) > 0:
		s.compareHeader(ctx, names, latest)
	}
}

func (s *Files) compareFirstRow(ctx context.Context, names *fileNaming, latest string) {
	log := ctxlog.FromContext(ctx).With("earlier file", names.path(latest))
	start, err := readStart(ctx, names.dest, latest, s.compression(), maxFirstRowBytes)
	if err == nil && s.HasOtherColumns(start) {
		warncode.OutputColumnsChanged.Report(ctxlog.WithLogger(ctx, log), latest).Warn("the number of columns of a sink has changed, and its files have no header that shows it", "to do", "write to another path")
		return
	}
	log.Info("the files of a sink have no header, so reordered or replaced columns are not detected")
}

func (s *Files) compareHeader(ctx context.Context, names *fileNaming, latest string) {
	// An error is ignored, because consumers may remove the files.
	start, err := readStart(ctx, names.dest, latest, s.compression(), len(s.Header))
	if err == nil && !bytes.Equal(start, s.Header) {
		warncode.OutputColumnsChanged.Report(ctx, names.path(latest)).Warn("the columns of a sink have changed, so its files have different headers", "earlier file", names.path(latest),
			"header", string(bytes.TrimSpace(s.Header)), "to do", "read the files by column name, or write to another path")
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
