package kafka_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

func TestWorkerThatEndsIdleReportsTheStoredPosition(t *testing.T) {
	const typo, ended = "start once with -allow-changed-io", "to read the input again"
	w, dir := newKafkaTestEnv(t), t.TempDir()
	w.must(os.WriteFile(filepath.Join(dir, "right.txt"), []byte("a line\n"), 0o644))
	reads := func(name string) {
		w.build = func(p *model.Pipeline) {
			transforms.Write(textio.Read(p, filepath.Join(dir, name), textio.Options{}), w.ledger)
		}
	}
	advises := func(m *member, wantErr bool, want ...string) {
		t.Helper()
		_, err := m.wait()
		said := slices.DeleteFunc([]string{typo, ended}, func(s string) bool { return !strings.Contains(m.said(), s) })
		if (err != nil) != wantErr || !slices.Equal(said, want) {
			t.Fatalf("the member ends with %v, and advises %q; want %q", err, said, want)
		}
	}
	reads("typo.txt")
	advises(w.start(nil), true, typo)
	reads("right.txt")
	advises(w.start(func(r *kafka.Runner) { r.AllowChangedIO = true }), false)
	advises(w.start(nil), false, ended)
	if got := w.ledger.lines(); !slices.Equal(got, []string{"a line"}) {
		t.Errorf("the results are %q", got)
	}
}
