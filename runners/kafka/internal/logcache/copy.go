package logcache

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// A groupCache is the cache directory of one key group.
type groupCache struct {
	path      string
	onFailure func(error)

	mu        sync.Mutex
	holder    *Copy
	lastUsed  time.Time
	closed    bool
	nextValid bool // next is valid; otherwise the files must be read first
	next      int64
	file      *os.File // the last segment, or nil
	w         *bufio.Writer
}

// A Copy is an exclusive lease on the local copy of a key group's changelog. The lease ends when another caller
// takes it or the disk fails. The methods of an expired or nil Copy do nothing, so a copy never has gaps.
type Copy struct{ log *groupCache }

// Take acquires the lease on a key group's copy, revoking any previous one.
func (d *Dir) Take(group int) *Copy {
	if d == nil {
		return nil
	}
	l := d.logs[group]
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.holder, l.lastUsed = &Copy{l}, time.Now()
	return l.holder
}

// withLease calls f if c still holds the lease. An error removes the copy, because a full disk is the likely cause.
func (c *Copy) withLease(f func(*groupCache) error) (done bool) {
	if c == nil {
		return false
	}
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holder != c {
		return false
	}
	err := f(l)
	if err != nil {
		l.holder = nil
		l.clear()
		l.onFailure(err)
	}
	return err == nil
}

// IsHeld reports whether c still holds the lease.
func (c *Copy) IsHeld() bool { return c.withLease(func(*groupCache) error { return nil }) }

// Clear removes all records.
func (c *Copy) Clear() { c.withLease(func(l *groupCache) error { l.clear(); return nil }) }

func (l *groupCache) clear() {
	l.closeFile()
	l.nextValid, l.next = os.RemoveAll(l.path) == nil, 0
}

func (l *groupCache) closeFile() {
	if l.file != nil {
		l.file.Close()
		l.file = nil
	}
}

// Next returns the offset after the last record, or 0 if there is none.
func (c *Copy) Next() (next int64) {
	c.withLease(func(l *groupCache) (err error) {
		if !l.nextValid {
			err = l.replay(func(int64, changelog.Record) {})
		}
		if err == nil {
			next = l.next
		}
		return err
	})
	return next
}

// Replay calls take for each record, which is valid only during the call. It returns the offset after the last
// record.
func (c *Copy) Replay(take func(offset int64, r changelog.Record)) (next int64) {
	c.withLease(func(l *groupCache) error {
		return l.replay(func(offset int64, r changelog.Record) { take(offset, r); next = offset + 1 })
	})
	return next
}

const segmentSuffix, snapshotSuffix = ".log1", ".snapshot1"

// filesWithSuffix returns the paths with the given suffix, sorted by name.
func (l *groupCache) filesWithSuffix(suffix string) (list []string) {
	found, _ := os.ReadDir(l.path) // if it cannot be read, it cannot be written either
	for _, f := range found {
		if strings.HasSuffix(f.Name(), suffix) {
			list = append(list, filepath.Join(l.path, f.Name()))
		}
	}
	return list
}

// A record consists of a checksum, the offset, the key and value sizes, the key and the value.
const recordHeaderSize = 4 + 8 + 4 + 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (l *groupCache) replay(take func(int64, changelog.Record)) (err error) {
	l.closeFile()
	l.nextValid, l.next = true, 0
	torn := false
	for _, path := range l.filesWithSuffix(segmentSuffix) {
		if torn {
			err = os.Remove(path)
		} else {
			torn, err = l.replaySegment(path, take)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replaySegment reads a segment, truncates it after its last complete record, and leaves it open for appending.
func (l *groupCache) replaySegment(path string, take func(int64, changelog.Record)) (torn bool, err error) {
	if err := l.openFile(path, 0); err != nil {
		return false, err
	}
	var body []byte
	for r, whole := bufio.NewReaderSize(l.file, 64<<10), int64(0); ; {
		var head [recordHeaderSize]byte
		_, err := io.ReadFull(r, head[:])
		if err == io.EOF {
			return false, nil
		}
		keyBytes, valueBytes := binary.BigEndian.Uint32(head[12:]), binary.BigEndian.Uint32(head[16:])
		size := int(min(keyBytes, changelog.MaxRecordBytes) + min(valueBytes, changelog.MaxRecordBytes))
		body = slices.Grow(body[:0], size)[:size]
		if err == nil {
			_, err = io.ReadFull(r, body)
		}
		if err != nil || binary.BigEndian.Uint32(head[:]) != checksum(head[4:], body) || int(keyBytes) > len(body) {
			return true, os.Truncate(path, whole)
		}
		offset := int64(binary.BigEndian.Uint64(head[4:]))
		take(offset, changelog.Record{Key: body[:keyBytes], Value: body[keyBytes:]})
		l.next, whole = offset+1, whole+int64(recordHeaderSize+len(body))
	}
}

func checksum(parts ...[]byte) (s uint32) {
	for _, p := range parts {
		s = crc32.Update(s, castagnoli, p)
	}
	return s
}

func (l *groupCache) openFile(path string, flag int) (err error) {
	l.closeFile()
	if l.file, err = os.OpenFile(path, os.O_RDWR|os.O_APPEND|flag, 0o600); err == nil {
		l.w = bufio.NewWriter(l.file)
	}
	return err
}

// Append adds a committed record. It must be the successor of the last one, unless the cluster has deleted the
// records in between.
func (c *Copy) Append(offset int64, r changelog.Record) {
	c.withLease(func(l *groupCache) error {
		if !l.nextValid {
			return errors.New("its files cannot be removed")
		}
		if offset < l.next {
			return nil
		}
		first, last := r.Bounds()
		if first || l.file == nil {
			if err := errors.Join(os.MkdirAll(l.path, 0o700), l.openFile(filepath.Join(l.path, fmt.Sprintf("%020d%s", offset, segmentSuffix)), os.O_CREATE|os.O_TRUNC)); err != nil {
				return err
			}
		}
		head := binary.BigEndian.AppendUint64(make([]byte, 4, recordHeaderSize), uint64(offset))
		head = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(head, uint32(len(r.Key))), uint32(len(r.Value)))
		binary.BigEndian.PutUint32(head, checksum(head[4:], r.Key, r.Value))
		for _, b := range [][]byte{head, r.Key, r.Value} {
			l.w.Write(b) // Flush returns its error
		}
		if err := l.w.Flush(); err != nil {
			return err
		}
		if l.next = offset + 1; last {
			return l.removeSupersededFiles(r)
		}
		return nil
	})
}

// removeSupersededFiles removes the files superseded by the snapshot whose last record is r.
func (l *groupCache) removeSupersededFiles(r changelog.Record) (err error) {
	needed := ""
	if s, ok := r.SnapshotRef(); ok {
		needed = l.snapshotPath(*s)
	}
	for _, path := range append(l.filesWithSuffix(segmentSuffix), l.filesWithSuffix(snapshotSuffix)...) {
		if path != l.file.Name() && path != needed {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

func (l *groupCache) snapshotPath(s changelog.SnapshotRef) string {
	return filepath.Join(l.path, fmt.Sprintf("%08x-%d%s", s.Sum, s.Size, snapshotSuffix))
}

// StoreSnapshot caches an externally stored snapshot. If reading it fails, it returns the error and caches nothing.
func (c *Copy) StoreSnapshot(s changelog.SnapshotRef, from io.Reader) error {
	var f *os.File
	if !c.withLease(func(l *groupCache) (err error) {
		if err = os.MkdirAll(l.path, 0o700); err == nil {
			f, err = os.CreateTemp(l.path, "*"+snapshotSuffix)
		}
		return err
	}) {
		return nil
	}
	_, err := io.Copy(f, from) // without the lock, so that transactions can continue
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), c.log.snapshotPath(s))
	}
	os.Remove(f.Name())
	return err
}

// HasSnapshot reports whether the copy has a file of the snapshot's size.
func (c *Copy) HasSnapshot(s changelog.SnapshotRef) bool {
	if c == nil {
		return false
	}
	info, err := os.Stat(c.log.snapshotPath(s))
	return err == nil && info.Size() == int64(s.Size)
}

// CachedSnapshot returns a cached snapshot, if it is intact.
func (c *Copy) CachedSnapshot(s changelog.SnapshotRef) (e changelog.Entry, ok bool) {
	if c == nil {
		return nil, false
	}
	e, err := os.ReadFile(c.log.snapshotPath(s))
	return e, err == nil && s.Matches(e)
}
