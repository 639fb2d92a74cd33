package pgio

import (
	"database/sql"
	"slices"
)

// A table of [GroupedTextEdits] can parse a row while its values are still in the connection's buffer, and so skip the
// texts. The parsed row travels in place of the texts, as the list parsedMarker, key, row. It has no type of its own,
// because the source's element type is part of a job's version.

// A parseFunc returns the key and the row that the conversion of GroupedTextEdits would return for the given texts, where
// nil is NULL. It must not retain the texts.
//
// It runs outside any transform, so it cannot report an error. It returns false instead, and the conversion then receives
// the texts.
type parseFunc = func(texts [][]byte) (key, row string, ok bool)

// ParseRowsWith makes the source of [GroupedTextEdits] parse its rows. Each decoder calls newParser, so a parser need not
// be safe for concurrent use.
func (m *memberSource) ParseRowsWith(newParser func() parseFunc) { m.newParser = newParser }

// parsedMarker starts a parsed row. It differs from NULL and from every text.
var parsedMarker = sql.NullString{String: "parsed"}

const (
	parsedLen      = 3 // the marker, the key and the row
	parsedPerChunk = 128
	// maxChunkedRowBytes bounds the memory that a chunk retains after its rows have been processed.
	maxChunkedRowBytes = 2 << 10
)

// asParsed returns the key and the row, if the texts stand for a parsed row.
func asParsed(texts []sql.NullString) (key, row string, ok bool) {
	if len(texts) != parsedLen || texts[0] != parsedMarker {
		return "", "", false
	}
	return texts[1].String, texts[2].String, true
}

// A rowParser applies a parseFunc to the rows of one decoder.
type rowParser struct {
	parse   parseFunc
	targets []scanTarget
	texts   [][]byte         // the argument of parse
	chunk   []sql.NullString // the unused part of an allocation that several parsed rows share
}

// newRowParser returns nil if the rows of d must be decoded to texts.
func (c *capture) newRowParser(d *decoder) *rowParser {
	if c.newParser == nil || len(d.fieldsWithoutColumn) > 0 {
		return nil
	}
	return &rowParser{parse: c.newParser(), targets: d.targets, texts: make([][]byte, len(d.targets))}
}

// parseRow returns a parsed row, or nil if the row must be decoded to texts.
func (p *rowParser) parseRow(values [][]byte, omitted []bool) []sql.NullString {
	defer clear(p.texts) // they would retain the buffer of a large message
	for i := range p.targets {
		t := &p.targets[i]
		if omitted != nil && omitted[t.index] {
			return nil
		}
		p.texts[i] = values[t.index]
		if t.isPadded {
			p.texts[i] = trimPadding(p.texts[i])
		}
	}

	key, row, ok := p.parse(p.texts)
	if !ok {
		return nil
	}
	parsed := p.allocate(len(row))
	parsed[0] = parsedMarker
	parsed[1].String = key
	parsed[2].String = row
	return parsed
}

func (p *rowParser) allocate(rowBytes int) []sql.NullString {
	if rowBytes > maxChunkedRowBytes {
		return make([]sql.NullString, parsedLen)
	}
	if len(p.chunk) == 0 {
		p.chunk = make([]sql.NullString, parsedLen*parsedPerChunk)
	}
	parsed := slices.Clip(p.chunk[:parsedLen])
	p.chunk = p.chunk[parsedLen:]
	return parsed
}

// trimPadding differs from bytes.TrimRight in that a blank value does not become nil, which is NULL.
func trimPadding(text []byte) []byte {
	for len(text) > 0 && text[len(text)-1] == ' ' {
		text = text[:len(text)-1]
	}
	return text
}

// decodeNewRow is decode for a row that is to be stored. It returns a parsed row if possible.
func (d *decoder) decodeNewRow(values [][]byte, omitted []bool) (row any, missing []string, err error) {
	if d.parser == nil {
		return d.decode(values, omitted)
	}
	parsed := d.parser.parseRow(values, omitted)
	if parsed == nil {
		return d.decode(values, omitted)
	}
	*d.row.Pointer.(*[]sql.NullString) = parsed
	return d.row.Take(), nil, nil
}
