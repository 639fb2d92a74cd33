package command

import (
	"crypto/sha256"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/state/inspect"
)

// hashFiles returns the hash of each file below dir, and a zero hash for each directory.
func hashFiles(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	hashes := map[string][sha256.Size]byte{}
	if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if hashes[path] = [sha256.Size]byte{}; err != nil || !d.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		hashes[path] = sha256.Sum256(content)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return hashes
}

func TestState(t *testing.T) {
	const transform = "count/CombinePerKey"
	folder, dir := tempJobDirs(t)
	j := start(t, folder, 500, millrace.Options{StateDir: dir})
	j.read(t, 500)
	check := func(code int, want string, args ...string) {
		t.Helper()
		if out := runMillrace(t, code, append([]string{"state", "-state-dir"}, args...)...); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("millrace state %q does not print %s:\n%s", args, want, out)
		}
	}

	// An open reader keeps working after the running job deletes its checkpoint.
	first := strings.TrimSpace(runMillrace(t, exitOK, "savepoint", "-state-dir", dir))
	check(exitOK, `"value": 50\n`, dir, transform, "w3")
	held, err := inspect.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	kept := strings.TrimSpace(runMillrace(t, exitOK, "savepoint", "-state-dir", dir, "-name", "kept"))
	j.till.Store(1000)
	j.read(t, 1000)
	for range 3 {
		runMillrace(t, exitOK, "savepoint", "-state-dir", dir)
	}
	runMillrace(t, exitOK, "stop", "-state-dir", dir)
	<-j.ended
	if _, err := os.Stat(first); err == nil {
		t.Fatal("the job has not deleted its first checkpoint")
	}
	if sum, err := held.States[0].Summarize(); err != nil || sum.Entries != 10 {
		t.Errorf("the deleted checkpoint has %+v, %v", sum, err)
	}

	before := hashFiles(t, dir)
	check(exitOK, transform+` +CombinePerKey +pending +10 +1 +\d+ `, dir)
	check(exitOK, `"value": 100\n`, dir, transform, "w3")
	check(exitOK, `"value": 50\n`, kept, "-key-json", transform, `"w3"`)
	check(exitOK, `^BYTES.*\n(\d+ .*"w\d"\n){3}$`, dir, "-largest", "3")
	check(exitOK, `^(\{"transform":.*"key":"w\d","window":\{"start":"1970-01-01T00:00:00Z","end":"1970-01-01T01:00:00Z"\},"value":100\}\n){10}$`, dir, "-export")
	check(exitFailed, `no state for the key "w10"`, dir, transform, "w10")
	check(exitFailed, `the transforms with state are \["`+transform, dir, "count")
	check(exitFailed, `want a value of type string`, dir, "-key-json", transform, "3")
	check(exitFailed, `neither a state directory nor a checkpoint`, folder)
	check(exitFailed, `millrace copy`, "file://"+filepath.ToSlash(dir))
	check(exitUsage, `only one of`, dir, "-export", "-largest", "1")
	check(exitUsage, `positive integer`, dir, "-largest", "0")
	if !maps.Equal(before, hashFiles(t, dir)) {
		t.Error("millrace state has modified the state directory")
	}

	tables, _ := filepath.Glob(filepath.Join(kept, "*.sst"))
	for _, table := range tables {
		content, err := os.ReadFile(table)
		if err != nil {
			t.Fatal(err)
		}
		content[10] ^= 0xff
		if err := os.WriteFile(table, content, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	check(exitFailed, `corrupt`, kept, transform, "w3")
}
