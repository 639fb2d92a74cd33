package textio_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sinktest"
)

func identityFormat(line string) string { return line }

func TestDirectoriesOfKeysHaveEachLineOnce(t *testing.T) {
	places := 8
	if thorough.Quick() {
		places = 2
	}
	keys := []string{"a", "A", "../../up", "", ".", "\x00", "\xff", "nul", strings.Repeat("é", 400)}
	var lines []string
	for i := range 30 {
		lines = append(lines, fmt.Sprint(keys[i%len(keys)], " ", i))
	}
	by := folders.By[string]{{Key: func(line string) string { key, _, _ := strings.Cut(line, " "); return key }}}
	for name, tt := range map[string]struct {
		opts    textio.WriteOptions
		pattern string
	}{
		"a file for each writer": {textio.WriteOptions{}, "/*/out*"},
		"small compressed files": {textio.WriteOptions{Shards: 2, Suffix: ".gz", MaxFileBytes: 8, MaxOpenFiles: 1}, "/*/out*"},
		"small files and no key": {textio.WriteOptions{MaxFileBytes: 20}, "/out*"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sinktest.Check(t, lines, func(t testing.TB) sinktest.Place[string] {
				dir := t.TempDir()
				return sinktest.Place[string]{
					Sink: func() sink.Sink[string] {
						if tt.pattern == "/out*" {
							return textio.Sink(dir+"/out", tt.opts)
						}
						return textio.SinkBy(dir+"/out", by, identityFormat, tt.opts)
					},
					Read: func() ([]string, error) {
						var p model.Pipeline
						return direct.Collect(t.Context(), textio.Read(&p, dir+tt.pattern, textio.Options{AllowNoFiles: true}))
					},
				}
			}, sinktest.Zombies(), sinktest.Places(places))
		})
	}
}

// A late pane arrives after a restart with a different number of writers, and after a consumer has removed the first
// file.
func TestLatePaneIsAnotherFileInTheDirectoryOfItsWindow(t *testing.T) {
	dir := t.TempDir()
	by := folders.By[string]{{Name: "day", Window: time.DateOnly, Zone: time.FixedZone("east", 3600)}}
	start := model.Timestamp(time.Date(2024, 2, 28, 23, 0, 0, 0, time.UTC).UnixMicro())
	m := &model.Meta{Window: model.Window{Start: start, End: start + 24*3600e6}}
	var names []string
	for _, shard := range []sink.Shard{{Of: 1}, {Of: 2, Resumed: true, FirstPrepare: 7}} {
		s, line := textio.SinkBy(dir+"/sum", by, identityFormat, textio.WriteOptions{}), "a pane"
		w, err := s.Open(t.Context(), shard)
		if err == nil {
			err = w.Write(t.Context(), &line, m)
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := w.Prepare(t.Context())
		if err == nil {
			err = s.Commit(t.Context(), []sink.Committable{{Data: data}})
		}
		if err != nil {
			t.Fatal(err)
		}
		found, _ := fs.Glob(os.DirFS(dir), "*/*")
		names = append(names, found...)
		os.RemoveAll(filepath.Join(dir, "day=2024-02-29"))
		if err := w.Write(t.Context(), &line, &model.Meta{Window: model.GlobalWindow}); err == nil || !strings.Contains(err.Error(), "use Time instead of Window") {
			t.Error("in the global window:", err)
		}
		w.Close()
	}
	if want := []string{"day=2024-02-29/sum-00000-of-00001", "day=2024-02-29/sum-00000-of-00002-part-00007"}; !slices.Equal(names, want) {
		t.Errorf("got %q, want %q", names, want)
	}
}

func TestErrorsInDirectories(t *testing.T) {
	for want, by := range map[string]folders.By[string]{
		"has 0 levels":                  nil,
		"exactly one of":                {{Name: "day"}},
		"level 2 of folders.By: set":    {{Key: identityFormat}, {Key: identityFormat, Time: "2006"}},
		"must begin with a letter":      {{Name: "../a", Key: identityFormat}},
		"use one level per directory":   {{Time: "2006/01/02"}},
		"has no date or time component": {{Time: "yyyy-mm-dd"}},
		"duplicate level name":          {{Name: "a", Key: identityFormat}, {Name: "A", Key: identityFormat}},
	} {
		if err := textio.SinkBy("out/x", by, identityFormat, textio.WriteOptions{}).(sink.Validator).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
