package filesink

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/io/internal/stored"
)

// Version 2 of a committable added the directory ID, and version 3 the list file.
const committableVersion = 3

// A committable lists the files that one Prepare call made ready for commit. Names are relative to the sink's directory.
type committable struct {
	Version int            `json:"v"`
	Files   []preparedFile `json:"files,omitempty"`
	// Replaced lists an earlier job's output files, which Commit removes.
	Replaced []replacedFile `json:"replaced,omitempty"`
	// Folder is the dirID of the directory that the files were written to.
	Folder uint64 `json:"folder,omitempty"`
	// List, if not nil, refers to a file that holds the entries of Files and Replaced that are omitted here to keep the
	// checkpoint small.
	List *listFileRef `json:"list,omitempty"`
	// LaneEnds are committed after the files. Only a sink with a marker has them.
	LaneEnds []laneEnd `json:"ends,omitempty"`
}

// A preparedFile is a temporary file and the final name that Commit gives it.
type preparedFile struct {
	Temporary stored.Path `json:"temporary"`
	Final     stored.Path `json:"final"`
	// Size and Checksum (CRC-32C) describe the stored bytes.
	Size     int64  `json:"size"`
	Checksum uint32 `json:"crc32c"`
}

// A replacedFile is an earlier job's output file. Commit deletes it, but only if it is unchanged since it was listed.
type replacedFile struct {
	Name     stored.Path `json:"name"`
	Size     int64       `json:"size"`
	Modified int64       `json:"modified"` // nanoseconds since the epoch
}

func (c committable) encode() []byte {
	c.Version = committableVersion
	return stored.Encode(c)
}

// matchesNaming reports whether all files in c match the sink's naming scheme.
func (c committable) matchesNaming(n *fileNaming) bool {
	if c.List != nil {
		if o, ok := n.parse(string(c.List.Name)); !ok || !o.isTemporary {
			return false
		}
	}
	for _, r := range c.Replaced {
		if n.isMarker(string(r.Name)) || n.isReceipt(string(r.Name)) {
			continue
		}
		if o, ok := n.parse(string(r.Name)); !ok || o.isTemporary {
			return false
		}
	}
	for _, f := range c.Files {
		temporary, ok := n.parse(string(f.Temporary))
		final, finalOK := n.parse(string(f.Final))
		if !ok || !finalOK || !temporary.isTemporary || final.isTemporary || temporary.shard != final.shard || temporary.part != final.part {
			return false
		}
	}
	return true
}

// maxInlineFiles is the maximum number of files listed in a committable itself. It keeps checkpoints small for any
// number of keys.
const maxInlineFiles = 64

// A listFileRef identifies a list file, which is a hidden file that lists prepared files. A large committable names one
// prepared file inline and all other files in a list file. Commit removes the list file last. If the list file is
// missing, the inline prepared file shows whether the commit completed.
type listFileRef struct {
	Name     stored.Path `json:"name"`
	Files    int         `json:"files"`
	Checksum uint32      `json:"crc32c"`
}

// syncAndEncode makes the directory entries of c's files durable and returns c encoded for the checkpoint. If c has
// more than maxInlineFiles entries, most entries are moved to a separate list file with the given name.
func (c committable) syncAndEncode(ctx context.Context, n *fileNaming, name string) ([]byte, error) {
	if len(c.Files)+len(c.Replaced) <= maxInlineFiles {
		return c.encode(), n.dest.sync(nil)
	}
	last := max(len(c.Files)-1, 0)
	content := committable{Files: c.Files[:last], Replaced: c.Replaced}.encode()
	file, err := n.dest.create(name)
	if err != nil {
		return nil, err
	}
	if _, err = file.Write(content); err == nil {
		err = file.finish(ctx)
	}
	if err == nil {
		err = n.dest.sync(nil)
	}
	if err != nil {
		file.discard()
		return nil, errors.Join(err, n.dest.remove(ctx, name))
	}
	return committable{Files: c.Files[last:], Folder: c.Folder, LaneEnds: c.LaneEnds, List: &listFileRef{stored.Path(name), last, crc32.Checksum(content, castagnoli)}}.encode(), nil
}

// read returns the list's contents, or false if the list file is missing.
func (l *listFileRef) read(ctx context.Context, n *fileNaming) (c committable, exists bool, err error) {
	file, err := n.dest.open(ctx, string(l.Name))
	if errors.Is(err, fs.ErrNotExist) {
		return c, false, nil
	}
	if err != nil {
		return c, false, err
	}
	defer file.Close()
	content, err := io.ReadAll(file)
	if err != nil {
		return c, false, err
	}
	if crc32.Checksum(content, castagnoli) != l.Checksum {
		return c, false, fmt.Errorf("checksum mismatch in %s, which lists %s: the list was modified externally, or the disk lost data; restore an earlier checkpoint", n.path(string(l.Name)), plural.Format(l.Files, "prepared file"))
	}
	return c, true, stored.Decode("list of files", content, committableVersion, &c)
}

func (c committable) removeTemporaryFiles(ctx context.Context, n *fileNaming) error {
	return forEachParallel(len(c.Files), ioConcurrency, func(i int) error { return n.dest.remove(ctx, string(c.Files[i].Temporary)) })
}
