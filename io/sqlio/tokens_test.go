package sqlio

import (
	"context"
	"database/sql"
	"testing"

	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/model/sink"
)

func TestACommitThatTheDatabaseLostIsLogged(t *testing.T) {
	log := logtest.Capture(t)
	f := &fakeDatabase{versions: mysqlAnswers, most: 1}
	s := Sink(open(t, f), "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error { return insert(ctx, tx, lines[0]) }, WriteOptions{})
	commit := func(line string) {
		if err := s.Commit(t.Context(), prepareCommittables(t, s, line)); err != nil {
			t.Fatal(err)
		}
	}
	commit("a")
	replica := f.saved.clone()
	commit("b")
	log.Want("")

	f.saved = *replica
	commit("c")
	commit("d")
	log.Want("code=commit-lost")
}

func TestAResumedSinkLogsNothing(t *testing.T) {
	log := logtest.Capture(t)
	s := Sink(open(t, &fakeDatabase{versions: mysqlAnswers}), "lines", func(context.Context, *sql.Tx, []string) error { return nil }, WriteOptions{})
	if _, err := s.Open(t.Context(), sink.Shard{Of: 1, Resumed: true}); err != nil {
		t.Fatal(err)
	}
	log.Want("")
}
