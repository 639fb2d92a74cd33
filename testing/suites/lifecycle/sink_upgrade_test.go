package lifecycle_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// When a new version renames a sink, the sink's existing files are not treated as unrelated files, which Overwrite
// would replace.
func TestARenamedSinkKeepsItsOutput(t *testing.T) {
	t.Run("to overwrite", func(t *testing.T) { renameSink(t, textio.WriteOptions{Overwrite: true}) })
	t.Run("not to", func(t *testing.T) { renameSink(t, textio.WriteOptions{}) })
}

func renameSink(t *testing.T, o textio.WriteOptions) {
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "in"), []byte("1 a\n2 b\n3 c\n4 d\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(until int, opts ...model.Option) error {
		var p model.Pipeline
		stop := make(chan struct{})
		words := transforms.Map(crashInputUntil(&p, folder, stop), func(w string) string {
			if until--; until == 0 {
				close(stop)
			}
			return w
		})
		textio.Write(words, filepath.Join(folder, "out"), o, opts...)
		o := checkpointingOptions(folder)
		o.Parallelism, o.SourceBatch, o.Stop = 1, 1, stop
		_, err := millrace.Run(t.Context(), &p, o)
		return err
	}
	if err := run(2); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if err := run(0, model.Name("results")); err == nil || !strings.Contains(err.Error(), "give its former name with model.FormerName") {
		t.Errorf("with a renamed sink, the job returned %v", err)
	}
	if err := run(0, model.Name("results"), model.FormerName("Write")); err != nil {
		t.Fatal(err)
	}
	names, err := filepath.Glob(filepath.Join(folder, "out*"))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, name := range names {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, strings.Fields(string(b))...)
	}
	if slices.Sort(got); !slices.Equal(got, []string{"a", "b", "c", "d"}) {
		t.Errorf("the files contain %q", got)
	}
}
