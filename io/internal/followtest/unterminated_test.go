package followtest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model/source"
)

func TestHalfARowWaitsHoweverLongItsWriterPauses(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.csv("*")
		w.add("a", "city,temp\n1,1\n2,12")
		w.reads("{1 1}")
		w.settles()
		w.after(24 * time.Hour)
		w.has()
		w.warned("code=line-unterminated", w.path("a"), "Follow.AssumeComplete")
		w.caughtUpIs(false)

		w.add("a", "345\n")
		w.reads("{2 12345}")
		w.caughtUpIs(true)
	})
}

// A side input is ready when the progress is complete or the reader has caught up.
func TestTheInitialLoadIncludesAnUnterminatedRow(t *testing.T) {
	w := newFollowFixture(t)
	w.csv("*")
	isLoaded := func(want bool) {
		t.Helper()
		p := w.reader.(interface{ Progress() source.Progress }).Progress()
		if (p.Done >= p.Total) != want {
			t.Errorf("the progress is %+v", p)
		}
		w.caughtUpIs(want)
	}
	w.add("a", "city,temp\nUlm,1\nEms,2")
	w.after(time.Second)
	isLoaded(false)
	w.reads("{Ulm 1}")
	isLoaded(false)
	w.settles()
	isLoaded(false)
	w.warned("code=line-unterminated", "joins", "append a line break", "Follow.AssumeComplete")

	w.add("a", "\n")
	w.reads("{Ems 2}")
	isLoaded(true)
}

func TestHalfALineCanBeRemoved(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{})
		w.add("a", "1\n2\nha")
		w.settles("1", "2")
		w.warned("is unterminated")
		w.save("a", "1\n2\n3\n")
		w.reads("3")
		w.settles()
	})
}

func TestAssumeCompleteReadsTheLineThatWaits(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{})
	w.add("a", "one\ntwo")
	w.settles("one")
	w.warned("is unterminated")

	w.reopenWith(func() { w.text("*", textio.Options{Follow: &files.Follow{AssumeComplete: true}}) })
	w.reads("two")
	w.add("a", "\r\nfo") // the delayed line ending must not produce an empty line
	w.reads()
	w.settles("fo")
	w.warned()

	// The writer breaks the assumption.
	w.add("a", "ur\n")
	w.reads("ur")
	w.warned("code=line-split", w.path("a"), "line=3")
}

func TestTheLastLineOfARotatedLogIsCompleteOnceItsWriterHasMoved(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("app.log", textio.Options{})
		w.add("app.log", "one\ntwo")
		w.reads("one")
		w.move("app.log", "app.log.1")
		w.add("app.log", "")
		w.settles()
		w.warned("is unterminated")
		w.add("app.log", "three\n")
		w.reads("two", "three")
	})
}

func TestTheLastLineOfALogThatWasRotatedBeforeTheStartIsComplete(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.add("app.log.2.gz", gz("one"))
		w.add("app.log.1", "two")
		w.add("app.log", "three\n")
		w.text("app.log*", textio.Options{})
		w.now = w.now.Add(time.Hour)
		w.reads("three", "two", "one")
		w.caughtUpIs(true)
	})
}

func TestContinuingALineThatWasReadFailsTheJob(t *testing.T) {
	w := newFollowFixture(t)
	w.text("app.log", textio.Options{})
	w.add("app.log", "one\ntw")
	w.reads("one")
	w.move("app.log", "app.log.1")
	w.add("app.log", "three\n")
	w.settles("three", "tw")
	checkpoint := w.reader.Position()

	w.add("app.log.1", "o\n")
	w.now = w.now.Add(time.Second)
	_, err := w.step()
	if !errors.Is(err, source.ErrChanged) || !strings.Contains(err.Error(), "line 2 of "+w.path("app.log.1")+" was continued") {
		t.Fatal(err)
	}
	w.has()

	// Both remedies continue from the checkpoint.
	w.save("app.log.1", "one\ntw\n")
	w.reader, w.step = w.open(checkpoint)
	w.settles()
	w.warned()

	w.save("app.log.1", "one\ntwo\n")
	w.text("app.log", textio.Options{Follow: &files.Follow{AssumeComplete: true}})
	w.reader, w.step = w.open(checkpoint)
	w.reads("o")
	w.warned("code=line-split")
}

func TestRereadReadsAFileWhoseLastCellWasExtended(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{Follow: &files.Follow{AssumeComplete: true, Reread: true}})
	w.add("a", "1,1\n2,12")
	w.settles("1,1", "2,12")
	w.save("a", "1,1\n2,123")
	w.settles("1,1", "2,123")
}

func TestALateLineEndingDoesNotSplitALine(t *testing.T) {
	for _, c := range []struct{ line, cr, rest string }{{"a", "\r", "\nb\n"}, {"\xff\xfea\x00", "\r\x00", "\n\x00b\x00\n\x00"}} {
		w := newFollowFixture(t)
		w.text("*", textio.Options{Follow: &files.Follow{AssumeComplete: true}})
		w.add("a", c.line)
		w.settles("a")
		w.add("a", c.cr)
		w.reads()
		w.add("a", c.rest)
		w.reads("b")
		w.warned()
	}
}

func TestOnlyAWholeJSONValueNeedsNoLineEnding(t *testing.T) {
	for name, c := range map[string]struct {
		layout      jsonio.Layout
		first, rest string
	}{
		"lines":    {jsonio.Lines, "{\"Temp\":1}\n{\"Temp\":2", "3}"},
		"array":    {jsonio.Auto, `[{"Temp":1},{"Temp":2`, "3}]"},
		"sequence": {jsonio.Sequence, `{"Temp":1} {"Temp":2`, "3}"},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutRestarts(t, func(w *followFixture) {
				follow(w, jsonio.Source(w.path("*"), jsonio.Options[struct{ Temp int }]{AllowNoFiles: true, Layout: c.layout, Follow: &files.Follow{}}))
				w.add("a", c.first)
				w.settles("{1}")
				w.warned("is unterminated")
				w.add("a", c.rest)
				w.settles("{23}")
				w.caughtUpIs(true)
			})
		})
	}
	for _, layout := range []jsonio.Layout{jsonio.Lines, jsonio.Sequence} {
		w := newFollowFixture(t)
		follow(w, jsonio.Source(w.path("*"), jsonio.Options[int]{AllowNoFiles: true, Layout: layout, Follow: &files.Follow{}}))
		w.add("a", "1\n12")
		w.settles("1")
		w.add("a", "345\n")
		w.reads("12345")
	}
}

func TestADrainEndsWithoutHalfALine(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{})
	w.add("a", "one\ntw")
	w.reads("one")
	backlog := readtest.MustAs[source.Backlogged](w.reader)
	w.must(backlog.MarkBacklog(w.ctx))
	w.reads()
	if backlog.BacklogRead() {
		t.Error("the drain does not wait for the rest of the line")
	}
	w.settles()
	w.warned("is unterminated")
	if !backlog.BacklogRead() {
		t.Error("the drain still waits after Settle")
	}
}
