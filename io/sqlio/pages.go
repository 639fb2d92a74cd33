package sqlio

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dbtx"
	"github.com/millrace/millrace/io/internal/rowvar"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

const (
	defaultPageRows = 5000
	// maxPageBytes is the size of texts and byte strings at which a page ends early.
	maxPageBytes = 16 << 20
)

// A position is the unread key range (After, Through] of a split. It is stored as JSON.
type position struct {
	Version int    `json:"sqlio"`
	After   cursor `json:"after,omitempty"`
	Through cursor `json:"through,omitempty"`
	// Digest covers the emitted rows of a split that is read as a snapshot. Such a split ends with the table, not at Through.
	Digest *dbtx.Digest `json:"digest,omitempty"`
}

const positionVersion = 1

func (p position) toSplit(id string, size int64) source.Split {
	p.Version = positionVersion
	encoded, _ := json.Marshal(p) // checkCursorStorable has validated the cursors; after an error, Open would reject the empty position
	return source.Split{ID: id, Position: encoded, Size: size}
}

// A pageSize limits the rows and the bytes of the pages of one reader.
type pageSize struct {
	maxRows, maxBytes int
	// nextRows is the LIMIT of the next query.
	nextRows int
}

func newPageSize(maxRows, maxBytes int) pageSize {
	return pageSize{maxRows: maxRows, maxBytes: maxBytes, nextRows: maxRows}
}

// adapt chooses the next LIMIT after a page of the given size. Drivers receive and discard the rest of a result that ends
// early, so the LIMIT aims at half of maxBytes, and at most doubles.
func (s *pageSize) adapt(rows, bytes int) {
	if rows == 0 {
		return
	}
	fitting := s.maxBytes / 2 / max(bytes/rows, 1)
	growth := min(s.nextRows, s.maxRows-s.nextRows)
	s.nextRows = max(1, min(fitting, s.nextRows+growth))
}

// A byteCounter is a scan destination that adds up the lengths of values.
type byteCounter struct{ bytes int }

func (c *byteCounter) Scan(value any) error {
	switch v := value.(type) {
	case string:
		c.bytes += len(v)
	case []byte:
		c.bytes += len(v)
	}
	return nil
}

// A pageReader reads a key range with one query per page.
type pageReader struct {
	input     sourceInput
	paginator *keysetPaginator
	id        string
	pageSize  pageSize
	position
	progress source.Progress

	newRow       func() rowvar.Variable
	rows         []any         // results of rowvar.Variable.Take
	cursors      []any         // the cursors of rows, concatenated
	digests      []dbtx.Digest // for a snapshot, Digest after each of rows
	nextRowIndex int           // index in rows
	isLastPage   bool          // no rows remain in the range after this page
}

func (r *pageReader) open(ctx context.Context, in sourceInput, newRow func() rowvar.Variable, order []string, pageRows int, s source.Split) error {
	*r = pageReader{input: in, newRow: newRow, id: s.ID, pageSize: newPageSize(cmp.Or(pageRows, defaultPageRows), maxPageBytes)}
	return in.run(ctx, func(ctx context.Context) (err error) {
		if r.paginator, err = in.newPaginator(ctx, order); err != nil {
			return err
		}
		names := r.paginator.orderColumnNames
		isValid := func(c cursor) bool { return c == nil || len(c) == len(names) }
		if json.Unmarshal(s.Position, &r.position) != nil || r.Version != positionVersion || !isValid(r.After) || !isValid(r.Through) {
			return misuseError{fmt.Errorf("the position of split %q was not written by a source ordered by %q; use the source that wrote it, or start without the checkpoint", s.ID, names)}
		}
		r.isLastPage = r.Through == nil
		return nil
	})
}

// isExhausted reports whether all rows of the range have been emitted.
func (r *pageReader) isExhausted() bool { return r.isLastPage && r.nextRowIndex == len(r.rows) }

// emitRows emits up to limit rows, and calls fetch if it needs a page.
func (r *pageReader) emitRows(ctx context.Context, limit int, fetch func(context.Context) error, emit func(row any)) error {
	if r.nextRowIndex == len(r.rows) && !r.isLastPage {
		if err := r.input.run(ctx, fetch); err != nil {
			r.rows, r.nextRowIndex, r.isLastPage = nil, 0, false
			return err
		}
	}
	n := min(limit, len(r.rows)-r.nextRowIndex)
	for range n {
		r.nextRowIndex++
		emit(r.rows[r.nextRowIndex-1])
	}
	if width := len(r.paginator.orderColumnsSQL); n > 0 {
		r.After = slices.Clone(r.cursors[(r.nextRowIndex-1)*width : r.nextRowIndex*width])
		if r.Digest != nil {
			*r.Digest = r.digests[r.nextRowIndex-1]
		}
	}
	r.progress.Done += int64(n)
	r.progress.Total = max(r.progress.Total, r.progress.Done)
	return nil
}

// query returns the mapped columns and the cursor of the rows in (after, through], in order.
func (r *pageReader) query(ctx context.Context, after, through cursor, limitClause string) (*sql.Rows, error) {
	k := r.paginator
	separator, prefix := ", ", ""
	if r.input.row.columns != nil && k.dialect == dbcatalog.SQLite {
		separator, prefix = ", +", "+" // drivers convert the text of a plain DATETIME column, and hide whether it has an offset
	}
	query, args := k.rangeQuery(prefix+strings.Join(k.quotedFieldColumns, separator)+", "+k.cursorSelectList, after, through)
	return queryAfterMigrations(ctx, k.db, query+" ORDER BY "+strings.Join(k.orderColumnsSQL, ", ")+limitClause, args...)
}

func (r *pageReader) fetchPage(ctx context.Context) error {
	k, through, row := r.paginator, r.Through, r.newRow()
	var digester dbtx.Digester
	if r.Digest != nil {
		through, digester.Digest = nil, *r.Digest
	}
	if err := k.checkBounds(ctx, r.After, through); err != nil {
		return err
	}
	rows, err := r.query(ctx, r.After, through, fmt.Sprint(" LIMIT ", r.pageSize.nextRows))
	if err != nil {
		return err
	}
	defer rows.Close()
	at := make(cursor, len(k.orderColumnsSQL))
	destinations := append(k.scanDestinations(row.Pointer), at.scanDestinations()...)
	var size byteCounter
	counters := slices.Repeat([]any{&size}, len(destinations))
	clear(r.rows) // a shorter page would not overwrite all rows
	r.rows, r.cursors, r.digests, r.nextRowIndex = r.rows[:0], r.cursors[:0], r.digests[:0], 0
	for size.bytes < r.pageSize.maxBytes && rows.Next() {
		if err := rows.Scan(destinations...); err != nil {
			return scanError(err)
		}
		if err := rows.Scan(counters...); err != nil {
			return err
		}
		if err := k.checkCursorStorable(at); err != nil {
			return err
		}
		if len(r.rows) > 0 && at.equal(r.cursors[len(r.cursors)-len(at):]) {
			return k.duplicateKeyError()
		}
		r.rows, r.cursors = append(r.rows, row.Take()), append(r.cursors, at...)
		if r.Digest != nil {
			if err := digester.Add(rows); err != nil {
				return err
			}
			r.digests = append(r.digests, digester.Digest)
		}
	}
	r.isLastPage = len(r.rows) < r.pageSize.nextRows && size.bytes < r.pageSize.maxBytes
	r.pageSize.adapt(len(r.rows), size.bytes)
	return rows.Err()
}

func (r *pageReader) Position() source.Split {
	return r.toSplit(r.id, r.progress.Total-r.progress.Done)
}

func (r *pageReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (r *pageReader) Progress() source.Progress  { return r.progress }
func (r *pageReader) Close() error               { return nil }
