package inbox_test

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/runners/direct"
)

var record = flag.String("record", "", "write a new sample state directory to this `path`; never replace an existing one")

// Each sample is the state directory of a crashed job. The job had committed message "a", checkpointed "b" without
// reading it, and acknowledged "c" after that checkpoint.
func TestStoredInboxesOpen(t *testing.T) {
	if *record != "" {
		s, c := newService(t), direct.Checkpoints{Dir: *record, Retain: 1}
		j := s.start(c)
		j.send("a")
		j.commits("a")
		j.crash()
		s.paused = true
		j = s.start(c)
		j.send("b")
		j.checkpoint()
		j.send("c")
		j.crash()
	}
	samples, _ := filepath.Glob("testdata/inbox-*")
	if len(samples) == 0 {
		t.Fatal("no samples")
	}
	for _, sample := range samples {
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(sample)))
		restored := newService(t).start(direct.Checkpoints{Dir: t.TempDir(), Restore: dir})
		restored.send("a d")
		restored.commits("b d")
		resumed := newService(t).start(direct.Checkpoints{Dir: dir})
		resumed.send("a c d")
		resumed.commits("b c d")
	}
}
