package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/util/outage"
)

type stateError string

func (e stateError) Error() string    { return "SQLSTATE " + string(e) }
func (e stateError) SQLState() string { return string(e) }

type mysqlError struct {
	Number  uint16
	Message string
}

func (e *mysqlError) Error() string { return e.Message }

func TestASinkWaitsForAReadOnlyServerOnNewConnections(t *testing.T) {
	for failure, isOutage := range map[error]bool{
		stateError("25006"): true,
		&mysqlError{1792, "Anweisung kann in einer READ ONLY-Transaktion nicht ausgeführt werden"}: true,
		stateError("42501"): false,
		&mysqlError{1290, "The MySQL server is running with the --read-only option so it cannot execute this statement"}:        true,
		&mysqlError{1290, "The MySQL server is running with the --secure-file-priv option so it cannot execute this statement"}: false,
	} {
		f := &fakeDatabase{most: 1}
		db := open(t, f)
		answer := failure
		s := Sink(db, "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error {
			if answer != nil {
				return answer
			}
			return insert(ctx, tx, lines[0])
		}, WriteOptions{})
		output := prepareCommittables(t, s, "a")

		err := s.Commit(t.Context(), output)
		isDiscarded := db.Stats().OpenConnections == 0
		if !errors.Is(err, failure) || outage.Is(err) != isOutage || outage.IsReadOnly(err) != isOutage || isDiscarded != isOutage {
			t.Errorf("%v: got %v; outage: %v; connection discarded: %v", failure, err, outage.Is(err), isDiscarded)
		}

		answer = nil
		if err := s.Commit(t.Context(), output); err != nil || !slices.Equal(f.saved.lines, []string{"a"}) {
			t.Errorf("%v: got the rows %q and the error %v", failure, f.saved.lines, err)
		}
	}
}
