package checkpoint

import (
	"errors"
	"fmt"
	"iter"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/sinkcontract/pending"
)

// This file keeps large prepared output out of the manifest, where it would be encoded as base64 and copied several
// times. The committables follow each other in one file, in the order of the manifest, which has their sizes.

const (
	preparedFileName = "prepared.bin"
	// maxInlineBytes is the size up to which encoding a committable costs less than syncing another file.
	maxInlineBytes = 64 << 10
)

func isInline(c *pending.Output) bool { return c.Section == nil && len(c.Data) <= maxInlineBytes }

// committables returns the prepared output of all sinks.
func (m *Manifest) committables() iter.Seq[*pending.Output] {
	return func(yield func(*pending.Output) bool) {
		for _, s := range m.Sinks {
			for i := range s.Prepared {
				if !yield(&s.Prepared[i]) {
					return
				}
			}
		}
	}
}

func (m *Manifest) needsPreparedFile() bool {
	for c := range m.committables() {
		if !isInline(c) {
			return true
		}
	}
	return false
}

func encodePrepared(c pending.Output) encodedPrepared {
	e := encodedPrepared{Index: c.Shard.Index, Of: c.Shard.Of, Resumed: c.Shard.Resumed}
	if isInline(&c) {
		e.Data = c.Data
	} else {
		e.FileBytes = c.Bytes()
	}
	return e
}

// writePreparedFile writes and syncs the file of the checkpoint in dir, if it needs one.
func (d directory) writePreparedFile(m *Manifest, dir string) error {
	if !m.needsPreparedFile() {
		return nil
	}
	f, err := d.fs.Create(d.join(checkpointsDirName, dir, preparedFileName), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}

	// A vfs.File may modify what it writes, and the sinks still need their output.
	chunk := make([]byte, 4*maxInlineBytes)
	for c := range m.committables() {
		if isInline(c) {
			continue
		}
		for offset := 0; offset < c.Bytes(); offset += len(chunk) {
			n := min(len(chunk), c.Bytes()-offset)
			if err := c.CopyRange(chunk[:n], offset); err != nil {
				return errors.Join(err, f.Close())
			}
			if _, err := f.Write(chunk[:n]); err != nil {
				return errors.Join(err, f.Close())
			}
		}
	}
	return errors.Join(f.Sync(), f.Close())
}

// An UnreadCommittable is a committable of a decoded manifest whose data is still in the file.
type UnreadCommittable struct {
	sink, index, bytes int
}

func unreadCommittables(sinks []encodedSink) (all []UnreadCommittable) {
	for i, s := range sinks {
		for j, c := range s.Prepared {
			if c.FileBytes > 0 {
				all = append(all, UnreadCommittable{sink: i, index: j, bytes: c.FileBytes})
			}
		}
	}
	return all
}

// locatePreparedOutput completes the decoded manifest of the checkpoint in dir. The output stays in the file, because it may
// not fit in memory, so it can be loaded only while the checkpoint exists.
func (d directory) locatePreparedOutput(m *Manifest, dir string) error {
	if len(m.Unread) == 0 {
		return nil
	}
	path := d.join(checkpointsDirName, dir, preparedFileName)
	info, err := d.fs.Stat(path)
	if err != nil {
		return err
	}
	readAt := func(p []byte, offset int64) (int, error) {
		f, err := d.fs.Open(path)
		if err != nil {
			return 0, err
		}
		defer f.Close()
		return f.ReadAt(p, offset)
	}

	var offset int64
	for _, c := range m.Unread {
		m.Sinks[c.sink].Prepared[c.index].Section = &pending.Section{ReadAt: readAt, Offset: offset, Bytes: c.bytes}
		offset += int64(c.bytes)
		if offset > info.Size() {
			return corruptionError{fmt.Errorf("file %s lacks output of sink %s", preparedFileName, m.Sinks[c.sink].Name)}
		}
	}
	m.Unread = nil
	return nil
}
