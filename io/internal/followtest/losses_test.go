package followtest

import (
	"os"
	"strings"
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

func TestAnEditInPlaceWarns(t *testing.T) {
	w := newFollowFixture(t)
	w.text("app.log", textio.Options{})
	lines, text := numbered("old", 4000)
	w.add("app.log", text)
	w.reads(lines...)
	w.must(os.WriteFile(w.path("app.log"), []byte(strings.Replace(text, lines[2000], strings.ToUpper(lines[2000]), 1)), 0o666))
	w.touch("app.log", w.now)
	w.settles()
	w.warned("modified without growing")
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
	for _, want := range []string{"", `INFO msg="a file has grown`, ""} {
		lines, text := numbered("line", 4000)
		w.add("app.log", text)
		w.reads(lines...)
		log.Want(want)
	}
}
