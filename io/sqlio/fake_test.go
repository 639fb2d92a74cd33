package sqlio

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A fakeDatabase is an in-memory database that supports one connection at a time. It ends transactions as MySQL does: CREATE
// TABLE commits, and DEADLOCK, which represents any deadlocked statement, rolls back. Later statements are committed
// immediately, unless autocommit is off.
type fakeDatabase struct {
	versions map[string]string // the results of the supported version queries, by query text
	most     int               // the maximum number of parameters per statement
	mu       sync.Mutex
	saved    content
}

type content struct {
	lines  []string
	tokens map[string]string // the commit time of each token
}

func (c content) clone() *content { return &content{slices.Clone(c.lines), maps.Clone(c.tokens)} }

var mysqlAnswers = map[string]string{"SELECT VERSION()": "8.0.36", "SELECT @@VERSION": "8.0.36"}

func open(t *testing.T, f *fakeDatabase) *sql.DB {
	f.saved.tokens = map[string]string{}
	db := sql.OpenDB(f)
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { db.Close() })
	return db
}

func (f *fakeDatabase) Connect(context.Context) (driver.Conn, error) {
	return &session{fakeDatabase: f}, nil
}
func (f *fakeDatabase) Driver() driver.Driver { return nil }

// A session is a connection to a fake database.
type session struct {
	*fakeDatabase
	manual    bool     // autocommit is off
	now       *content // what the transaction sees; nil outside of one
	savepoint bool
}

func (s *session) Prepare(string) (driver.Stmt, error) { return nil, errors.New("not needed") }
func (s *session) Close() error                        { return s.Rollback() }
func (s *session) Begin() (driver.Tx, error)           { s.now = s.saved.clone(); return s, nil }
func (s *session) Rollback() error                     { s.now, s.savepoint = nil, false; return nil }

func (s *session) Commit() error {
	if s.now != nil {
		s.saved = *s.now
	}
	return s.Rollback()
}

var values = regexp.MustCompile(`'([^']*)'`)

func (s *session) ExecContext(_ context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(args) > s.most {
		return nil, errors.New("too many parameters")
	}
	switch query {
	case "SET autocommit = 0":
		s.manual = true
		return driver.ResultNoRows, nil
	case "SAVEPOINT millrace_sink", "RELEASE SAVEPOINT millrace_sink":
		release := strings.HasPrefix(query, "RELEASE")
		if release && !s.savepoint {
			return nil, errors.New("SAVEPOINT millrace_sink does not exist")
		}
		s.savepoint = !release && s.now != nil
		return driver.ResultNoRows, nil
	case "CREATE TABLE":
		return driver.ResultNoRows, s.Commit()
	case "DEADLOCK":
		return nil, errors.Join(errors.New("deadlock found"), s.Rollback())
	}
	alone := s.now == nil
	if alone {
		s.now = s.saved.clone()
	}
	quoted := values.FindAllStringSubmatch(query, -1)
	switch {
	case strings.HasPrefix(query, "INSERT INTO millrace_commits"):
		s.now.tokens[quoted[0][1]] = quoted[2][1]
	case strings.HasPrefix(query, "DELETE FROM millrace_commits WHERE token"):
		delete(s.now.tokens, quoted[0][1])
	case query == "INSERT INTO lines":
		for _, a := range args {
			s.now.lines = append(s.now.lines, a.Value.(string))
		}
	}
	if alone && !s.manual {
		return driver.ResultNoRows, s.Commit()
	}
	return driver.ResultNoRows, nil
}

func (s *session) QueryContext(_ context.Context, query string, _ []driver.NamedValue) (driver.Rows, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if strings.HasPrefix(query, "SELECT COUNT(*)") {
		return &fakeResultSet{"0"}, nil
	}
	if strings.HasPrefix(query, "SELECT committed_at") {
		sees := s.saved
		if s.now != nil {
			sees = *s.now
		}
		if at, ok := sees.tokens[values.FindStringSubmatch(query)[1]]; ok {
			return &fakeResultSet{at}, nil
		}
		return &fakeResultSet{}, nil
	}
	if version, ok := s.versions[query]; ok {
		return &fakeResultSet{version}, nil
	}
	return nil, errors.New("syntax error")
}

// A fakeResultSet is a result set with one row per value.
type fakeResultSet []string

func (a *fakeResultSet) Columns() []string { return []string{"value"} }
func (a *fakeResultSet) Close() error      { return nil }
func (a *fakeResultSet) Next(to []driver.Value) error {
	if len(*a) == 0 {
		return io.EOF
	}
	to[0], *a = (*a)[0], (*a)[1:]
	return nil
}
