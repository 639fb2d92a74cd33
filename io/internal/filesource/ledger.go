package filesource

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model"
)

const ledgerVersion = 1

// A ledger is the position of a source that follows its files: the existing files and their read offsets.
type ledger struct {
	Version int `json:"v"`
	// Files lists the tracked files in discovery order. The slice is never nil, because its JSON key distinguishes a ledger
	// from other positions.
	Files []*trackedFile `json:"followed"`
	// Current is the 1-based index of the file being read, or 0. Turn is the number of elements emitted since the
	// reader switched to that file.
	Current int `json:"current,omitempty"`
	Turn    int `json:"turn,omitempty"`
	// Began is the time of the first directory scan, Looked is the time of the last scan, and Came is the time of the
	// last scan that found new data. Forgotten is the cutoff for Follow.Forget: files last modified before it are omitted
	// from Files and count as read. All four are in Unix nanoseconds; 0 means never.
	Began     int64 `json:"began,omitempty"`
	Looked    int64 `json:"looked,omitempty"`
	Came      int64 `json:"came,omitempty"`
	Forgotten int64 `json:"forgotten,omitempty"`
	// Latest is the latest event time of all elements.
	Latest    model.Timestamp `json:"latest"`
	Watermark model.Timestamp `json:"watermark"`
	// Read is the total number of content bytes read.
	Read int64 `json:"read,omitempty"`
}

// A trackedFile is the state of a followed file as of the last scan.
type trackedFile struct {
	Path stored.Path `json:"file"`
	// Link is the symbolic link through which the pattern matched the file, if any. Elements carry it as their file name.
	Link stored.Path `json:"link,omitempty"`
	// Origin is the path at which the file was discovered, if it has since moved.
	Origin   stored.Path        `json:"origin,omitempty"`
	ID       stored.Path        `json:"id"`
	Size     int64              `json:"size"`
	Modified int64              `json:"modified"`
	Format   compression.Format `json:"compression,omitempty"`
	Mark     fingerprint        `json:"mark"`
	// Start, if not empty, holds checksums of short prefixes of the file. They identify a partial copy that is too short
	// to compare with the fingerprint in Mark.
	Start prefixChecksums `json:"start,omitempty"`
	// Digest covers the content that has been read, which may extend beyond Offset. It is empty in the positions of older
	// releases.
	Digest digest `json:"digest,omitzero"`
	// NULs is the number of NUL bytes at the end of an uncompressed file, which may be preallocated space that is not yet
	// written. The fingerprint in Mark excludes them.
	NULs int64 `json:"nuls,omitempty"`
	// Offset is the content offset after the last emitted element, and Line the number of line endings before it.
	Offset int64 `json:"offset"`
	Line   int64 `json:"line"`
	// Latest is the file's maximum event time or, before any element is emitted, its first event time.
	Latest model.Timestamp `json:"latest"`
	// Done is set if there is nothing to read until the file changes.
	Done bool `json:"done,omitempty"`
	// Aside is set if the file is suspended because the data after Offset could not be read.
	Aside bool `json:"aside,omitempty"`
	// Cut is set if the last element was emitted without a line ending.
	Cut bool `json:"cut,omitempty"`

	// The remaining fields are not checkpointed; they are recomputed after a restart.
	order          int
	hole           int64         // the number of leading NULs; set once the file has been opened
	before         *scanProgress // scan progress before the file appeared; nil if an earlier reader found the file
	editedVersion  Info          // the last version of the file that did not match Digest
	backlogEnd     int64         // file size at the time of MarkBacklog
	quiet          unchangedPeriod
	waiting        bool // awaiting the rest of a line, a record or compressed data
	stalled        bool // still waiting after Follow.Settle
	hasSuccessor   bool // rotated, and the active log has content
	sampled        bool // the first event time has been sampled
	drained        bool // all available compressed data has been read
	retried        bool // suspended by an earlier reader; this reader has not warned yet
	missedScans    int  // consecutive scans that did not find the file
	firstMissedAt  model.Timestamp
	secondMissedAt model.Timestamp // time of the second consecutive scan that did not find the file
	awaited        model.Timestamp // time of the last scan that saw the content being rewritten
}

func (e *trackedFile) originalPath() string {
	if e.Origin != "" {
		return string(e.Origin)
	}
	return string(e.Path)
}

func (e *trackedFile) isCompressed() bool { return e.Format != compression.None }

// isUnchanged reports whether file is the tracked file e and is unmodified.
func (e *trackedFile) isUnchanged(file Info) bool {
	return file.ID == string(e.ID) && file.Size == e.Size && file.Modified == e.Modified
}

// unreadBytes returns the number of known unread bytes. For a compressed file it is an estimate.
func (e *trackedFile) unreadBytes() int64 {
	if e.Done {
		return 0
	}
	return max(e.Size-e.Offset, 0)
}

func newLedger() ledger {
	return ledger{Version: ledgerVersion, Files: []*trackedFile{}, Latest: model.MinTimestamp, Watermark: model.MinTimestamp}
}

func decodeLedger(b []byte) (l ledger, err error) {
	if err := stored.Decode("position", b, ledgerVersion, &l); err != nil {
		return ledger{}, fmt.Errorf("%w; if Follow was enabled after the checkpoint was taken, use a new state directory", err)
	}
	isInvalid := func(e *trackedFile) bool {
		return e == nil || e.Path == "" || e.Offset < 0 || e.Line < 0 || e.Size < 0 || e.Mark.Bytes < 0 || e.Digest.Bytes < 0 || e.NULs < 0 || e.NULs > e.Size || !e.Format.Valid()
	}
	if l.Files == nil || l.Current < 0 || l.Current > len(l.Files) || slices.ContainsFunc(l.Files, isInvalid) {
		return ledger{}, stored.CorruptError("position", b, errors.New("not a valid list of followed files"))
	}
	return l, nil
}

// A fileQueue is a min-heap, by event time, of the files with unread data.
type fileQueue []*trackedFile

func (q fileQueue) Len() int { return len(q) }
func (q fileQueue) Less(i, j int) bool {
	if q[i].Latest != q[j].Latest {
		return q[i].Latest < q[j].Latest
	}
	return q[i].order < q[j].order
}
func (q fileQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *fileQueue) Push(e any)   { *q = append(*q, e.(*trackedFile)) }
func (q *fileQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
