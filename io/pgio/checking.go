package pgio

import (
	"context"
	"database/sql"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A checkingReader applies TextColumns.Check. After a shuffle would be too late: the Kafka runner commits shuffled rows, and
// the old program must process them before an upgrade.
type checkingReader struct {
	source.Reader[textChange]
	check func([]sql.NullString) error
	err   error // ends all reading, because the wrapped reader has passed the row
}

func (r *checkingReader) Unwrap() any { return r.Reader }

func (r *checkingReader) Read(ctx context.Context, limit int, emit func(*textChange, model.Timestamp)) (source.Status, error) {
	status, err := r.Reader.Read(ctx, limit, func(c *textChange, at model.Timestamp) {
		if r.err == nil && c.Op != Delete && len(c.Row) > 0 {
			r.err = r.check(c.Row)
		}
		if r.err == nil {
			emit(c, at)
		}
	})
	if r.err != nil {
		return source.Status{}, r.err
	}
	return status, err
}
