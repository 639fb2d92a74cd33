package filesource

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file lets package readall use a source whose pattern is the literal name of one file.

// ValidateForNames checks the options of a source for named files.
func ValidateForNames(s *Files) error {
	switch {
	case !s.Bounded():
		return errors.New("ReadAll reads each file once; remove Follow")
	case s.outOfOrderness != 0:
		return errors.New("ReadAll keeps the watermark of the names; remove OutOfOrderness, and let the watermark of their source lag by the age of the oldest rows")
	}
	return s.Validate()
}

// ShareBucket makes the source take its client from clients, so that each file does not open new connections.
func ShareBucket(s *Files, clients map[buckets.URL]*buckets.Bucket) {
	from := s.store()
	if checking, ok := from.(*tableRejectingStore); ok {
		from = checking.store
	}
	remote, ok := from.(*bucketStore)
	if !ok {
		return
	}

	u, _ := buckets.Parse(s.Pattern)
	u = u.WithName("")
	if clients[u] == nil {
		clients[u] = remote.bucket
	}
	remote.bucket = clients[u]
}

// NamedFilePosition checks the named file, and returns the position of its start, or nil if it is empty.
func NamedFilePosition(ctx context.Context, s *Files) ([]byte, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	path := s.pattern()
	if !s.store().isRemote() { // opening a named pipe would block
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is not a regular file", path)
		}
	}
	file, err := readFileIdentity(s.store(), path, s.Options.Compression)
	if err != nil {
		return nil, err
	}
	if file.Size == 0 && !s.Options.Rows {
		return nil, nil
	}

	if checking, ok := s.store().(*tableRejectingStore); ok {
		_, err = checking.rejectTableFiles(ctx, []Info{{Path: path}}, false)
	}
	if err == nil && s.Check != nil {
		err = s.Check(ctx, []File{file})
	}
	if err != nil || file.Size == 0 {
		return nil, err
	}
	return file.wholeFilePosition().encode(), nil
}

// WithoutEventTimes undoes [WithEventTimes]. The function is nil if the rows have no event times.
func WithoutEventTimes[T any](src source.Source[T]) (*Source[T], func(T) model.Timestamp) {
	plain, _ := source.As[*Source[T]](src)
	return plain, plain.eventTime
}

// ContentOffset returns the offset of the reader of a bounded source in the decompressed file.
func ContentOffset[T any](r source.Reader[T]) int64 { return r.(*reader[T]).in.Offset() }
