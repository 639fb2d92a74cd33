package savepoints_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/savepoints"
	"github.com/millrace/millrace/transforms"
)

func TestAFallbackMustBeNamedIfThereAreSinks(t *testing.T) {
	var p model.Pipeline
	numbers := transforms.Read(&p, source.Source[int](new(counter)))
	dir := filepath.Join(t.TempDir(), "state")
	if err := savepoints.Write(dir, &p, time.Unix(1, 0), func(keygroup.ExportTarget) error { return nil }); err != nil {
		t.Fatal(err)
	}
	intact, _ := filepath.Glob(filepath.Join(dir, "checkpoints", "0*"))
	check := func(location string) error {
		found, err := savepoints.LocateCheckpoint(t.Context(), location, &p, compat.Options{}, quiet)
		if err != nil {
			t.Fatal(err)
		}
		defer found.Close()
		return found.CheckFallback()
	}

	// The latest checkpoint has lost its files.
	if err := os.Mkdir(filepath.Join(dir, "checkpoints", "900000000000"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := check(dir); err != nil {
		t.Errorf("without a sink: %v", err)
	}

	transforms.Write(numbers, sink.Sink[int](unusedSink{}))
	remedy := "-restore " + strconv.Quote(intact[0])
	if err := check(dir); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("with a sink, the error is %v, want one with %s", err, remedy)
	}
	if err := check(intact[0]); err != nil {
		t.Errorf("with a named checkpoint: %v", err)
	}
}

// An unusedSink belongs to a pipeline that does not run.
type unusedSink struct{ sink.Sink[int] }
