package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// prepared writes lines to s, and returns the committables.
func prepared(t *testing.T, s sink.Sink[string], lines ...string) []sink.Committable {
	t.Helper()
	w, err := s.Open(t.Context(), sink.Shard{Of: 1, Owner: "0123456789abcdef"})
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		if err := w.Write(t.Context(), &line, &model.Meta{}); err != nil {
			t.Fatal(err)
		}
	}
	data, err := w.Prepare(t.Context())
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return []sink.Committable{{Shard: sink.Shard{Of: 1}, Data: data}}
}

// wantLines checks the contents of the table "lines", ignoring order.
func wantLines(t *testing.T, db *sql.DB, want ...string) {
	t.Helper()
	got, err := texts(db, "SELECT line FROM lines ORDER BY line")
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the table has %q, want %q", got, want)
	}
}

func TestAFunctionGetsAFewRowsInTheirOrder(t *testing.T) {
	everyDatabase(t, func(t *testing.T, db *sql.DB) {
		var calls []string
		s := sqlio.Sink(db, "lines", func(_ context.Context, _ *sql.Tx, lines []string) error {
			calls = append(calls, strings.Join(lines, ""))
			return nil
		}, sqlio.WriteOptions{MaxRows: 3})
		all := append(prepared(t, s, "a", "b", "c", "d", "e", "f", "g"), prepared(t, s, "h")...)
		if err := s.Commit(t.Context(), all); err != nil {
			t.Fatal(err)
		}
		if want := []string{"abc", "def", "g", "h"}; !slices.Equal(calls, want) {
			t.Errorf("the function got %q, want %q", calls, want)
		}
	})
}

// However the write function fails, nothing is written, and the next commit writes all rows.
func TestAFunctionThatFailsHasWrittenNothing(t *testing.T) {
	for _, tt := range []struct {
		fails func(tx *sql.Tx) error
		calls int
		want  string
	}{
		{func(*sql.Tx) error { return errors.New("no") }, 3, "sqlio: lines: writing rows 3 to 3 of 3: no"},
		{func(*sql.Tx) error { panic("no") }, 3, "writing rows 3 to 3 of 3: panic: no"},
		{func(*sql.Tx) error { runtime.Goexit(); return nil }, 3, "exited its goroutine"},
		{(*sql.Tx).Rollback, 1, "committed or rolled back the transaction"},
	} {
		t.Run(tt.want, func(t *testing.T) {
			everyDatabase(t, func(t *testing.T, db *sql.DB) {
				do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
				calls, fails := 0, true
				s := sqlio.Sink(db, "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error {
					if err := insert(ctx, tx, lines); err != nil || lines[0] != "c" || !fails {
						return err
					}
					calls++
					return tt.fails(tx)
				}, sqlio.WriteOptions{MaxRows: 2})
				all := prepared(t, s, "a", "b", "c")
				if err := s.Commit(t.Context(), all); err == nil || !strings.Contains(err.Error(), tt.want) || calls != tt.calls {
					t.Errorf("after %d calls, the commit returned %v, want %q after %d", calls, err, tt.want, tt.calls)
				}
				wantLines(t, db)
				fails = false
				if err := s.Commit(t.Context(), all); err != nil {
					t.Error(err)
				}
				wantLines(t, db, "a", "b", "c")
			})
		})
	}
}

// Without a check after each call, the first rows would be written by every attempt.
func TestAFunctionThatCommitsIsCalledOnce(t *testing.T) {
	everyDatabase(t, func(t *testing.T, db *sql.DB) {
		do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
		s := sqlio.Sink(db, "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error {
			return errors.Join(insert(ctx, tx, lines), tx.Commit(), insert(ctx, tx, lines)) // like a loop that commits after each batch
		}, sqlio.WriteOptions{MaxRows: 1})
		err := s.Commit(t.Context(), prepared(t, s, "a", "b"))
		if permanent := model.PermanentError(nil); !errors.As(err, &permanent) || !permanent.Permanent() {
			t.Errorf("got %v, want a permanent error", err)
		}
		wantLines(t, db, "a")
	})
}

// An initial load may have more rows than the database can write within the commit timeout. Rows written before the
// timeout are kept.
func TestALargeBatchTakesSeveralTransactions(t *testing.T) {
	everyDatabase(t, func(t *testing.T, db *sql.DB) {
		do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
		late := true
		s := sqlio.Sink(db, "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error {
			if late && lines[0] == "110000" {
				return errors.New("out of time")
			}
			return insert(ctx, tx, lines[:1])
		}, sqlio.WriteOptions{MaxRows: 10_000})
		lines := make([]string, 250_000)
		for i := range lines {
			lines[i] = fmt.Sprintf("%06d", i)
		}
		all := prepared(t, s, lines...)
		if err := s.Commit(t.Context(), all); err == nil || !strings.Contains(err.Error(), "writing rows 110001 to 120000 of 250000: out of time") {
			t.Error(err)
		}
		var want []string
		for i := 0; i < 250_000; i += 10_000 {
			want = append(want, lines[i])
		}
		wantLines(t, db, want[:10]...)
		late = false
		if err := s.Commit(t.Context(), append(all, prepared(t, s, "more")...)); err != nil {
			t.Error(err)
		}
		wantLines(t, db, append(want, "more")...)
	})
}

// A job without a state directory restarts from scratch after a failure, so it must leave no partial output.
func TestJobThatCannotBeContinuedWritesAllOrNothing(t *testing.T) {
	db := inFile(t, filepath.Join(t.TempDir(), "db"))
	do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
	s := sqlio.Sink(db, "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error {
		if lines[0] == "last" {
			return errors.New("no")
		}
		return insert(ctx, tx, lines[:1])
	}, sqlio.WriteOptions{MaxRows: 50_000})
	all := prepared(t, s, append(make([]string, 150_000), "last")...)
	if _, err := s.Open(t.Context(), sink.Shard{Of: 1}); err != nil {
		t.Fatal(err)
	}
	if err := s.Commit(t.Context(), all); err == nil {
		t.Error("the commit succeeded, want an error")
	}
	wantLines(t, db)
}

// Two processes may commit the same batch concurrently. Only one of them writes it.
func TestConcurrentCommitsOfOneBatchWriteOnce(t *testing.T) {
	everyDatabase(t, func(t *testing.T, db *sql.DB) {
		do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
		s := sqlio.Sink(db, "lines", insert, sqlio.WriteOptions{})
		for range 20 {
			do(t, db, "DELETE FROM lines")
			all := prepared(t, s, "a", "b")
			var both sync.WaitGroup
			for range 2 {
				both.Go(func() {
					if err := s.Commit(t.Context(), all); err != nil {
						t.Error(err)
					}
				})
			}
			both.Wait()
			wantLines(t, db, "a", "b")
		}
	})
}

func TestTokensAreRemovedAfterDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := inFile(t, filepath.Join(t.TempDir(), "db"))
		do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
		s := sqlio.Sink(db, "lines", insert, sqlio.WriteOptions{})
		commit := func(all []sink.Committable, tokens int) {
			t.Helper()
			if err := s.Commit(t.Context(), all); err != nil {
				t.Fatal(err)
			}
			if left, err := texts(db, "SELECT token FROM millrace_commits"); err != nil || len(left) != tokens {
				t.Errorf("got tokens %q, want %d: %v", left, tokens, err)
			}
		}
		first := prepared(t, s, "a")
		commit(first, 1)
		time.Sleep(6 * 24 * time.Hour)
		second := prepared(t, s, "b")
		commit(second, 2)
		time.Sleep(2 * 24 * time.Hour)
		commit(first, 2) // a replayed commit that writes nothing new removes no tokens
		third := prepared(t, s, "c")
		commit(append(first, third...), 3)
		commit(append(first, third...), 3)
		commit(prepared(t, s, "d"), 3) // this commit omits the first batch, so that batch's expired token is removed
		wantLines(t, db, "a", "b", "c", "d")
		db.Close()
	})
}

// Without backpressure, batches would keep growing if the database is slower than the pipeline.
func TestThePipelineWaitsForASlowDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := inFile(t, filepath.Join(t.TempDir(), "db"))
		slow := make(chan struct{})
		s := sqlio.Sink(db, "lines", func(context.Context, *sql.Tx, []string) error { <-slow; return nil }, sqlio.WriteOptions{})
		all := prepared(t, s, "a")
		w, err := s.Open(t.Context(), sink.Shard{Of: 1})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if err := s.Commit(t.Context(), all); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		written, megabyte := 0, strings.Repeat("a", 1<<20)
		go func() {
			for range 50 {
				if err := w.Write(t.Context(), &megabyte, &model.Meta{}); err != nil {
					t.Error(err)
				}
				written++
			}
		}()
		synctest.Wait()
		if written < 30 || written > 32 {
			t.Errorf("during the transaction, %d MiB were written, want 32", written)
		}
		close(slow)
		synctest.Wait()
		if written != 50 {
			t.Errorf("after the transaction, %d MiB were written, want 50", written)
		}
		db.Close()
	})
}

func TestADatabaseWithoutTheRightToCreateTables(t *testing.T) {
	file := filepath.Join(t.TempDir(), "db")
	do(t, inFile(t, file), "CREATE TABLE lines (line VARCHAR(100))")
	db, err := sql.Open("sqlite", "file:"+file+"?mode=ro")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_, err = sqlio.Sink(db, "lines", insert, sqlio.WriteOptions{}).Open(t.Context(), sink.Shard{Of: 1})
	_, statement, ok := strings.Cut(fmt.Sprint(err), "INSERT and DELETE on it:\n")
	if !ok {
		t.Fatal(err)
	}
	do(t, inFile(t, file), statement)
	if _, err := sqlio.Sink(db, "lines", insert, sqlio.WriteOptions{}).Open(t.Context(), sink.Shard{Of: 1}); err != nil {
		t.Error(err)
	}
}

// A restored job commits its pending output before it opens a writer. The database may have been replaced in the
// meantime.
func TestACommitToANewDatabase(t *testing.T) {
	was, db := inFile(t, filepath.Join(t.TempDir(), "was")), inFile(t, filepath.Join(t.TempDir(), "now"))
	lines := prepared(t, sqlio.Sink(was, "lines", insert, sqlio.WriteOptions{}), "one", "two")
	do(t, db, "CREATE TABLE lines (line VARCHAR(100))")
	if err := sqlio.Sink(db, "lines", insert, sqlio.WriteOptions{}).Commit(t.Context(), lines); err != nil {
		t.Fatal(err)
	}
	wantLines(t, db, "one", "two")
}

// SQLite rolls a transaction back on some errors, such as a full disk, and then commits later statements.
func TestFunctionThatOutlivesTheJobIsCalledOnce(t *testing.T) {
	db := inFile(t, filepath.Join(t.TempDir(), "db"))
	do(t, db, "CREATE TABLE lines (line VARCHAR(100) PRIMARY KEY)")
	s := sqlio.Sink(db, "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error {
		for _, line := range lines {
			_, _ = tx.ExecContext(ctx, "INSERT OR ROLLBACK INTO lines VALUES ($1)", line)
		}
		return nil
	}, sqlio.WriteOptions{})
	err := s.Commit(t.Context(), prepared(t, s, "a", "b", "a", "c"))
	if permanent := model.PermanentError(nil); !errors.As(err, &permanent) || !strings.Contains(err.Error(), "return every error") {
		t.Errorf("the commit returned %v", err)
	}
	wantLines(t, db, "c")
}
