package examples_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/examples/internal/spool"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/testing/sinktest"
	"github.com/millrace/millrace/transforms"
)

// writeAndPrepare writes lines to the directory and returns the writer's committables.
func writeAndPrepare(t *testing.T, f spool.Folder, lines ...string) []sink.Committable {
	t.Helper()
	w, err := f.Open(t.Context(), sink.Shard{Of: 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		if err := w.Write(t.Context(), &line, &model.Meta{}); err != nil {
			t.Fatal(err)
		}
	}
	data, err := w.Prepare(t.Context())
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return []sink.Committable{{Data: data}}
}

// visibleLines returns the lines in the directory that are visible to other programs.
func visibleLines(t testing.TB, f spool.Folder) (lines []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(string(f), "[^.]*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, strings.Fields(string(text))...)
	}
	slices.Sort(lines)
	return lines
}

func TestEachLineIsThereOnce(t *testing.T) {
	lines := strings.Fields("Ann Ben Cleo Dan Eve Finn Gina Hans Ida Jon Kim Leo Mia Ned Ola Pia")
	sinktest.Check(t, lines, func(t testing.TB) sinktest.Place[string] {
		f := spool.Folder(t.TempDir())
		return sinktest.Place[string]{
			Sink: func() sink.Sink[string] { return f },
			Read: func() ([]string, error) { return visibleLines(t, f), nil },
		}
	})
}

func TestConsumedFilesAreNotRecreated(t *testing.T) {
	f := spool.Folder(t.TempDir())
	lines := writeAndPrepare(t, f, "a")
	if err := f.Commit(t.Context(), lines); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(string(f), string(lines[0].Data))); err != nil {
		t.Fatal(err)
	}
	var gone *sink.MissingOutputError
	if err := f.Commit(t.Context(), lines); !errors.As(err, &gone) || len(gone.Things) != 1 {
		t.Errorf("Commit returned %v, want an error for one missing file", err)
	}
}

func TestAbortLeavesNoFiles(t *testing.T) {
	f := spool.Folder(t.TempDir())
	if err := f.Abort(t.Context(), writeAndPrepare(t, f, "a")); err != nil {
		t.Fatal(err)
	}
	if files, err := os.ReadDir(string(f)); err != nil || len(files) > 0 {
		t.Errorf("the directory contains %v, %v", files, err)
	}
}

func TestPipelineWritesIntoTheDirectory(t *testing.T) {
	out := spool.Folder(t.TempDir())
	var p model.Pipeline
	transforms.Write(transforms.Create(&p, "a", "b", "c"), out)
	report, err := local.Run(t.Context(), &p, local.Options{StateDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	if got := visibleLines(t, out); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("the directory contains %v", got)
	}
	if len(report.DataWarnings) > 0 {
		t.Errorf("the job has the data warnings %+v", report.DataWarnings)
	}
	if len(report.Guarantees) != 1 || report.Guarantees[0].Level != runners.ExactlyOnce {
		t.Errorf("the report lists the guarantees %v", report.Guarantees)
	}
}
