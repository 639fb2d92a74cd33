package followtest

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/textio"
)

// A rotation runs a rotation scheme one file operation at a time.
type rotation struct {
	*followFixture
	log     string // the active file
	size    int    // the number of lines per write
	offset  int    // the file offset of a writer that does not use O_APPEND
	written []string
	pause   func() // runs between two operations
}

func (r *rotation) lines() string {
	lines, text := numbered(fmt.Sprint("from ", len(r.written)), r.size)
	r.written = append(r.written, lines...)
	return text
}

func (r *rotation) write() { r.add(r.log, r.lines()); r.pause() }

func (r *rotation) writeAtOffset() {
	text := r.lines()
	r.writeAt(r.log, r.offset, text)
	r.offset += len(text)
	r.pause()
}

func (r *rotation) exists(name string) bool {
	_, err := os.Stat(r.path(name))
	return err == nil
}

func (r *rotation) rename(from, to string) {
	if r.exists(from) {
		r.move(from, to)
		r.pause()
	}
}

// create writes a file in several parts, the first of which is shorter than a fingerprint.
func (r *rotation) create(name, data string) {
	at := 0
	for _, end := range []int{min(len(data)/3, 200), len(data) / 2, len(data)} {
		r.add(name, data[at:end])
		at = end
		r.pause()
	}
}

func (r *rotation) compress(from, to string) {
	if r.exists(from) {
		r.create(to, gz(r.content(from)))
		r.remove(from)
		r.pause()
	}
}

// shift renames each archive whose number is at least first to the next number.
func (r *rotation) shift(format string, first int) {
	for n := 4; n >= first; n-- {
		r.rename(fmt.Sprintf(format, n), fmt.Sprintf(format, n+1))
	}
}

// deliver replaces a file as rsync does, under a new inode.
func (r *rotation) deliver(name, data string) {
	r.add(".partial", data)
	r.rename(".partial", name)
}

// rsync mirrors one rotation: each generation gets the next name, and the active file has grown.
func (r *rotation) rsync(format string, n int, archivesFirst bool) {
	steps := []func(){func() { r.deliver(r.log, r.lines()) }}
	for i := 1; i <= n; i++ {
		var data string
		if i == 1 {
			data = r.content(r.log) + r.lines()
		} else {
			data = r.content(fmt.Sprintf(format, i-1))
		}
		steps = append(steps, func() { r.deliver(fmt.Sprintf(format, i), data) })
	}
	if archivesFirst {
		slices.Reverse(steps)
	}
	for _, step := range steps {
		step()
	}
}

var schemes = []struct {
	name, log string
	patterns  []string
	rotate    func(r *rotation, n int) // n counts from 1
}{
	{"logrotate create delaycompress", "app.log", []string{"app.log", "app.log*"}, func(r *rotation, _ int) {
		r.write()
		r.shift("app.log.%d.gz", 2)
		r.compress("app.log.1", "app.log.2.gz")
		r.rename("app.log", "app.log.1")
		r.write()
	}},
	{"logrotate copytruncate dateext compress", "app.log", []string{"app.log", "app.log*"}, func(r *rotation, n int) {
		r.write()
		copied := fmt.Sprint("app.log-2024020", n)
		r.create(copied, r.content("app.log"))
		r.truncate("app.log")
		r.write()
		r.compress(copied, copied+".gz")
	}},
	{"logrotate copytruncate olddir", "app.log", []string{"**/app.log*"}, func(r *rotation, _ int) {
		r.write()
		r.shift("old/app.log.%d", 1)
		r.create("old/app.log.1", r.content("app.log"))
		r.truncate("app.log")
		r.write()
	}},
	{"logrotate copytruncate compress without O_APPEND", "app.log", []string{"app.log", "app.log*"}, func(r *rotation, _ int) {
		r.offset = len(r.content("app.log"))
		r.writeAtOffset()
		r.shift("app.log.%d.gz", 1)
		r.create("app.log.1", r.content("app.log"))
		r.truncate("app.log")
		r.writeAtOffset()
		r.compress("app.log.1", "app.log.1.gz")
	}},
	{"lumberjack", "app.log", []string{"app.log", "app*"}, func(r *rotation, n int) {
		r.write()
		backup := fmt.Sprintf("app-2024-01-31T12-00-0%d.000.log", n)
		r.rename("app.log", backup)
		r.write()
		r.compress(backup, backup+".gz")
	}},
	{"logback fixed window", "app.log", []string{"app.log", "app*", "app*[gz]"}, func(r *rotation, _ int) {
		r.write()
		r.shift("app.%d.log.gz", 1)
		r.rename("app.log", "app.log.1.tmp")
		r.write()
		r.compress("app.log.1.tmp", "app.1.log.gz")
	}},
	{"logback with an archive directory", "app.log", []string{"**/app*"}, func(r *rotation, n int) {
		r.write()
		r.rename("app.log", "app.log8123456789.tmp")
		r.write()
		r.compress("app.log8123456789.tmp", fmt.Sprintf("old/app-2024-01-31.%d.log.gz", n))
	}},
	{"log4j", "app.log", []string{"app.log", "*"}, func(r *rotation, n int) {
		r.write()
		archive := fmt.Sprintf("app-01-31-2024-%d.log", n)
		r.rename("app.log", archive)
		r.write()
		r.compress(archive, archive+".gz")
	}},
	{"docker", "pods/3f-json.log", []string{"pods/*-json.log", "pods/*", "containers/*.log"}, func(r *rotation, _ int) {
		r.write()
		r.shift(r.log+".%d.gz", 1)
		r.rename(r.log, r.log+".1")
		r.write()
		r.compress(r.log+".1", r.log+".1.gz")
	}},
	{"kubelet", "pods/0.log", []string{"pods/*.log", "pods/*", "containers/*.log", "containers/web.log", "*/*.log"}, func(r *rotation, n int) {
		r.write()
		if previous := fmt.Sprint("pods/0.log.20240131-12000", n-1); n > 1 {
			r.create(previous+".tmp", gz(r.content(previous)))
			r.rename(previous+".tmp", previous+".gz")
			r.remove(previous)
		}
		r.rename(r.log, fmt.Sprint("pods/0.log.20240131-12000", n))
		r.write()
	}},
	{"rsync", "app.log", []string{"app.log", "app.log*"}, func(r *rotation, n int) { r.rsync("app.log.%d", n, false) }},
	{"rsync of archives first", "app.log", []string{"app.log", "app*"}, func(r *rotation, n int) { r.rsync("app.%d.log", n, true) }},
}

func TestRotationSchemesDeliverEachLineOnce(t *testing.T) {
	paces := map[string]func(w *followFixture){
		"running":    func(w *followFixture) { w.after(time.Second); w.after(time.Second); w.after(time.Second) },
		"restarting": func(w *followFixture) { w.restart(); w.after(time.Second) },
		"down":       func(w *followFixture) { w.restart(); w.now = w.now.Add(time.Second) },
	}
	for _, scheme := range schemes {
		for _, pattern := range scheme.patterns {
			for pace, pause := range paces {
				for _, size := range thorough.Sample(2, []int{2, 600}) {
					t.Run(fmt.Sprint(scheme.name, " ", pattern, " ", pace, " ", size), func(t *testing.T) {
						w := newFollowFixture(t)
						w.mkdir("old", "pods", "containers")
						// Windows may not support symbolic links, and the patterns under pods/ do not need one.
						if strings.HasPrefix(scheme.log, "pods/") && (runtime.GOOS != "windows" || !strings.HasPrefix(pattern, "pods/")) {
							w.link("containers/web.log", "../"+scheme.log)
						}
						w.text(pattern, textio.Options{})
						r := &rotation{followFixture: w, log: scheme.log, size: size, pause: func() { pause(w) }}
						r.write()
						w.after(time.Second)
						for n := 1; n <= 3; n++ {
							scheme.rotate(r, n)
						}
						// All lines must be read before the Settle duration elapses, because fast rotation deletes archives before
						// then.
						for range 4 {
							w.after(time.Second)
						}
						slices.Sort(w.got)
						w.has(slices.Sorted(slices.Values(r.written))...)
						w.settles()
						// Wine reuses file IDs, so a copy by rsync can look like a modification of the file that it replaces.
						mayWarn := strings.Contains(scheme.name, "O_APPEND") || scheme.name == "rsync" && runtime.GOOS == "windows"
						if w.log.Len() > 0 && !mayWarn {
							t.Errorf("unexpected warnings:\n%s", &w.log)
						}
					})
				}
			}
		}
	}
}

func (w *followFixture) mkdir(names ...string) {
	for _, name := range names {
		w.must(os.Mkdir(w.path(name), 0o777))
	}
}

func (w *followFixture) link(name, target string) {
	os.Remove(w.path(name))
	readtest.Symlink(w.T, target, w.path(name))
}

func TestLinesBehindALinkKeepTheNameOfTheLink(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.mkdir("pods", "containers")
		w.link("containers/web.log", "../pods/0.log")
		w.add("pods/0.log", "1\n")
		follow(w, textio.LineSource(w.path("containers/*.log"), textio.Options{Follow: &files.Follow{}}))
		line := func(text string, offset int64) string {
			return fmt.Sprint(textio.Line{Text: text, File: w.path("containers/web.log"), Offset: offset})
		}
		w.reads(line("1", 0))
		w.add("pods/0.log", "2\n")
		w.move("pods/0.log", "pods/0.log.20240131-120001")
		w.add("pods/0.log.20240131-120002", "3\n")
		w.add("pods/0.log", "4\n")
		w.reads(line("2", 2), line("4", 0), line("3", 0))
	})
}

func TestALinkIsPointedAtAnotherFile(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.mkdir("v1", "v2", "v3")
		w.add("v1/a", "1\n")
		w.link("current", "v1/a")
		w.text("current", textio.Options{})
		w.reads("1")
		w.add("v2/a", "1\n2\n") // a longer version
		w.link("current", "v2/a")
		w.reads("2")
		w.add("v2/a", "3\n")
		w.add("v3/a", "4\n")
		w.link("current", "v3/a")
		w.reads("3", "4")
		w.settles()
	})
}

func TestLogsOfOtherInstancesAreNotTakenForArchives(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("app.log", textio.Options{})
		w.add("app.log", "1\n")
		w.reads("1")
		w.move("app.log", "app-2024-01-31T12-00-00.000.log")
		w.add("app-2.log", "other\n")
		w.add("app-2-2024-01-31T12-00-00.000.log", "other archive\n")
		w.reads()
		w.settles()
	})
}

func TestAFollowedFileWithOnlyCRLineEnds(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{})
		w.add("short", "1\r2\r")
		w.reads()
		w.settles("1", "2")
		lines, text := numbered("line", 10_000)
		w.add("long", strings.ReplaceAll(text, "\n", "\r")+"half")
		w.reads(lines...)
	})
}

func TestAnArchiveThatIsDatedBeforeTheCopyItReplaces(t *testing.T) {
	forEachFileSize(t, func(w *followFixture, _ []string, text string) {
		written := w.now
		w.after(time.Hour)
		w.add("app.log.1", text)
		w.truncate("app.log")
		w.reads()
		w.add("app.log.1.gz", gz(text))
		w.touch("app.log.1.gz", written)
		w.remove("app.log.1")
		w.reads()
	})
}

func TestJSONLinesAfterLeadingNULs(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		follow(w, jsonio.Source(w.path("*"), jsonio.Options[row]{AllowNoFiles: true, Follow: &files.Follow{}}))
		w.writeAt("a", 100_000, `{"City":"Ulm","Temp":1}`+"\n")
		w.reads("{Ulm 1}")
		w.add("a", `{"City":"Ems","Temp":2}`+"\n")
		w.reads("{Ems 2}")
	})
}
