package csvio

import (
	"bytes"
	"context"
	"io"

	"github.com/millrace/millrace/io/internal/filesource"
)

// This file finds the start of a record in the middle of a file, without reading the bytes before it.
//
// An arbitrary line either starts a record or continues a quoted field. The search follows both possibilities, until
// neither is inside a field:
//
//	line      if it starts a record   if it continues a field
//	some      outside                 inside
//	text",5   malformed               outside: the next line starts a record
//
// A possibility that makes a record malformed is dropped. If it was the true one, the previous split has that record and
// fails. The search is therefore not valid for a source that continues after a bad row.

// maxAmbiguousBytes limits the search in lines whose quotes fit both possibilities.
const maxAmbiguousBytes = 1 << 20

// quoteStates is the set of possible states at the start of a line. It is empty after a malformed record.
type quoteStates uint8

const (
	outsideQuotes quoteStates = 1 << iota
	insideQuotes
)

// allowSplitting lets files be split, if the starts of their records can be verified. A bad row must fail the job.
func (d *dialect) allowSplitting(files *filesource.Files) {
	if d.singleLineRecords || d.escape != 0 || d.inlineComments {
		return
	}
	files.Options.Unsplittable = false
	if !d.noQuotes {
		files.FindBoundary = d.findBoundary
	}
}

// findBoundary implements [filesource.BoundaryFinder].
func (d *dialect) findBoundary(ctx context.Context, in *filesource.Input) (offset int64, found bool) {
	start := in.Offset()

	// Quotes have no meaning in the lines that are skipped before the header.
	h, err := d.headerOf(ctx, in.File)
	if err != nil || start <= h.end {
		return h.end, err == nil
	}
	if h.isSpaced || d.hasSpacedRows(ctx, in.File, h) {
		trimmed := *d
		trimmed.trimsWhitespace = true
		d = &trimmed
	}

	states := outsideQuotes | insideQuotes
	// staysOpen is set while a record that began before the start would not have ended.
	staysOpen := true
	for states&insideQuotes != 0 {
		in.SkipLinesWithout(d.quote)
		line, err := in.NextLine()
		searched := in.Start() - start
		if staysOpen && (err == io.EOF || searched > int64(d.maxRecordBytes)) {
			return start, true // that record would cross a known boundary, or be too long
		}
		if err != nil || !staysOpen && searched > maxAmbiguousBytes {
			return 0, false
		}

		next := d.stateAfter(line, insideQuotes)
		staysOpen = staysOpen && next == insideQuotes
		if next == 0 && states&outsideQuotes != 0 {
			return in.Start(), true
		}
		if states&outsideQuotes != 0 {
			next |= d.stateAfter(line, outsideQuotes)
		}
		states = next
	}
	return in.Offset(), states == outsideQuotes
}

// stateAfter returns the state at the end of a line that starts in the given state. It must accept every line that
// [parser.parseQuotedRecord] accepts.
func (d *dialect) stateAfter(line []byte, state quoteStates) quoteStates {
	if state == outsideQuotes && d.comment != 0 && len(line) > 0 && line[0] == d.comment {
		return outsideQuotes
	}
	for {
		before, after, hasQuote := bytes.Cut(line, []byte{d.quote})
		if !hasQuote {
			return state
		}
		line = after
		if d.trimsWhitespace {
			before = d.trimSpace(before)
			after = d.trimSpace(after)
		}

		switch {
		case state == outsideQuotes && (len(before) == 0 || before[len(before)-1] == d.comma):
			state = insideQuotes
		case state == insideQuotes && len(line) > 0 && line[0] == d.quote: // a doubled quote
			line = line[1:]
		case state == insideQuotes && (len(after) == 0 || after[0] == d.comma):
			state = outsideQuotes
		case !d.lazyQuotes:
			return 0
		case state == outsideQuotes: // the other quotes of an unquoted field are text too
			_, line, _ = bytes.Cut(line, []byte{d.comma})
		}
	}
}
