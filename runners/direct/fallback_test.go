package direct_test

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// stopTwice leaves two checkpoints in a state directory and in a checkpoint storage, and returns both directories.
func stopTwice(t *testing.T) (state, storage string) {
	state = t.TempDir()
	storage = t.TempDir()
	for range 2 {
		stop := make(chan struct{})
		reads := 0
		c := &counter{n: math.MaxInt, onRead: func(context.Context, int) error {
			reads++
			if reads == 100 {
				close(stop)
			}
			return nil
		}}
		checkpoints := direct.Checkpoints{Dir: state, Every: time.Hour, Storage: "file://" + filepath.ToSlash(storage)}
		r := direct.Runner{Logger: silentLogger, Stop: stop, SourceBatch: 64, Checkpoints: checkpoints}
		if _, err := r.Run(t.Context(), digitCountPipeline(c, false)); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
	}
	return state, storage
}

// flipBits corrupts the files that match a pattern.
func flipBits(t *testing.T, pattern string) {
	names, _ := filepath.Glob(pattern)
	for _, name := range names {
		content, err := os.ReadFile(name)
		if err == nil {
			content[len(content)/2] ^= 4
			err = os.WriteFile(name, content, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestARestoreFallsBackOnlyIfThatIsHarmlessOrAllowed(t *testing.T) {
	const older, newer = "checkpoints/000000000001", "checkpoints/000000000002"
	for name, c := range map[string]struct {
		isRemote bool
		damage   func(t *testing.T, dir string)
	}{
		"corrupt manifest": {false, func(t *testing.T, dir string) {
			flipBits(t, filepath.Join(dir, newer, "manifest.json"))
		}},
		"deleted checkpoint": {false, func(t *testing.T, dir string) {
			if err := os.RemoveAll(filepath.Join(dir, newer)); err != nil {
				t.Fatal(err)
			}
		}},
		"corrupt file list": {true, func(t *testing.T, dir string) {
			flipBits(t, filepath.Join(dir, "checkpoints/*-000000000002"))
		}},
		"table that proves corrupt during the download": {true, func(t *testing.T, dir string) {
			flipBits(t, newTableIn(t, dir))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			from, storage := stopTwice(t)
			named := filepath.Join(from, older)
			if c.isRemote {
				c.damage(t, storage)
				from = "file://" + filepath.ToSlash(storage)
				named = from + "#1"
			} else {
				c.damage(t, from)
			}
			run := func(checkpoints direct.Checkpoints, p *model.Pipeline) (warnings int, _ error) {
				log := newCapturingLogger()
				_, err := direct.Runner{Logger: log.Logger, Checkpoints: checkpoints}.Run(t.Context(), p)
				return log.count("sinks commit results a second time"), err
			}
			withSink := func() *model.Pipeline { return digitCountPipeline(&counter{n: 1000}, false) }

			checkpoints := direct.Checkpoints{Dir: t.TempDir(), Restore: from}
			_, err := run(checkpoints, withSink())
			if err == nil || !strings.Contains(err.Error(), "fall back to checkpoint 1") || !strings.Contains(err.Error(), "-allow-repeated-output") {
				t.Fatalf("by default, the error is %v", err)
			}

			// The refusal has left the directory usable.
			checkpoints.AllowRepeatedOutput = true
			if warnings, err := run(checkpoints, withSink()); err != nil || warnings != 1 {
				t.Errorf("with the option, there are %d warnings and the error %v", warnings, err)
			}
			if warnings, err := run(direct.Checkpoints{Dir: t.TempDir(), Restore: named}, withSink()); err != nil || warnings != 0 {
				t.Errorf("with a named checkpoint, there are %d warnings and the error %v", warnings, err)
			}

			var withoutSink model.Pipeline
			transforms.Read(&withoutSink, source.Source[int](&counter{n: 1000}), model.Name("Counter"))
			if warnings, err := run(direct.Checkpoints{Dir: t.TempDir(), Restore: from, AllowDropped: true}, &withoutSink); err != nil || warnings != 0 {
				t.Errorf("without a sink, there are %d warnings and the error %v", warnings, err)
			}
		})
	}
}

// newTableIn returns the path of a table that only the second checkpoint in a storage directory has.
func newTableIn(t *testing.T, storage string) string {
	lists, _ := filepath.Glob(filepath.Join(storage, "checkpoints/*"))
	older, olderErr := os.ReadFile(lists[0])
	newer, newerErr := os.ReadFile(lists[1])
	if err := errors.Join(olderErr, newerErr); err != nil {
		t.Fatal(err)
	}
	for _, match := range tableObject.FindAllStringSubmatch(string(newer), -1) {
		if !strings.Contains(string(older), match[1]) {
			return filepath.Join(storage, match[1])
		}
	}
	t.Fatalf("no new table in %s", newer)
	return ""
}

var tableObject = regexp.MustCompile(`\.sst"[^}]*"object": "([^"]+)"`)
