// Package msglog is the contract between an inbox (package io/inbox) and the runners, which provide its storage.
// Neither side imports the other.
//
// A log stores entries in order and does not remove duplicates. The inbox's reader does that, so deduplication is
// implemented once for all runners.
//
// Invariant: an entry is visible to cursors only once it is durable, and its offset never changes.
package msglog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// An Entry is the unit of storage and of deduplication.
type Entry struct {
	// ID is "" if the entry is exempt from deduplication.
	ID   string
	Time model.Timestamp
	Data []byte
	// Offset is the entry's position, and Next is greater than Offset and at most the next entry's Offset.
	// A cursor sets both.
	Offset, Next int64
}

// Encode appends the stored form of e to b: the version, the time, the length of the ID, the ID and the data.
func (e *Entry) Encode(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, version), uint64(e.Time))
	b = binary.AppendUvarint(b, uint64(len(e.ID)))
	return append(append(b, e.ID...), e.Data...)
}

const version = 1

// ErrCorrupt reports an entry that cannot be decoded.
var ErrCorrupt = errors.New("corrupt inbox entry, or one written by a later version")

// Decode is the inverse of [Entry.Encode]. The entry's Data shares memory with b.
func Decode(b []byte) (Entry, error) {
	if len(b) < 10 || b[0] != version {
		return Entry{}, ErrCorrupt
	}
	n, size := binary.Uvarint(b[9:])
	if size <= 0 || n > uint64(len(b)-9-size) {
		return Entry{}, ErrCorrupt
	}
	rest := b[9+size:]
	return Entry{ID: string(rest[:n]), Time: model.Timestamp(binary.BigEndian.Uint64(b[1:])), Data: rest[n:]}, nil
}

// A Position describes the part of a log that a reader still needs. Next is the offset of the first entry that it
// needs, and IDs is the offset of the first deduplication ID that it needs.
type Position struct{ IDs, Next int64 }

// Errors returned by [Log.Append]. Each guarantees that no entry was stored.
var (
	ErrFull        = errors.New("the inbox is full")
	ErrUnavailable = errors.New("the inbox is not accepting messages, because the job is starting or stopping")
	ErrTooLarge    = errors.New("the message is too large for the inbox")
)

// A Log stores the entries of one inbox. It is safe for concurrent use.
type Log interface {
	// Location identifies the storage. A position is meaningless in a log with another location.
	Location() string
	// ID returns a word that differs for each log that is ever created at the location, or "" if there is none. A position
	// is meaningless in a log with another ID.
	ID(ctx context.Context) (string, error)
	// Append returns once the entries are durable.
	Append(ctx context.Context, entries []Entry) error
	// Bounds returns the offset of the first retained entry, and the end of the log.
	Bounds(ctx context.Context) (first, end int64, err error)
	// Open returns a cursor that starts at the offset p.IDs. For offsets before p.Next, the cursor may omit the entries'
	// data, and may skip entries that have no ID.
	Open(ctx context.Context, p Position) (Cursor, error)
	// Release reports that a durable checkpoint needs nothing before p.
	Release(ctx context.Context, p Position) error
}

// A Cursor reads a log. It is used by one goroutine at a time.
type Cursor interface {
	// Poll returns the next entries without waiting for any, and the last known end of the log, or -1. An error
	// that wraps [source.ErrChanged] reports that needed entries are missing.
	Poll() (entries []Entry, end int64, err error)
	// WakeBy registers a callback for new entries, as in [source.Waking]. It reports whether callbacks are supported.
	WakeBy(wake func()) bool
	// Reported notifies the log that the reader has reported position p, which a checkpoint in progress may store.
	Reported(p Position)
	Close() error
}

// A Source is a source that needs a log.
type Source interface {
	// Log returns the log's name, which is safe in paths and topics, and its size limit.
	Log() (name string, maxBytes int64)
	// Attach gives the source its log. It is called in every process before the source is used. If the receive argument
	// is false, the source must not append to the log.
	Attach(ctx context.Context, log Log, receive bool) (detach func(), err error)
}

// SourceOf returns the source of n if it needs a log, and nil otherwise.
func SourceOf(n *model.Node) Source {
	spec, ok := n.Spec.(interface{ Reads() any })
	if !ok {
		return nil
	}
	s, _ := source.As[Source](spec.Reads())
	return s
}

// InboxNodes returns the sources of p that need a log. It returns an error if two of them have the same log.
func InboxNodes(p *model.Pipeline) (list []*model.Node, err error) {
	byName := map[string]*model.Node{}
	for _, n := range p.Nodes() {
		if s := SourceOf(n); s != nil {
			name, _ := s.Log()
			if other := byName[name]; other != nil {
				return nil, fmt.Errorf("%v: %s: the inbox %q is already read by %s (%v); give each inbox its own name, or use one collection twice", n.Site, n.Name, name, other.Name, other.Site)
			}
			byName[name], list = n, append(list, n)
		}
	}
	return list, nil
}
