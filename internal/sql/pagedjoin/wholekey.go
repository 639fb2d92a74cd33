package pagedjoin

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/joinpage"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file reads the state that an aggregation stores for a join: one value or journal for each key.

// wholeKeysState is the name of that state within its transform.
const wholeKeysState = "windows"

// A wholeKey is all state of a join key.
type wholeKey struct {
	key    value.Row
	header wholeKeyHeader
	rows   [2][]value.Row
	format *wholeKeyFormat
}

// A wholeKeyHeader has the fields of the stored header that a join needs. The migration from its schema skips the others.
type wholeKeyHeader struct {
	Live  bool // the rows follow the header
	Panes int64
	Said  []storedPane
}

// A storedPane has the encoded results of a pane. If it is marked as a retraction, it is the only one, and has the panes of
// the rows instead: for each left row and then each right row, two varints give the differences of its pane from that of
// the previous row. Without any, all rows have the pane of Meta.
type storedPane struct {
	Meta model.Meta
	What []byte
}

func (p *storedPane) pane() joinpage.Pane {
	return joinpage.Pane{Number: p.Meta.Pane.Index + 1, At: p.Meta.Timestamp}
}

// bothSides is the stored form of the rows.
type bothSides struct{ A, B []value.Row }

// A wholeKeyFormat decodes the parts of a key that were stored with one schema.
type wholeKeyFormat struct {
	header  *coder.Migration[wholeKeyHeader]
	rows    *coder.Migration[bothSides]
	results *coder.Migration[[]Result]
}

func wholeKeyFormatOf(s *schema.Schema) (*wholeKeyFormat, error) {
	header, headerErr := migrationFrom[wholeKeyHeader](s.Frame)
	rows, rowsErr := migrationFrom[bothSides](s.Value)
	results, resultsErr := migrationFrom[[]Result](s.EmittedPanes)
	return &wholeKeyFormat{header, rows, results}, errors.Join(headerErr, rowsErr, resultsErr)
}

func migrationFrom[T any](stored *coder.Schema) (*coder.Migration[T], error) {
	c, err := coder.For[T]()
	if err != nil {
		return nil, err
	}
	if stored == nil {
		return nil, errors.New("the stored schema is not that of a join without windows")
	}
	return c.From(stored)
}

// A wholeKeyReader decodes the keys of a task.
type wholeKeyReader struct {
	formats map[int]*wholeKeyFormat // by the version of the schema
}

func (r *wholeKeyReader) formatOf(schemas []*schema.Schema, version int) (*wholeKeyFormat, error) {
	if f := r.formats[version]; f != nil {
		return f, nil
	}
	if version >= len(schemas) {
		return nil, fmt.Errorf("unknown schema version %d", version)
	}
	f, err := wholeKeyFormatOf(schemas[version])
	if err != nil {
		return nil, err
	}
	if r.formats == nil {
		r.formats = map[int]*wholeKeyFormat{}
	}
	r.formats[version] = f
	return f, nil
}

var (
	joinKeyCoder, _ = coder.ForKey[value.Row]()
	windowCoder, _  = coder.For[model.Window]()
	bytesCoder, _   = coder.For[[]byte]()
)

func (r *wholeKeyReader) read(schemas []*schema.Schema, e *backend.StoredEntry) (k *wholeKey, err error) {
	k = new(wholeKey)
	if _, err := joinKeyCoder.Decode(e.Key, &k.key); err != nil {
		return nil, err
	}

	version, records := e.JournalVersion, e.Journal
	if records == nil {
		// A value has the version and the number of windows, and is otherwise the record of an inline window.
		stored := e.Values[0]
		if len(stored) < 2 || stored[1] != 1 {
			return nil, joinpage.ErrCorrupt
		}
		version = int(stored[0])
		records = [][]byte{append([]byte{recordInlineWindow}, stored[2:]...)}
	}
	if k.format, err = r.formatOf(schemas, version); err != nil {
		return nil, err
	}

	j := journalReader{wholeKey: k}
	for _, src := range records {
		for len(src) > 0 && err == nil {
			src, err = j.readRecord(src[0], src[1:])
		}
	}
	return k, err
}

// The records of a journal whose key has one window.
const (
	recordRemoved       = 0
	recordInlineWindow  = 2
	recordChunkedWindow = 3
	recordClear         = 5
	recordChunk         = 6
)

// A journalReader applies records to a key.
type journalReader struct {
	*wholeKey
	isChunked bool // the rows are in chunks, which a new header keeps
}

func (j *journalReader) readRecord(record byte, src []byte) (rest []byte, err error) {
	switch record {
	case recordRemoved:
		j.isChunked = false
		return windowCoder.Decode(src, new(model.Window))
	case recordInlineWindow, recordChunkedWindow:
		if record == recordInlineWindow || !j.isChunked {
			j.rows = [2][]value.Row{}
		}
		j.isChunked = record == recordChunkedWindow
		return j.readWindow(src)
	case recordClear, recordChunk:
		side, size := binary.Uvarint(src)
		if size <= 0 || side > 1 {
			return nil, joinpage.ErrCorrupt
		}
		if record == recordChunk {
			return j.readChunk(src[size:])
		}
		j.rows[side] = nil
		return src[size:], nil
	}
	return nil, joinpage.ErrCorrupt
}

func (k *wholeKey) readWindow(src []byte) (rest []byte, err error) {
	k.header = wholeKeyHeader{}
	rest, err = k.format.header.Decode(src, &k.header)
	if err != nil || !k.header.Live {
		return rest, err
	}
	return k.appendRows(rest)
}

func (k *wholeKey) readChunk(src []byte) (rest []byte, err error) {
	const countBytes = 4
	if len(src) < countBytes {
		return nil, joinpage.ErrCorrupt
	}
	var chunk []byte
	if rest, err = bytesCoder.Decode(src[countBytes:], &chunk); err != nil {
		return nil, err
	}
	_, err = k.appendRows(chunk)
	return rest, err
}

func (k *wholeKey) appendRows(src []byte) (rest []byte, err error) {
	var both bothSides
	rest, err = k.format.rows.Decode(src, &both)
	k.rows[0] = append(k.rows[0], both.A...)
	k.rows[1] = append(k.rows[1], both.B...)
	return rest, err
}

// latest returns the last pane of the key.
func (k *wholeKey) latest() joinpage.Pane {
	p := joinpage.Pane{Number: k.header.Panes, At: model.MinTimestamp}
	for _, stored := range k.header.Said {
		p.At = max(p.At, stored.Meta.Timestamp)
	}
	return p
}

// hasRowPanes reports whether the key stores the panes of its rows in place of results.
func (k *wholeKey) hasRowPanes() bool {
	return len(k.header.Said) == 1 && k.header.Said[0].Meta.Pane.Retraction
}

// readRowPanes sets the panes of rows that have the order of k.rows.
func (k *wholeKey) readRowPanes(rows [2][]joinpage.Row) error {
	src := k.header.Said[0].What
	if len(src) == 0 {
		return nil
	}

	var pane joinpage.Pane
	for _, side := range rows {
		for i := range side {
			number, numberSize := binary.Varint(src)
			at, atSize := binary.Varint(src[max(numberSize, 0):])
			if numberSize <= 0 || atSize <= 0 {
				return joinpage.ErrCorrupt
			}
			src = src[numberSize+atSize:]
			pane.Number += number
			pane.At += model.Timestamp(at)
			side[i].Pane = pane
		}
	}
	if len(src) > 0 {
		return joinpage.ErrCorrupt
	}
	return nil
}

// results returns the panes of each stored result. An inner join without retractions may have stored none.
func (k *wholeKey) results() (map[Result][]joinpage.Pane, error) {
	panes := map[Result][]joinpage.Pane{}
	for _, stored := range k.header.Said {
		var results []Result
		if _, err := k.format.results.Decode(stored.What, &results); err != nil {
			return nil, err
		}
		for _, result := range results {
			panes[result] = append(panes[result], stored.pane())
		}
	}
	return panes, nil
}
