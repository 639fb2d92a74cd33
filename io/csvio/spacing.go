package csvio

import (
	"context"

	"github.com/millrace/millrace/io/internal/filesource"
)

// This file detects files that have a space after each separator, as in "1, Paris". Only the start of a file decides,
// so that its splits agree.

// spacedRows is the number of rows that decide if the header has no such spaces, or if there is no header.
const spacedRows = 10

// useSpacing makes p trim its cells if its file, which has the given header, is spaced.
func (p *parser) useSpacing(ctx context.Context, h header) {
	if h.isSpaced {
		p.trimsWhitespace = true
		return
	}
	if !p.detectsSpacing {
		return
	}

	// The first row of the split spares other files a second read.
	p.beforeNextRecord = func(line []byte) {
		p.trimsWhitespace = p.countSpacedSeparators(line) > 0 && p.hasSpacedRows(ctx, p.in.File, h)
	}
}

// hasSpacedRows reports whether a space follows each separator in the first rows of f.
func (d *dialect) hasSpacedRows(ctx context.Context, f filesource.File, h header) bool {
	// With lazy quotes, trimming would change where records end.
	if !d.detectsSpacing || d.lazyQuotes {
		return false
	}
	p, err := d.openRows(ctx, f, h.end)
	if err != nil {
		return false
	}
	defer p.in.Close()

	separators := 0
	for range spacedRows {
		if p.next() != nil {
			break
		}
		n := d.countSpacedSeparators(p.record)

		// A space before the first cell shows that the spaces belong to the cells.
		if n == 0 || p.record[0] == ' ' {
			return false
		}
		separators += n
	}

	// A single space may belong to its cell.
	return separators > 1
}

// openRows returns a parser that trims the rows of f, which start at the given offset. The caller must close its input.
func (d *dialect) openRows(ctx context.Context, f filesource.File, firstRow int64) (*parser, error) {
	p, err := d.openStart(ctx, f)
	if err != nil {
		return nil, err
	}
	p.trimsWhitespace = true
	p.skipEmptyRows = true
	if err := p.skipTo(firstRow); err != nil {
		p.in.Close()
		return nil, err
	}
	return p, nil
}

// countSpacedSeparators returns the number of separators in a record if a space follows each, and otherwise 0. A
// separator at the end does not count, because editors remove trailing spaces.
func (d *dialect) countSpacedSeparators(record []byte) (n int) {
	quoted := false
	for i, c := range record {
		switch {
		case c == d.quote && !d.noQuotes:
			quoted = !quoted
		case c != d.comma || quoted || i == len(record)-1:
		case record[i+1] == ' ':
			n++
		default:
			return 0
		}
	}
	return n
}
