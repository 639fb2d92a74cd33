package followtest

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model/source"
)

// failsAsRewritten checks that the reader emits nothing, and fails within three minutes because of the named file.
func (w *followFixture) failsAsRewritten(name string) {
	w.Helper()
	w.failsWith(w.path(name) + " was rewritten")
}

func (w *followFixture) failsWith(text string) {
	w.Helper()
	for range 18 {
		w.now = w.now.Add(10 * time.Second)
		_, err := w.step()
		w.has()
		if err == nil {
			continue
		}
		if !errors.Is(err, source.ErrChanged) || !strings.Contains(err.Error(), text) {
			w.Fatal(err)
		}
		w.log.Reset()
		return
	}
	w.Fatalf("the reader has not failed; the log has:\n%s", &w.log)
}

// reopenWith continues at the reader's position, with the source that start follows.
func (w *followFixture) reopenWith(start func()) {
	at := w.reader.Position()
	w.must(w.reader.Close())
	start()
	w.must(w.reader.Close())
	w.reader, w.step = w.open(at)
}

// cities returns a CSV file with n rows, and those rows.
func cities(n int) (text string, rows []string) {
	text = "city,temp\n"
	for i := range n {
		text += fmt.Sprintf("c%d,100\n", i)
		rows = append(rows, fmt.Sprintf("{c%d 100}", i))
	}
	return text, rows
}

func TestAFileWithACorrectedCellIsNotReadAgain(t *testing.T) {
	editors := map[string]func(w *followFixture, text string){
		"in place":      func(w *followFixture, text string) { w.save("a.csv", text) },
		"with CRLF":     func(w *followFixture, text string) { w.save("a.csv", strings.ReplaceAll(text, "\n", "\r\n")) },
		"by renaming":   func(w *followFixture, text string) { w.save(".new", text); w.move(".new", "a.csv") },
		"with a backup": func(w *followFixture, text string) { w.move("a.csv", "a.csv~"); w.save("a.csv", text) },
		"the header first": func(w *followFixture, text string) {
			w.save("a.csv", "city,temp\n")
			w.reads()
			w.save("a.csv", text)
		},
	}
	for editor, save := range editors {
		for _, c := range []struct {
			rows, row int
			value     string
		}{{1, 0, "101"}, {2, 0, "101"}, {2, 1, "1000"}, {20, 3, "1"}, {2000, 0, "101"}, {2000, 1000, "1"}, {2000, 1000, "101"}, {2000, 1000, "1000"}, {2000, 1999, "101"}} {
			t.Run(fmt.Sprint(editor, " ", c), func(t *testing.T) {
				w := newFollowFixture(t)
				w.csv("*.csv")
				text, rows := cities(c.rows)
				w.add("a.csv", text)
				w.reads(rows...)
				checkpoint := w.reader.Position()
				save(w, strings.Replace(text, fmt.Sprintf("c%d,100", c.row), fmt.Sprintf("c%d,%s", c.row, c.value), 1))
				w.failsAsRewritten("a.csv")

				// Both remedies continue from the checkpoint.
				if editor == "with a backup" {
					w.move("a.csv~", "a.csv")
				} else {
					w.save("a.csv", text)
				}
				w.add("b.csv", "city,temp\nUlm,1\n")
				w.reader, w.step = w.open(checkpoint)
				w.settles("{Ulm 1}")

				w.remove("a.csv")
				w.reader, w.step = w.open(checkpoint)
				w.settles("{Ulm 1}")
			})
		}
	}
}

func TestRereadReadsAnEditedFileAgain(t *testing.T) {
	w := newFollowFixture(t)
	w.csv("*")
	w.add("a", "city,temp\nUlm,1\nEms,2\n")
	w.reads("{Ulm 1}", "{Ems 2}")
	w.save("a", "city,temp\nUlm,1\nEms,3\n")
	w.reads()
	w.after(30 * time.Second)
	w.warned("code=file-suspended", "was rewritten", "Follow.Reread")
	w.failsAsRewritten("a")

	w.reopenWith(func() {
		follow(w, csvio.Source(w.path("*"), csvio.Options[row]{Follow: &files.Follow{Reread: true}}))
	})
	w.reads("{Ulm 1}", "{Ems 3}")

	// Undoing the edit is another edit.
	w.save("a", "city,temp\nUlm,1\nEms,2\n")
	w.settles("{Ulm 1}", "{Ems 2}")
}

func TestAnyOtherContentInPlaceOfAFileFailsTheJob(t *testing.T) {
	_, long := numbered("line", 100_000)
	_, short := numbered("line", 4000)
	edited := func(text string) string { return strings.Replace(text, "line 2000\n", "LINE 2000\n", 1) }
	for name, c := range map[string]struct{ before, after string }{
		"a whole column":         {"Ulm,1\nEms,2\n", "Ulm,3\nEms,4\n"},
		"one line":               {`{"n":1}` + "\n", `{"n":2}` + "\n"},
		"the same size":          {long, edited(long)},
		"an edit and a new line": {short, edited(short) + "new\n"},
		"compressed":             {gz(short), gz(edited(short))},
	} {
		for _, byRenaming := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", byRenaming), func(t *testing.T) {
				w := newFollowFixture(t)
				w.text("*", textio.Options{})
				save := func(text string) {
					if byRenaming {
						w.save(".new", text)
						w.move(".new", "a")
					} else {
						w.save("a", text)
					}
				}
				save(c.before)
				w.after(time.Second)
				rows := len(w.got)
				w.got = nil

				// The same content is not an edit.
				save(c.before)
				w.settles()
				w.warned()

				w.restart()
				checkpoint := w.reader.Position()
				save(c.after)
				w.failsAsRewritten("a")

				save(c.before)
				w.reader, w.step = w.open(checkpoint)
				w.settles()
				w.warned()

				save(c.after)
				w.reopenWith(func() { w.text("*", textio.Options{Follow: &files.Follow{Reread: true}}) })
				w.after(time.Second)
				w.after(time.Minute)
				if rows == 0 || len(w.got) < rows {
					t.Errorf("Reread has read %d of %d lines", len(w.got), rows)
				}
			})
		}
	}
}

func TestALargeSuspendedFileIsRepairedOnlyAfterItsReadLines(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{MaxLineBytes: 10})
		lines, text := numbered("line", 4000)
		w.add("a", text+"far more than ten bytes\n")
		w.reads(lines...)
		w.save("a", strings.Replace(text, "line 2000", "LINE 2000", 1)+"short\n")
		w.failsAsRewritten("a")
		w.save("a", text+"short\n")
		w.restart()
		w.reads("short")
	})
}

// Both positions are after the lines of app.log. Only the second has a digest.
func TestStoredPositionsIdentifyAnEditedFile(t *testing.T) {
	for sample, text := range map[string]string{"followed-1.json": "uno\ntwo\n", "followed-2.json": "uno\ntwo\nthree\n"} {
		w := newFollowFixture(t)
		w.add("app.log", text)
		w.text("*", textio.Options{})
		w.reader, w.step = w.open(source.Split{ID: "files", Position: w.sample(sample, "/logs")})
		w.failsAsRewritten("app.log")
	}
}

func TestStoredDigestMatchesAnExtendedFile(t *testing.T) {
	w := newFollowFixture(t)
	w.add("app.log", "one\ntwo\nthree\nfour\n")
	w.text("*", textio.Options{})
	w.reader, w.step = w.open(source.Split{ID: "files", Position: w.sample("followed-2.json", "/logs")})
	w.reads("four")
}

func TestAPositionWithoutADigestGetsOneWhenItsFileGrows(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{})
	lines, text := numbered("line", 4000)
	w.add("a", text)
	w.reads(lines...)
	at := w.reader.Position()
	at.Position = regexp.MustCompile(`"digest":\{.*?\},`).ReplaceAll(at.Position, nil)
	w.reader, w.step = w.open(at)

	w.touch("a", w.now)
	w.reads()
	w.warned("code=file-rewritten", "no checksum")

	w.add("a", "new\n")
	w.reads("new")
	w.writeAt("a", len(text)/2, "#")
	w.failsAsRewritten("a")
}
