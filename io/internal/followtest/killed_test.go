package followtest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
)

var kills = flag.Int("kills", 5, "the number of processes to kill")

const folderVariable = "MILLRACE_FOLLOWED_FOLDER"

func TestMain(m *testing.M) {
	if folder := os.Getenv(folderVariable); folder != "" {
		fmt.Fprintln(os.Stderr, copyLines(folder))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// copyLines is the program that the test kills. The pattern of its second source does not match rotated files.
func copyLines(folder string) error {
	var p model.Pipeline
	for name, f := range map[string]struct {
		pattern string
		settle  time.Duration
	}{"all": {"all/*", time.Hour}, "one": {"one/app.log", 500 * time.Millisecond}} {
		lines := textio.Read(&p, filepath.Join(folder, f.pattern), textio.Options{Follow: &files.Follow{Every: 2 * time.Millisecond, Settle: f.settle}}, model.Name("read "+name))
		textio.Write(lines, filepath.Join(folder, "out", name), textio.WriteOptions{}, model.Name("write "+name))
	}
	_, err := direct.Runner{Parallelism: 1 + rand.IntN(3), SourceBatch: 64, Checkpoints: direct.Checkpoints{
		Dir: filepath.Join(folder, "state"), Every: 5 * time.Millisecond,
	}}.Run(context.Background(), &p)
	return err
}

// A directoryFiller fills the directory in small steps, so that scans and kills occur between them.
type directoryFiller struct {
	*followFixture
	lines, files int
	todo         []func()
	cut          []func() // each repairs a truncated file
	rotations    map[string]int
}

func (f *directoryFiller) next(n int) string {
	var b strings.Builder
	for range n {
		f.lines++
		fmt.Fprintln(&b, "line", f.lines)
	}
	return b.String()
}

func (f *directoryFiller) some() string { return f.next(1 + rand.IntN([]int{5, 1500}[rand.IntN(2)])) }

func (f *directoryFiller) write(name, text string) { f.must(appendTo(f.path(name), text)) }

// slowly returns two steps that each write part of text.
func (f *directoryFiller) slowly(name, text string) []func() {
	n := rand.IntN(len(text) + 1)
	return []func(){func() { f.write(name, text[:n]) }, func() { f.write(name, text[n:]) }}
}

func (f *directoryFiller) step() {
	if len(f.todo) == 0 {
		f.todo = f.plan()
	}
	f.todo[0]()
	f.todo = f.todo[1:]
}

func (f *directoryFiller) plan() []func() {
	f.files++
	name := fmt.Sprint("all/file", f.files)
	switch rand.IntN(10) {
	case 0:
		return f.rotate([]string{"all/app.log", "one/app.log"}[rand.IntN(2)])
	case 1:
		copied := fmt.Sprint("all/copied.log-", f.files)
		f.write("all/copied.log", f.some())
		return append(f.slowly(copied, f.content("all/copied.log")), func() { f.truncate("all/copied.log") })
	case 2:
		return f.slowly(name+".gz", gz(f.some()))
	case 3: // a file that appears late, with an old modification time
		f.write("hidden", f.some())
		f.touch("hidden", noon)
		return []func(){func() { f.move("hidden", name) }}
	case 4: // a truncated file with an old modification time
		first, rest := gzipped(f.some(), f.some())
		f.write("hidden", first)
		f.touch("hidden", noon)
		f.cut = append(f.cut, func() { f.write(name+".gz", rest) })
		return []func(){func() { f.move("hidden", name+".gz") }}
	case 5, 6:
		return []func(){func() { f.write("one/app.log", f.some()) }}
	}
	return f.slowly([]string{"all/app.log", "all/copied.log"}[rand.IntN(2)], f.some())
}

// rotate does what logrotate does with compress and delaycompress.
func (f *directoryFiller) rotate(log string) (steps []func()) {
	at := func(n int, suffix string) string { return fmt.Sprint(log, ".", n, suffix) }
	f.write(log, f.some())
	for n := f.rotations[log]; n >= 2; n-- {
		steps = append(steps, func() { f.move(at(n, ".gz"), at(n+1, ".gz")) })
	}
	if f.rotations[log]++; f.rotations[log] > 1 {
		steps = append(steps, f.slowly(at(2, ".gz"), gz(f.content(at(1, ""))))...)
		steps = append(steps, func() { f.remove(at(1, "")) })
	}
	return append(steps, func() { f.move(log, at(1, "")) }, func() { f.write(log, f.some()) })
}

// committed counts the occurrences of each line in the committed output.
func (w *followFixture) committed() map[string]int {
	counts := map[string]int{}
	paths, _ := filepath.Glob(w.path("out/[^.]*"))
	for _, path := range paths {
		b, _ := os.ReadFile(path)
		for line := range strings.Lines(string(b)) {
			counts[line]++
		}
	}
	return counts
}

// life starts the program, calls meanwhile, and then kills the program. It returns the program's log.
func (f *directoryFiller) life(meanwhile func()) string {
	cmd := exec.Command(os.Args[0])
	var log strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), folderVariable+"="+f.dir), &log
	f.must(cmd.Start())
	defer cmd.Process.Kill()
	meanwhile()
	cmd.Process.Kill()
	if cmd.Wait(); cmd.ProcessState.ExitCode() != -1 {
		f.Fatalf("the program exited before it was killed:\n%s", &log)
	}
	return log.String()
}

func (f *directoryFiller) untilAllIsCommitted() {
	for end := time.Now().Add(30 * time.Second); len(f.committed()) < f.lines && time.Now().Before(end); {
		time.Sleep(50 * time.Millisecond)
	}
}

func TestKilledWhileADirectoryFillsUp(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "kills processes at random")
	if testing.Short() {
		t.Skip("enable with: go test -run Killed . (it starts and kills processes, and is left out by -short; -kills=N says how many)")
	}
	f := &directoryFiller{followFixture: newFollowFixture(t), rotations: map[string]int{}}
	f.must(os.Mkdir(f.path("all"), 0o777))
	f.must(os.Mkdir(f.path("one"), 0o777))
	f.write("one/app.log", f.some())
	log := f.life(f.untilAllIsCommitted) // the job would not read files that are rotated before its first checkpoint
	for range *kills {
		log += f.life(func() {
			for range rand.IntN(60) {
				f.step()
				time.Sleep(rand.N(8 * time.Millisecond))
			}
		})
		for range rand.IntN(20) {
			f.step()
		}
	}
	for _, step := range append(f.todo, f.cut...) {
		step()
	}
	log += f.life(f.untilAllIsCommitted)
	log += f.life(func() { // any duplicate line would be committed before these final lines
		time.Sleep(time.Second)
		f.write("one/app.log", f.next(1))
		f.write("all/app.log", f.next(1))
		f.untilAllIsCommitted()
	})
	counts, wrong := f.committed(), 0
	for i := 1; i <= f.lines; i++ {
		if n := counts[fmt.Sprintln("line", i)]; n != 1 {
			if wrong++; wrong == 1 {
				t.Errorf("line %d was written %d times", i, n)
			}
		}
	}
	if wrong > 0 || len(counts) != f.lines {
		t.Fatalf("%d of %d lines were not written exactly once; the output has %d distinct lines:\n%s", wrong, f.lines, len(counts), log)
	}
	t.Logf("%d kills, %d restores, %d lines read exactly once, rotations %v, %d truncated files, %d warnings (%d about suspended files)",
		*kills, strings.Count(log, "restoring from a checkpoint"), f.lines, f.rotations, len(f.cut), strings.Count(log, "WARN a "), strings.Count(log, "suspended a file"))
}
