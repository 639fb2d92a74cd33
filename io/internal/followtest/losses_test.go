package followtest

import (
	"testing"
	"time"

	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/io/textio"
)

func TestRemovingTheNewestFileDuringAnOutageWarns(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*.log", textio.Options{})
	for _, name := range []string{"a", "b"} {
		w.add(name+".log", name+"\n")
		w.reads(name)
	}
	w.remove("a.log")
	w.restart()
	w.after(time.Hour)
	w.warned()

	w.remove("b.log")
	w.restart()
	w.after(time.Hour)
	w.settles()
	w.warned("removed while the source was not scanning", "b.log")
}

func TestRotationMayDeleteALogDuringAnOutage(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, _ string) {
		w.move("app.log", "app.log.1")
		w.add("app.log", "second\n")
		w.reads("second")

		// Both known files are deleted, and their names are reused.
		w.now = w.now.Add(time.Hour)
		w.save("app.log.1", "fourth\n")
		w.now = w.now.Add(time.Hour)
		w.save("app.log", "fifth\n")
		w.reads("fourth", "fifth")
		w.settles()
		w.warned("code=file-rewritten", "no copy of it was found")
	})
}

func TestALogThatStaysEmptyStartsAgain(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, _ string) {
		w.truncate("app.log")
		w.settles()
		w.warned("code=file-rewritten", "no copy of it was found")
		w.add("app.log", "new\n")
		w.reads("new")
	})
}

func TestRotationByCopyingWarnsOnce(t *testing.T) {
	w := newFollowFixture(t)
	w.text("app.log", textio.Options{})
	for _, generation := range []string{"1", "2"} {
		lines, text := numbered(generation, 2000)
		w.add("app.log", text)
		w.reads(lines...)
		w.add("app.log."+generation, text)
		w.truncate("app.log")
		w.settles()
	}
	if w.copyWarnings != 1 {
		t.Errorf("got %d warnings, want 1", w.copyWarnings)
	}
	w.warned()
}

func TestGrowthThatCanHideAnEditIsLoggedOnce(t *testing.T) {
	log := logtest.Capture(t)
	w := newFollowFixture(t)
	w.ctx = t.Context()
	w.text("app.log", textio.Options{})
	for _, want := range []string{"", `INFO msg="a large file has grown`, ""} {
		lines, text := numbered("line", 40_000)
		w.add("app.log", text)
		w.reads(lines...)
		log.Want(want)
	}
}
