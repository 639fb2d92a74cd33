package promises

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/runners"
)

var (
	checkout = flag.String("record", "", "record samples with the library in this `directory`")
	version  = flag.String("version", "", "with -record: the `commit` checked out in that directory")
)

// rows is the size of the input.
const rows = 1000

// TestRecord records the samples that are missing for a version.
func TestRecord(t *testing.T) {
	if *checkout == "" || *version == "" {
		t.Skip("requires -record and -version")
	}
	library, err := filepath.Abs(*checkout)
	if err != nil {
		t.Fatal(err)
	}
	module := place{T: t, dir: t.TempDir()}
	for _, name := range []string{"go.mod", "go.sum"} {
		content, err := os.ReadFile(name)
		module.must(errors.Join(err, writeFile(module.path(name), content)))
	}
	goIn(t, module.dir, "mod", "edit", "-replace", "github.com/millrace/millrace="+library)
	then := buildOf(t, library, "-mod=mod", "-modfile", module.path("go.mod"))
	for _, s := range samples {
		t.Run(s.name, func(t *testing.T) {
			archive := filepath.Join("testdata", *version, s.name+".tar.zst")
			if _, err := os.Stat(archive); err == nil {
				t.Skip("already recorded")
			}
			whole := freshPlace(t, then, s)
			w := want{Read: whole.finish(), Output: whole.output()}
			p := freshPlace(t, then, s)
			p.runHalf()
			p.forgetMachine()
			p.writeJSON("want.json", w)
			if p.broker != nil {
				p.writeJSON("broker.json", p.broker.content())
			}
			p.must(pack(p.dir, archive))
		})
	}
}

// freshPlace returns a working directory that contains only the input.
func freshPlace(t *testing.T, b build, s sample) place {
	p := place{T: t, build: b, sample: s, dir: t.TempDir()}
	switch {
	case s.ending == inDrain: // the remaining records arrive after the drain
		p.broker = p.newBroker(rows / 2)
	case s.hasBroker():
		p.broker = p.newBroker(rows)
	default:
		for name, content := range input() {
			p.must(writeFile(p.path("in/"+name), content))
		}
	}
	return p
}

// input returns the contents of the input files by name. Events span ten minutes, have distinct times, and are up to
// two seconds out of order.
func input() map[string][]byte {
	const users, header = 20, "id,user,ms,kind,amount,note\n"
	r := rand.New(rand.NewPCG(7, 7))
	files := map[string][]byte{"events-0.csv": []byte(header), "events-1.csv": []byte(header), "names.csv": []byte("key,value\n")}
	add := func(name, format string, args ...any) { files[name] = fmt.Appendf(files[name], format, args...) }
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	order, comes := make([]int, rows), make([]float64, rows)
	for i := range rows {
		order[i], comes[i] = i, float64(i)+4*r.Float64()
		add(fmt.Sprintf("numbers-%d.txt", i%2), "%d\n", i)
		fmt.Fprintln(z, i)
	}
	z.Close()
	files["numbers.gz"] = packed.Bytes()
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(comes[a], comes[b]) })
	for _, i := range order {
		user := r.IntN(users)
		if r.IntN(10) < 3 { // some users are busy
			user = r.IntN(2)
		}
		note := []string{"", "note", `"a ""quoted"", one"`}[r.IntN(3)]
		add(fmt.Sprintf("events-%d.csv", i%2), "%d,u%d,%d,k%d,%d,%s\n", i, user, 1709208000000+int64(i)*600, r.IntN(7), r.IntN(1000)-200, note)
	}
	for i := range users {
		add("names.csv", "u%d,name%d\n", i, i)
	}
	return files
}

// runHalf runs the pipeline until half of its input is read, and then terminates it as the sample specifies.
func (p place) runHalf() {
	const half = rows/2 - 50
	args := p.args("-half", fmt.Sprint(half), "-state-dir", "state", "-checkpoint-every", "100ms", "-source-batch", "5", "-parallelism", "2")
	if p.ending == byLoss {
		args = append(args, "-checkpoint-storage", p.shippedURL(), "-commit-after-upload")
	}
	cmd := p.command(p.program, append(args, p.flags...)...)
	p.must(cmd.Start())
	p.await("half of the input", func() bool { _, err := os.Stat(p.path("half")); return err == nil })
	p.end(cmd)
	p.Logf("the process exited with %v\n%s", cmd.Wait(), cmd.Stderr)
	if p.ending == byLoss {
		p.must(os.RemoveAll(p.path("state")))
	}
}

func (p place) end(cmd *exec.Cmd) {
	switch p.ending {
	case bySignal:
		p.must(cmd.Process.Signal(syscall.SIGTERM))
	case bySavepoint:
		p.run(p.millrace, "stop", "-state-dir", "state", "-savepoint", "half")
	case byLoss:
		p.await("a second shipped checkpoint", func() bool { return p.has("shipped/checkpoints/*", `"checkpoint": ([2-9]|\d\d)`) })
		p.must(cmd.Process.Kill())
	case inStep:
		p.await("a checkpoint in three steps", func() bool { return p.has("state/checkpoints/[0-9]*[0-9]/manifest.json", `(?s)("midway".*){3}`) })
		p.must(cmd.Process.Kill())
	case inTransaction:
		p.broker.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			p.broker.KeepControl()
			cmd.Process.Kill()
			return nil, errors.New("the process is gone"), true
		})
	case inDrain:
		p.await("all input", func() bool {
			var r runners.Report
			p.must(json.Unmarshal(p.run(p.millrace, "report", "-state-dir", "state"), &r))
			return len(r.Sources) == 1 && r.Sources[0].Elements == rows/2
		})
		stop := p.command(p.millrace, "stop", "-state-dir", "state", "-drain")
		p.must(stop.Start())
		p.await("a checkpoint of the drain", func() bool { return p.has("state/checkpoints/[0-9]*[0-9]/manifest.json", `"draining": true`) })
		p.must(cmd.Process.Kill())
		stop.Wait() // fails, because the process was killed
	}
}

// has reports whether any file that matches pattern contains a match for expr.
func (p place) has(pattern, expr string) bool {
	files, _ := filepath.Glob(p.path(pattern))
	return slices.ContainsFunc(files, func(file string) bool {
		content, err := os.ReadFile(file)
		return err == nil && regexp.MustCompile(expr).Match(content)
	})
}

// await polls until done returns true. Polling is needed because another process can be observed only through its
// files.
func (p place) await(what string, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > 30*time.Second {
			p.Fatalf("timed out waiting for %s", what)
		}
	}
}

// forgetMachine deletes process-specific files, and removes the host name from the ownership records.
func (p place) forgetMachine() {
	for _, name := range []string{"half", "state/CONTROL"} {
		p.must(os.RemoveAll(p.path(name)))
	}
	const somebody = "process 1 on host"
	if p.has("state/OWNER", "") {
		p.must(writeFile(p.path("state/OWNER"), []byte(somebody+"\n")))
	}
	claims, _ := filepath.Glob(p.path("shipped/claims/*"))
	for _, claim := range claims {
		content, err := os.ReadFile(claim)
		p.must(err)
		content = content[:len(content)-2*sha256.Size-1] // remove the last line, which is a checksum
		content = regexp.MustCompile(`process \d+ on [^"]*`).ReplaceAll(content, []byte(somebody))
		p.must(writeFile(claim, fmt.Appendf(content, "%x\n", sha256.Sum256(content))))
	}
}
