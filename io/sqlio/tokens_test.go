package sqlio

import (
	"context"
	"database/sql"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/model/sink"
)

func linesSink(db *sql.DB) sink.Sink[string] {
	return Sink(db, "lines", func(ctx context.Context, tx *sql.Tx, lines []string) error { return insert(ctx, tx, lines[0]) }, WriteOptions{})
}

func TestALostCommitStopsTheSinkUntilItIsAccepted(t *testing.T) {
	f := &fakeDatabase{versions: mysqlAnswers, most: 1}
	db := open(t, f)
	s := linesSink(db)
	commit := func(output []sink.Committable) {
		t.Helper()
		if err := s.Commit(t.Context(), output); err != nil {
			t.Fatal(err)
		}
	}
	commit(prepareCommittables(t, s, "a"))
	replica := f.saved.clone()
	b := prepareCommittables(t, s, "b")
	commit(b)

	// A restart repeats the commit of its checkpoint, which repairs that loss.
	f.saved = *replica.clone()
	commit(b)

	f.saved = *replica
	c := prepareCommittables(t, s, "c")
	var remedy string
	for _, process := range []sink.Sink[string]{s, s, linesSink(db)} {
		err := process.Commit(t.Context(), c)
		if err == nil || !strings.Contains(err.Error(), "has lost a commit") {
			t.Fatalf("got the error %v", err)
		}
		remedy = regexp.MustCompile(`DELETE .*`).FindString(err.Error())
	}
	if _, err := db.Exec(remedy); err != nil {
		t.Fatal(err)
	}
	commit(c)
	if want := []string{"a", "c"}; !slices.Equal(f.saved.lines, want) {
		t.Errorf("got %v, want %v", f.saved.lines, want)
	}
}

func TestAResumedSinkLogsNothing(t *testing.T) {
	log := logtest.Capture(t)
	s := Sink(open(t, &fakeDatabase{versions: mysqlAnswers}), "lines", func(context.Context, *sql.Tx, []string) error { return nil }, WriteOptions{})
	if _, err := s.Open(t.Context(), sink.Shard{Of: 1, Resumed: true}); err != nil {
		t.Fatal(err)
	}
	log.Want("")
}
