package csvio

import (
	"context"
	"errors"

	"github.com/millrace/millrace/io/internal/filesource"
)

// This file finds the header below a title. Only a file whose first record is not its header pays for the search.

// maxTitleRecords is the number of records that may precede the header.
const maxTitleRecords = 20

// mayBeTitle reports whether the first record of f may be a title. h and err are the results of reading that record.
func (d *dialect) mayBeTitle(h header, err error, f filesource.File) bool {
	if d.isHeader == nil || d.columns != nil || d.skipLines > 0 {
		return false
	}
	if err != nil {
		return isMalformed(err)
	}
	return !d.isHeader(h.names, f.Path)
}

func isMalformed(err error) bool {
	_, is := errors.AsType[*RowError](err)
	return is
}

// headerBelowTitle returns the header of f, if only a title precedes it.
func (d dialect) headerBelowTitle(ctx context.Context, f filesource.File) (_ header, found bool) {
	p, err := d.openStart(ctx, f)
	if err != nil {
		return header{}, false // the caller reports that the first record is not the header
	}
	defer p.in.Close()

	var above []header
	for len(above) <= maxTitleRecords {
		h, err := p.readNames()
		if err != nil && !isMalformed(err) || p.in.InRefusedLine() {
			break
		}
		if err != nil || !d.isHeader(h.names, f.Path) {
			above = append(above, h)
			continue
		}

		// Sorting a file moves rows above its header, and they must not be dropped.
		followsEmptyLine := len(above) > 0 && p.in.Start() > above[len(above)-1].end
		rows := 0
		for _, record := range above {
			if mayBeRow(record.names, len(h.names)) {
				rows++
			}
		}
		return h, rows == 0 || rows == 1 && followsEmptyLine
	}
	return header{}, false
}

// mayBeRow reports whether a record has the given number of cells, and most of them have content.
func mayBeRow(cells []string, width int) bool {
	filled := 0
	for _, cell := range cells {
		if cell != "" {
			filled++
		}
	}
	return len(cells) == width && 2*filled > width
}
