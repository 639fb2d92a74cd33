package textio_test

import (
	"os"
	"testing"
	"time"

	fileoptions "github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

func TestAGaugeCountsSuspendedFiles(t *testing.T) {
	path := t.TempDir() + "/log"
	src := textio.Source(path, textio.Options{MaxLineBytes: 8, Follow: &fileoptions.Follow{}})
	var p model.Pipeline
	transforms.Read(&p, src)
	splits, err := src.Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	now := model.TimestampOf(time.Now())
	for _, step := range []struct {
		content string
		want    int64
	}{{"a\n", 0}, {"a\nmuch too long\n", 1}, {"a\nshort\n", 0}} {
		if err := os.WriteFile(path, []byte(step.content), 0o666); err != nil {
			t.Fatal(err)
		}
		for range 5 {
			now = now.Add(time.Minute)
			readtest.MustAs[source.Clocked](r).AdvanceProcessingTime(now)
			if _, err := r.Read(t.Context(), 10, func(*string, model.Timestamp) {}); err != nil {
				t.Fatal(err)
			}
		}
		if m := p.Metrics()[0]; m.Name != "suspended_files" || m.Value.Load() != step.want {
			t.Errorf("with %q, %s is %d, want %d", step.content, m.Name, m.Value.Load(), step.want)
		}
	}
}
