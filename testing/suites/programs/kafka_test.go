package programs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestProgramsShareTheWorkOnKafka(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "user", "two words"))
	defer cluster.Close()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for i := range 7 { // more files than key groups
		write(fmt.Sprint(i, ".log"), "to\nbe\nor\nnot\nto\nbe\n")
	}
	count := func(p *model.Pipeline) error {
		counts := transforms.Count(textio.Read(p, filepath.Join(dir, "*.log"), textio.Options{}))
		lines := transforms.Map(counts, func(kv model.KV[string, int64]) string { return fmt.Sprint(kv.Key, "=", kv.Value) })
		textio.Write(lines, filepath.Join(dir, "counts.txt"), textio.WriteOptions{Shards: 1})
		return nil
	}
	common := []string{"-runner=kafka", "-brokers", cluster.ListenAddrs()[0], "-app=words", "-key-groups=3", "-checkpoint-every=1h", "-sasl-file", write("good", "scram-sha-256\r\nuser\r\ntwo words\r\n")}
	run := func(code int, says string, args ...string) {
		t.Helper()
		if got := runProgram(count, slices.Concat(common, args)...); got.code != code || !strings.Contains(got.stdout+got.stderr, says) {
			t.Errorf("%v: exit code %d, want %d and %q:\n%s%s", args, got.code, code, says, got.stdout, got.stderr)
		}
	}

	run(millrace.ExitOK, "words has not run yet", "-plan-diff")
	var members sync.WaitGroup
	for range 2 {
		members.Go(func() { run(millrace.ExitOK, "the worker is assigned key groups") })
	}
	members.Wait()
	run(millrace.ExitOK, "Read: 0 elements") // the application has finished, so starting it again reads nothing
	files, _ := filepath.Glob(filepath.Join(dir, "*counts*"))
	text, _ := os.ReadFile(filepath.Join(dir, "counts.txt"))
	if got := slices.Sorted(strings.FieldsSeq(string(text))); len(files) != 1 || fmt.Sprint(got) != "[be=14 not=7 or=7 to=14]" {
		t.Errorf("the files %v have %v", files, got)
	}

	run(millrace.ExitOK, "keep    state   Count", "-plan-diff")
	home := filepath.Join(dir, "home")
	run(millrace.ExitOK, "the application is saved", "-save-to", home)
	if got := runProgram(count, "-state-dir", home); got.code != millrace.ExitOK || !strings.Contains(got.stderr, "has already finished") {
		t.Errorf("at home, the exit code is %d:\n%s", got.code, got.stderr)
	}
	run(millrace.ExitFailed, "words has state already", "-restore", home)
	run(millrace.ExitUsage, "-local-dir", "-standby=1")
	run(millrace.ExitOK, "Write: exactly once", "-explain")
	run(millrace.ExitFailed, "counts.txt already exists", "-app=other")
	run(millrace.ExitFailed, "-sasl-file", "-sasl-file", write("wrong", "SCRAM-SHA-256\nuser\nthree\n"))
	run(millrace.ExitUsage, "must have three", "-sasl-file", write("short", "user:password\n"))
	run(millrace.ExitUsage, "does not support -state-dir or -parallelism", "-state-dir=s", "-parallelism=2")
	run(millrace.ExitUsage, "needs a name", "-app=")
	run(millrace.ExitUsage, "each process would do all the work", "-runner=direct")
	write("added.log", "more\n")
	run(millrace.ExitFailed, "does not read 1 file added or changed")
}
