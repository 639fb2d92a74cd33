package schemas

import (
	"encoding/binary"
	"time"

	"github.com/millrace/millrace/io/tables/internal/service"
)

// This file lets a format convert the fields of a record to columns directly, and not through JSON.

// A SplittingCodec is a [Codec] whose data has one shape, and can be split.
type SplittingCodec interface {
	// NewSplitter returns the splitter for columns that need no resolution against the schema, or nil if there is none.
	NewSplitter(columns []Column, zone *time.Location) Splitter
}

// A Splitter converts the data of one schema, without its ID. It is not safe for concurrent use.
//
// Invariant: its results give the same row or error as the result of [Codec.AppendJSON]. It declines all data for which
// AppendJSON fails, so that AppendJSON alone decides on those errors.
type Splitter interface {
	// Split returns the cells by the positions of their columns, and a JSON object with the fields that it has neither
	// converted nor skipped. Both are valid until the next call, and may share memory with data.
	Split(data []byte) (cells []service.Cell, rest []byte, ok bool)
}

type splitterKey struct {
	id     uint32
	reader *Reader
}

// A schemaSplitter has a nil Splitter if the data of its schema cannot be split.
type schemaSplitter struct {
	Splitter
	codec Codec
}

type lastSplit struct {
	schemaSplitter
	key  splitterKey
	data []byte
}

// addSplitter records that the last schema needs no resolution for a reader.
func (d *Decoder) addSplitter(reader *Reader) {
	codec, canSplit := d.last.Codec.(SplittingCodec)
	key := splitterKey{d.last.id, reader}
	if _, isKnown := d.splitters[key]; isKnown || !canSplit {
		return
	}
	if d.splitters == nil {
		d.splitters = map[splitterKey]schemaSplitter{}
	}
	d.splitters[key] = schemaSplitter{codec.NewSplitter(reader.Columns(), reader.Zone), d.last.Codec}
}

// Split is a faster alternative to [Decoder.JSON] and [Decoder.Resolve]; see [Splitter]. If it reports false, the caller
// must use those. That is always so for the first data of a schema, because Split sends no request.
func (d *Decoder) Split(data []byte, reader *Reader) (cells []service.Cell, rest []byte, ok bool) {
	if !HasID(data) {
		return nil, nil, false
	}
	key := splitterKey{binary.BigEndian.Uint32(data[1:]), reader}
	if d.split.key != key || d.split.Splitter == nil {
		d.split.key = key
		d.split.schemaSplitter = d.splitters[key]
	}
	if d.split.Splitter == nil {
		return nil, nil, false
	}
	d.split.data = data[headerBytes:]
	return d.split.Split(d.split.data)
}

// WholeJSON returns the JSON of the data that the last call of [Decoder.Split] has accepted.
func (d *Decoder) WholeJSON() []byte {
	object, _, _ := d.split.codec.AppendJSON(nil, d.split.data) // a splitter accepts only valid data
	return object
}
