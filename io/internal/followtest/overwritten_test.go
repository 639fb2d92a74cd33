package followtest

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
)

func TestALongerVersionIsCopiedSlowlyOverAFile(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, text string) {
		w.truncate("app.log")
		for _, part := range []string{text[:3], text[3:7], text[7:9], text[9 : len(text)-1]} {
			w.add("app.log", part)
			w.reads()
			w.after(40 * time.Second) // together, the parts take longer than Settle
		}
		w.add("app.log", "\nnew\n")
		w.reads("new")
	})
}

func TestAShortFileInPlaceOfALongOne(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, lines []string, _ string) {
		w.truncate("app.log")
		w.add("app.log", lines[0]+"\n")
		w.reads()
		w.failsAsRewritten("app.log")
		w.remove("app.log")
		w.restart()
	})
}

func (w *followFixture) writeAt(name string, at int, text string) {
	f, err := os.OpenFile(w.path(name), os.O_CREATE|os.O_WRONLY, 0o666)
	w.must(err)
	defer f.Close()
	_, err = f.WriteAt([]byte(text), int64(at))
	w.must(err)
	w.touch(name, w.now)
}

// fills preallocates a file, and then writes its content in parts, with directory scans in between.
func (w *followFixture) fills(name, text string, want []string) {
	w.Helper()
	w.writeAt(name, 0, strings.Repeat("\x00", len(text)))
	for at := 0; at < len(text); {
		if w.after(time.Second); w.restarts {
			w.restart()
		}
		end := min(len(text), 2*at+7)
		w.writeAt(name, at, text[at:end])
		at = end
	}
	w.reads(want...)
	w.settles()
}

func TestACopyWhoseSizeIsSetFirst(t *testing.T) {
	lines, text := numbered("line", 5000)
	little, big := "\xff\xfe"+strings.Join(strings.Split(text, ""), "\x00")+"\x00", "\xfe\xff\x00"+strings.Join(strings.Split(text, ""), "\x00")
	for _, stored := range []string{text, little, big} {
		withAndWithoutRestarts(t, func(w *followFixture) {
			w.text("*", textio.Options{})
			w.fills("a", stored, lines)
		})
	}
	forEachFileSize(t, func(w *followFixture, _ []string, old string) {
		w.truncate("app.log")
		w.fills("app.log", old+text, lines)
	})
}

func TestNULsAtTheEndOfACompleteFileAreContent(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{Follow: &files.Follow{AssumeComplete: true}})
		w.add("a", "1\n2\x00\x00")
		w.reads("1")
		w.settles("2\x00\x00")
		w.add("a", "\n3\n")
		w.reads("3")
	})
}

func TestTruncationUnderAWriterThatDoesNotAppend(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, text string) {
		for _, name := range []string{"app.log.1", "app.log.2"} {
			old := w.content("app.log")
			w.add(name, old)
			w.truncate("app.log")
			w.writeAt("app.log", len(old), "after "+name+"\n")
			w.reads("after " + name)
		}
	})
}

func TestASmallFileThatBeginsLikeARemovedOne(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.csv("*")
		w.add("sales.csv", "city,temp\nUlm,1\n")
		w.reads("{Ulm 1}")
		if runtime.GOOS == "windows" { // unlike NTFS, Wine would give the next file the same ID
			w.must(os.Link(w.path("sales.csv"), filepath.Join(w.TempDir(), "kept")))
		}
		w.remove("sales.csv")
		w.reads()
		w.add("sales-2.csv", "city,temp\nUlm,1\nEms,2\n")
		if w.restarts { // a restarted reader cannot tell whether the removal preceded the new file
			w.reads("{Ems 2}")
			w.warned("has the content of a missing file", "sales-2.csv")
		} else {
			w.reads("{Ulm 1}", "{Ems 2}")
		}
		w.settles()
	})
}
