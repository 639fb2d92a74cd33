package simulate

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/util/durable"
	"github.com/millrace/millrace/model/sink"
)

const (
	outputsDir     = "/outputs"
	preparedSuffix = ".prepared" // file name suffix of uncommitted output
)

// outputFiles is the non-generic part of an outputSink.
type outputFiles struct{ name string }

func (s *outputFiles) dir() string { return outputsDir + "/" + strings.ReplaceAll(s.name, "/", "_") }

// diskOf returns the disk of the simulated process, or nil outside a simulation.
func diskOf(ctx context.Context) vfs.FS {
	if d, ok := env.DriverFromContext(ctx).(interface{ FS() vfs.FS }); ok {
		return d.FS()
	}
	return nil
}

func (s *outputFiles) open(ctx context.Context, shard sink.Shard) (*shardFiles, error) {
	fs := diskOf(ctx)
	if fs == nil {
		return nil, errors.New("simulate.Output works only in simulate.Run; remove it from other pipelines")
	}
	err := fs.MkdirAll(s.dir(), 0o755)
	for _, dir := range []string{"/", outputsDir, s.dir()} {
		if err == nil {
			err = durable.Sync(fs.OpenDir(dir))
		}
	}
	return &shardFiles{sink: s, fs: fs, shard: shard}, err
}

func (s *outputFiles) commit(ctx context.Context, list []sink.Committable) error {
	fs := diskOf(ctx)
	for _, c := range list {
		name := s.dir() + "/" + string(c.Data)
		err := fs.Rename(name+preparedSuffix, name)
		if err == nil {
			continue
		}
		if _, statErr := fs.Stat(name); statErr == nil {
			continue // an earlier Commit renamed it
		}
		if errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("cannot commit %s, which is neither prepared nor committed: %w", name, err)
		}
		return err
	}
	return durable.Sync(fs.OpenDir(s.dir()))
}

func (s *outputFiles) abort(ctx context.Context, list []sink.Committable) error {
	fs := diskOf(ctx)
	for _, c := range list {
		if err := fs.Remove(s.dir() + "/" + string(c.Data) + preparedSuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// forEachResult calls visit with the encoding of each committed result.
func (s *outputFiles) forEachResult(fs vfs.FS, visit func(encoded []byte) error) error {
	files, err := fs.List(s.dir())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	slices.Sort(files) // in Prepare order, which keeps each task's results in order
	for _, file := range files {
		if strings.HasSuffix(file, preparedSuffix) {
			continue
		}
		rest := readFile(fs, s.dir()+"/"+file)
		for len(rest) > 0 {
			n, w := binary.Uvarint(rest)
			if w <= 0 || uint64(len(rest)-w) < n {
				return fmt.Errorf("committed file %s of %s is truncated", file, s.name)
			}
			if err := visit(rest[w : w+int(n)]); err != nil {
				return err
			}
			rest = rest[w+int(n):]
		}
	}
	return nil
}

// shardFiles writes the files of a shard.
type shardFiles struct {
	sink      *outputFiles
	fs        vfs.FS
	shard     sink.Shard
	buf       []byte
	encodeBuf []byte // encoding buffer, holding the last result
}

// add buffers an encoded result, or returns err if encoding failed.
//
//go:noinline
func (w *shardFiles) add(encoded []byte, err error) error {
	if w.encodeBuf = encoded; err == nil {
		w.buf = append(binary.AppendUvarint(w.buf, uint64(len(encoded))), encoded...)
	}
	return err
}

func (w *shardFiles) prepare() ([]byte, error) {
	if len(w.buf) == 0 {
		return nil, nil
	}
	files, err := w.fs.List(w.sink.dir())
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%06d-%d", nextFileNumber(files), w.shard.Index)
	path := w.sink.dir() + "/" + name + preparedSuffix
	f, err := w.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(slices.Clone(w.buf))
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = durable.Sync(w.fs.OpenDir(w.sink.dir()))
	}
	if err != nil {
		return nil, err
	}
	w.buf = w.buf[:0]
	return []byte(name), nil
}

// nextFileNumber returns a sequence number above those of all files.
func nextFileNumber(files []string) (n int) {
	for _, f := range files {
		var i int
		if _, err := fmt.Sscanf(f, "%06d-", &i); err == nil {
			n = max(n, i+1)
		}
	}
	return n
}
