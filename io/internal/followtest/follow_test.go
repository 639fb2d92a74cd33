package followtest

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sourcetest"
)

type row struct {
	City string `csv:"city"`
	Temp int    `csv:"temp"`
}

func (w *followFixture) csv(pattern string) {
	follow(w, csvio.Source(w.path(pattern), csvio.Options[row]{AllowNoFiles: true, Follow: &files.Follow{}}))
}

func TestNewAndGrowingFiles(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("**/*.log", textio.Options{})
		w.reads()
		w.add("a.log", "1\n2\n3\n")
		w.reads("1", "2", "3")
		w.must(os.Mkdir(w.path("sub"), 0o777))
		w.add("sub/b.log", "4\n")
		w.add("a.log", "5\n")
		w.add("other.txt", "no\n")
		w.reads("5", "4")
		w.settles()
	})
}

func TestHalfAHeaderAndHalfARecordAreWaitedFor(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.csv("*")
		w.add("a", "city,te")
		w.reads()
		w.add("a", "mp\n")
		w.reads()
		w.add("a", "Ulm,1\n\"New\n")
		w.reads("{Ulm 1}")
		w.add("a", "York\",2")
		w.reads()
		w.add("a", "3\n")
		w.reads("{New\nYork 23}")
		w.add("a", "\"never closed\n")
		w.reads()
		w.settles()
		w.warned("is unterminated", w.path("a"))
		w.add("a", "for long\",4\n")
		w.reads("{never closed\nfor long 4}")
	})
}

func TestCompressedDataIsAwaitedQuarantinedAndRepaired(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{})
		first, rest := gzipped("1\n2\nthr", "ee\n4\n")
		w.add("a.gz", first[:1])
		w.reads()
		w.add("a.gz", first[1:])
		w.reads("1", "2")
		w.warned()
		w.add("b", "5\n")
		w.settles("5")
		w.warned("suspended a file", "a.gz is truncated")
		w.reads()
		w.warnedAtAStart("a.gz is truncated")
		if w.restarts {
			w.add("a.gz", rest)
		} else { // replace the file with a recompressed one
			w.add(".new", gz("1\n2\nthree\n4\n"))
			w.move(".new", "a.gz")
		}
		w.reads("three", "4")
		w.settles()
	})
}

func TestCorruptFilesAreQuarantined(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{MaxLineBytes: 10})
		w.add("a", "1\nfar more than ten bytes\n2\n")
		w.add("b", "3\n")
		w.reads("1", "3")
		w.warned("suspended a file", w.path("a"), "limit of 10 bytes")
		w.add("a", "4\n")
		w.reads()
		w.warnedAtAStart("limit of 10 bytes")
		w.add(".new", "1\nshort\n2\n4\n")
		w.move(".new", "a")
		w.reads("short", "2", "4")
		w.add("c.gz", "no gzip\n")
		w.reads()
		w.settles()
		w.warned("suspended a file", "c.gz is named like gzip")
	})
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.csv("*")
		w.add("a", "town,temp\nUlm,1\n")
		w.add("b", "city,temp\nBonn,2\n")
		w.reads("{Bonn 2}")
		w.warned("suspended a file", w.path("a"), "city")
		w.truncate("a")
		w.add("a", "city,temp\nUlm,1\n")
		w.reads("{Ulm 1}")
		w.settles()
	})
}

// forEachFileSize runs a scenario with files that are shorter and longer than the fingerprint that identifies them.
func forEachFileSize(t *testing.T, play func(w *followFixture, lines []string, text string)) {
	for _, pattern := range []string{"app.log", "app.log*"} {
		for _, n := range []int{2, 2000} {
			t.Run(fmt.Sprint(pattern, " ", n), func(t *testing.T) {
				withAndWithoutRestarts(t, func(w *followFixture) {
					w.text(pattern, textio.Options{})
					lines, text := numbered("old", n)
					w.add("app.log", text)
					w.reads(lines...)
					play(w, lines, text)
					w.settles()
				})
			})
		}
	}
}

func TestRotationByRenamingAndCompressing(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, _ string) {
		w.add("app.log", "last\n")
		w.move("app.log", "app.log.1")
		w.add("app.log", "new\n")
		w.reads("last", "new")
		w.add("app.log.1", "its writer had it open\n")
		w.reads("its writer had it open")
		first, rest := gzipped(w.content("app.log.1"), "")
		w.add("app.log.2.gz", first)
		w.reads()
		w.add("app.log.2.gz", rest)
		w.reads()
		w.remove("app.log.1")
		w.reads()
		w.move("app.log.2.gz", "app.log.3.gz")
		w.reads()
	})
}

func TestTwoRotationsBetweenScans(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, text string) {
		w.add("app.log.2.gz", gz(text+"last\n"))
		w.remove("app.log")
		w.now = w.now.Add(time.Hour)
		w.add("app.log.1", "never seen\n")
		w.now = w.now.Add(time.Hour)
		w.add("app.log", "new\n")
		w.reads("last", "never seen", "new")
	})
}

func TestCopyAndTruncate(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, text string) {
		w.add("app.log.1", text[:8])
		w.reads()
		w.add("app.log", "last\n")
		w.add("app.log.1", text[8:]+"last\n")
		w.truncate("app.log")
		lines, longer := numbered("new", 3000)
		w.add("app.log", longer)
		w.reads(append([]string{"last"}, lines...)...)
	})
}

func TestACopyThatLacksTheLastLines(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, text string) {
		w.add("app.log.1", text)
		w.add("app.log", "between\n")
		w.reads("between")
		w.truncate("app.log")
		w.add("app.log", "new\n")
		w.reads("new")
		w.settles()
		w.warned("is a truncated copy", "app.log.1")
	})
}

func TestTruncationWithoutACopyNeedsReread(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, _ string) {
		w.truncate("app.log") // indistinguishable from an edit of every line
		lines, longer := numbered("new", 3000)
		w.add("app.log", longer)
		w.failsAsRewritten("app.log")

		w.reopenWith(func() { w.text("app.log", textio.Options{Follow: &files.Follow{Reread: true}}) })
		w.reads(lines...)
		w.settles()
		w.warned("truncated or replaced", "app.log")
	})
}

func TestTruncationWhileAFileIsRead(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{})
	old, text := numbered(strings.Repeat("old", 20), 10_000)
	w.add("app.log", text)
	w.step()
	w.add("app.log.1", text)
	w.truncate("app.log")
	fresh, text := numbered(strings.Repeat("new", 20), 10_000)
	w.add("app.log", text)
	w.reads(append(old, fresh...)...)
	w.warned()
}

func TestFilesWithEqualPrefixesAreDistinguished(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.csv("*")
		header := "city,temp," + strings.Repeat("x", 5000) + "\n"
		w.add("day.csv", header+"Ulm,1,\n")
		w.add("day-2.csv", header+"Ems,2,\n")
		w.reads("{Ems 2}", "{Ulm 1}")
		w.add("x.csv", "city,temp\nUlm,1\n")
		w.add("y.csv", "city,temp\nUlm,1\n")
		w.reads("{Ulm 1}", "{Ulm 1}")
		w.add("z.csv", "city,temp\nUlm,1\n")
		w.remove("x.csv")
		w.reads("{Ulm 1}")
		w.settles()
	})
}

func TestACopyThatStaysIsReadOnlyWithReread(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{})
		w.add("a", "1\n")
		w.add("a.gz", gz("1\n"))
		w.reads("1")
		w.failsWith(w.path("a.gz") + " begins like " + w.path("a"))
		w.reopenWith(func() { w.text("*", textio.Options{Follow: &files.Follow{Reread: true}}) })
		w.settles("1")
	})
}

func TestReappearingFileIsNotReadAgain(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{})
		lines, text := numbered("line", 2000)
		w.add("a", text)
		w.reads(lines...)
		w.add("b", text)
		w.remove("a")
		w.reads()
		w.warned("has the content of a missing file", w.path("b"))
		w.add(".new", text)
		w.move(".new", "b")
		w.reads()
		w.settles()
	})
}

func TestRemovedFiles(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{})
	lines, text := numbered("open", 40_000)
	w.add("a", text)
	w.add("b", "never opened\n")
	w.step()
	w.remove("a")
	w.remove("b")
	if _, err := os.Stat(w.path("a")); err == nil && runtime.GOOS == "windows" {
		t.Skip("Wine reports a removed file as existing until it is closed")
	}
	w.reads(lines...)
	w.settles()
	w.warned("before it was read to its end", w.path("b"))
	if at := string(w.reader.Position().Position); !strings.Contains(at, `"followed":[]`) {
		t.Errorf("the position is %s", at)
	}
}

func TestIdleFilesAreClosed(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*", textio.Options{})
	for i := range 100 {
		w.add(fmt.Sprint(i), "line\nhalf")
	}
	w.after(time.Second)
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil || runtime.GOOS == "windows" { // under Wine, /proc lists the open files of the Wine server
		t.Skip("enable with: Linux, which lists the open files in /proc")
	}
	if len(w.got) != 100 || len(open) > 50 {
		t.Errorf("%d lines, %d open files", len(w.got), len(open))
	}
	if status, _ := w.step(); status.ResumeAfter != time.Second {
		t.Errorf("the next scan is in %v", status.ResumeAfter)
	}
}

func TestOldFilesAreForgotten(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.now = time.Now().AddDate(1, 0, 0) // makes the creation times of all files appear old
		w.text("*", textio.Options{Follow: &files.Follow{Forget: time.Hour}})
		w.add("backlog", "1\n")
		w.touch("backlog", noon)
		w.add("a", "2\n")
		w.reads("1", "2")
		w.add("b", "3\n")
		w.touch("b", w.now.Add(2*time.Hour))
		w.reads("3")
		w.log.Reset()
		w.after(2 * time.Hour)
		w.reads()
		if at := string(w.reader.Position().Position); strings.Count(at, `"file"`) != 1 {
			w.Errorf("the position is %s", at)
		}
		w.warned()
		w.add("a", "4\n")
		w.reads("2", "4")
		if strings.Contains(string(w.reader.Position().Position), "@") { // the file system records creation times
			w.warned("read and then forgotten", w.path("a"))
		}
	})
	w := newFollowFixture(t)
	w.text("*", textio.Options{Follow: &files.Follow{Forget: time.Hour}})
	w.reads()
	w.add("late", "1\n")
	w.touch("late", noon.Add(-2*time.Hour))
	w.reads()
	w.warned("older than Follow.Forget", "late")
}

func TestFollowingSourceContract(t *testing.T) {
	w := newFollowFixture(t)
	w.add("a.log", "\ufeff10:00 a\r\n\n10:02 a\n10:04 a")
	w.add("b.log.gz", gz("10:01 b\n10:03 b\n"))
	w.add("a.csv", "city,temp\n\"New\nYork\",1\nUlm,2\n")
	w.add("b.csv", "temp,city\n3,Bonn")
	later := sourcetest.Now(noon.Add(time.Hour))
	complete := &files.Follow{AssumeComplete: true}
	lines := []string{"10:00 a", "", "10:02 a", "10:04 a", "10:01 b", "10:03 b"}
	sourcetest.Check(t, textio.Source(w.path("*.log*"), textio.Options{Follow: complete}), lines, later)
	sourcetest.Check(t, textio.Source(w.path("*.log*"), textio.Options{Follow: complete, EventTime: clockTime}), lines, later)
	sourcetest.Check(t, csvio.Source(w.path("*.csv"), csvio.Options[row]{Follow: complete}), []row{{"New\nYork", 1}, {"Ulm", 2}, {"Bonn", 3}}, later)
}

// The stored position is after two lines of app.log and one line of old.gz. The files created here are copies, with
// different file IDs.
func TestStoredPositionResumes(t *testing.T) {
	w := newFollowFixture(t)
	w.add("app.log", "one\ntwo\nthree\n")
	w.add("old.gz", gz("first\nsecond\n"))
	w.text("*", textio.Options{})
	w.reader, w.step = w.open(source.Split{ID: "files", Position: w.sample("followed-1.json", "/logs")})
	w.reads("second", "three")
}

// Older checkpoints from Windows use the path as the file ID, with the same separators as the pattern.
func TestPositionWithPathsAsIDsResumes(t *testing.T) {
	w := newFollowFixture(t)
	w.text("*.log", textio.Options{})
	for _, name := range []string{"grown", "rotated", "unchanged"} {
		w.add(name+".log", name+"\n")
	}
	w.reads("grown", "rotated", "unchanged")
	at := w.reader.Position()
	w.must(w.reader.Close())
	at.Position = regexp.MustCompile(`"file":"([^"]*)(?:/|\\\\)(\w+\.log)","id":"[^"]*"`).ReplaceAll(at.Position, []byte(`"file":"$1/$2","id":"$1/$2"`))
	if strings.Count(string(at.Position), `.log"`) != 6 {
		t.Fatalf("the position is %s", at.Position)
	}
	w.add("grown.log", "1\n")
	w.add("rotated.log", "2\n")
	w.move("rotated.log", "rotated.log.1")
	w.add("rotated.log", "3\n")
	w.reader, w.step = w.open(at)
	w.reads("1", "2", "3")
	w.settles()
	w.warned()
}

func TestAFormatThatIsReadWholeWaitsUntilTheFileHasSettled(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		whole := &filesource.Files{Pattern: w.path("*"), Options: filesource.Options{AllowNoFiles: true, Follow: &files.Follow{}, OnlyComplete: true}}
		follow(w, filesource.New(whole, func(_ context.Context, in *filesource.Input) (filesource.Decoder[string], error) {
			return func(_ int, emit func(*string, model.Timestamp)) error {
				line, err := in.NextLine()
				if text := fmt.Sprintf("%s of %d bytes", line, in.File.Size); err == nil {
					emit(&text, model.NoTimestamp)
				}
				return err
			}, nil
		}))
		w.add("a", "1\n")
		w.reads()
		w.add("a", "2")
		w.reads()
		w.settles("1 of 3 bytes", "2 of 3 bytes")
	})
}

func TestErrorsInFollow(t *testing.T) {
	for want, f := range map[string]files.Follow{
		"negative": {Every: -1}, "set only one": {Delay: 1, IgnoreClock: true}, "Follow.Forget is 1s": {Forget: time.Second},
		"both Follow.FollowClock and": {FollowClock: 1, IgnoreClock: true},
	} {
		v, _ := source.As[source.Validator](textio.Source("*", textio.Options{Follow: &f}))
		if err := v.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", f, err)
		}
	}
}

func TestHalfALineIsWaitedForInEveryEncoding(t *testing.T) {
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		utf16 := func(text string) string {
			var b []byte
			for _, r := range text {
				b = order.AppendUint16(b, uint16(r))
			}
			return string(b)
		}
		withAndWithoutRestarts(t, func(w *followFixture) {
			w.text("*", textio.Options{})
			w.add("a", utf16("\ufeffone\n上ਅ")) // each of the last two characters contains the byte 0x0A ("\n")
			w.reads("one")
			w.add("a", utf16("!\n")[:3])
			w.reads()
			w.add("a", utf16("!\n")[3:])
			w.reads("上ਅ!")
			w.settles()
		})
	}
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{LineEnd: charset.CR})
		w.add("a", "one\rtwo\r")
		w.reads("one")
		w.add("a", "\nthree\rf")
		w.reads("two", "three")
		w.add("a", "our\r")
		w.settles("four")
	})
}
