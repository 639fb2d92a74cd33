package followtest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// warnedAtAStart checks that a file is suspended again if and only if the reader was reopened.
func (w *followFixture) warnedAtAStart(cause string) {
	w.Helper()
	if w.restarts {
		w.warned("suspended a file", cause)
	}
	w.warned()
}

func TestRestartRetriesQuarantinedFiles(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{MaxLineBytes: 5})
	w.add("a", "1\ntoo long\n2\n")
	w.settles("1")
	w.warned("suspended a file")
	w.restart()
	w.settles()
	w.warned("suspended a file")
	at := w.reader.Position()
	w.text("*", textio.Options{})
	w.reader, w.step = w.open(at)
	w.settles("too long", "2")
	w.warned()
}

// runUntil runs a job with a state directory until the first row arrives, and returns that row.
func (w *followFixture) runUntil(pattern string, opts csvio.Options[row], allow bool) (row, error) {
	var p model.Pipeline
	rows, stop := make(chan row, 10), make(chan struct{})
	transforms.ForEachElement(csvio.Read(&p, w.path(pattern), opts, model.Name("read")), func(_ context.Context, e model.Element[row]) error {
		if rows <- e.Value; len(rows) == 1 {
			close(stop)
		}
		return nil
	}, model.Name("note"))
	ctx, cancel := context.WithTimeout(w.Context(), 30*time.Second)
	defer cancel()
	_, err := direct.Runner{Parallelism: 1, Stop: stop, Checkpoints: direct.Checkpoints{Dir: w.path("state"), AllowChangedIO: allow}}.Run(ctx, &p)
	if len(rows) > 0 {
		return <-rows, nil
	}
	return row{}, err
}

func TestJobResumesWithAnotherEncodingButNotOtherFiles(t *testing.T) {
	w := newFollowFixture(t)
	w.add("a.csv", "city,temp\nUlm,1\nK\xf6ln,2\n")
	if got, err := w.runUntil("*.csv", csvio.Options[row]{Follow: &files.Follow{}}, false); got.City != "Ulm" {
		t.Fatal(got, err)
	}
	opts := csvio.Options[row]{Follow: &files.Follow{}, Encoding: charset.Windows1252}
	refused := func(pattern string, opts csvio.Options[row], allow bool, want string) {
		t.Helper()
		if _, err := w.runUntil(pattern, opts, allow); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("want %q, got %v", want, err)
		}
	}
	refused("*.csv", opts, false, "-allow-changed-io")
	refused("other/*.csv", opts, true, "cannot move to another directory")
	refused("*.csv", csvio.Options[row]{}, true, "Follow was switched")
	if got, err := w.runUntil("*.csv", opts, true); got.City != "Köln" {
		t.Fatal(got, err)
	}
}
