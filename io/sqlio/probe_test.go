package sqlio

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model/sink"
)

// A freezingDatabase answers neither pings nor COMMIT while it is frozen.
type freezingDatabase struct {
	fakeDatabase
	isFrozen atomic.Bool
	// executesCommit is set if only the response to a COMMIT is lost.
	executesCommit bool
}

func (f *freezingDatabase) open(t *testing.T) *sql.DB {
	f.most = 1
	f.saved.tokens = map[string]string{}
	db := sql.OpenDB(f)
	t.Cleanup(func() { db.Close() })
	return db
}

func (f *freezingDatabase) Connect(context.Context) (driver.Conn, error) {
	return &freezingSession{session: &session{fakeDatabase: &f.fakeDatabase}, server: f}, nil
}

type freezingSession struct {
	*session
	server *freezingDatabase
	txCtx  context.Context
}

func (s *freezingSession) Ping(ctx context.Context) error {
	if s.server.isFrozen.Load() {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (s *freezingSession) BeginTx(ctx context.Context, _ driver.TxOptions) (driver.Tx, error) {
	s.txCtx = ctx
	_, err := s.Begin()
	return s, err
}

func (s *freezingSession) Commit() error {
	if !s.server.isFrozen.Load() {
		return s.session.Commit()
	}
	if s.server.executesCommit {
		_ = s.session.Commit()
	}
	<-s.txCtx.Done()
	_ = s.Rollback()
	return s.txCtx.Err()
}

func TestAFrozenServerIsAnOutageAndTheRetryWritesOnce(t *testing.T) {
	for _, executesCommit := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := &freezingDatabase{executesCommit: executesCommit}
			s := Sink(f.open(t), "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error {
				return insert(ctx, tx, lines[0])
			}, WriteOptions{})
			output := prepareCommittables(t, s, "a")

			f.isFrozen.Store(true)
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(2*time.Minute, cancel).Stop()
			if err := s.Commit(ctx, output); !outage.Is(err) {
				t.Errorf("Commit: %v is not an outage", err)
			}
			if _, err := s.Open(ctx, sink.Shard{Of: 1}); !outage.Is(err) {
				t.Errorf("Open: %v is not an outage", err)
			}

			f.isFrozen.Store(false)
			if err := s.Commit(t.Context(), output); err != nil || !slices.Equal(f.saved.lines, []string{"a"}) {
				t.Errorf("executed COMMIT: %v; got the rows %q and the error %v", executesCommit, f.saved.lines, err)
			}
		})
	}
}

func TestASlowCommitIsNotCancelled(t *testing.T) {
	for name, c := range map[string]struct {
		maxConnections int
		isSQLite       bool
	}{
		"a server that answers":    {},
		"a pool of one connection": {maxConnections: 1},
		"SQLite":                   {isSQLite: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := new(freezingDatabase)
			if c.isSQLite {
				f.versions = map[string]string{"SELECT sqlite_version()": "3.46.0"}
			}
			db := f.open(t)
			db.SetMaxOpenConns(c.maxConnections)
			s := Sink(db, "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error {
				f.isFrozen.Store(c.isSQLite) // the transaction's lock blocks other connections
				time.Sleep(time.Hour)
				f.isFrozen.Store(false)
				return insert(ctx, tx, lines[0])
			}, WriteOptions{})

			err := s.Commit(t.Context(), prepareCommittables(t, s, "a"))
			if err != nil || !slices.Equal(f.saved.lines, []string{"a"}) {
				t.Errorf("%s: got the rows %q and the error %v", name, f.saved.lines, err)
			}
		})
	}
}
