package promises

import (
	"encoding/json"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/objectstore"
	_ "github.com/millrace/millrace/objectstore/blobs"
)

// TestEverySampleCanBeInspected reads every checkpoint of every sample the way the "millrace state" command does.
func TestEverySampleCanBeInspected(t *testing.T) {
	archives, _ := filepath.Glob(filepath.Join("testdata", "*", "*.tar.zst"))
	if len(archives) < len(samples) {
		t.Fatalf("found only %d archives", len(archives))
	}
	for _, archive := range archives {
		t.Run(archive, func(t *testing.T) {
			p := place{T: t, dir: t.TempDir()}
			p.must(unpack(archive, p.dir))
			if _, err := os.Stat(p.path("cluster.json")); err == nil {
				t.Skip("the Kafka runner keeps its state in topics, not in checkpoints")
			}
			if _, err := os.Stat(p.path("shipped")); err == nil {
				p.download()
			}
			checkpoints, _ := filepath.Glob(p.path("state/checkpoints/0*"))
			records := 0
			dirs, _ := filepath.Glob(p.path("*/state/MILLRACE")) // a sample may have several jobs
			for _, marker := range dirs {
				records += p.inspect(filepath.Dir(marker))
			}
			if dirs == nil {
				records = p.inspect(p.path("state"))
			}
			for _, path := range checkpoints {
				if !strings.Contains(filepath.Base(path), ".") { // a name with a dot marks an incomplete checkpoint
					p.inspect(path)
				}
			}
			if stateless := strings.HasPrefix(filepath.Base(archive), "sql."); records == 0 && !stateless {
				t.Error("the sample has no state")
			}
		})
	}
}

// download copies the newest uploaded checkpoint to the state directory, as "millrace copy" does.
func (p place) download() {
	bucket, err := objectstore.Open(p.Context(), p.shippedURL())
	p.must(err)
	defer bucket.Close()
	found, err := remote.FindCheckpoint(p.Context(), bucket, p.shippedURL(), "", backend.DefaultKeyGroups, map[string]error{}, slog.Default())
	p.must(err)
	p.must(found.CopyTo(p.Context(), vfs.Default, p.path("state"), nil))
}

// inspect checks that the export, the lookup of each key and the summary agree. It returns the number of records.
func (p place) inspect(path string) (total int) {
	c, err := inspect.Open(path)
	p.must(err)
	defer c.Close()
	for _, s := range c.States {
		exported, looked, records := map[string][]string{}, map[string][]string{}, 0
		into := func(byKey map[string][]string) func(*inspect.Record) error {
			return func(r *inspect.Record) error {
				text, err := json.Marshal(r)
				byKey[string(r.Key)] = append(byKey[string(r.Key)], string(text))
				return err
			}
		}
		p.must(s.Export(into(exported)))
		for key, list := range exported {
			if records += len(list); s.Keyed() {
				p.must(s.Get([]byte(key), into(looked)))
			}
		}
		if s.Keyed() && !maps.EqualFunc(exported, looked, slices.Equal) {
			p.Errorf("%s/%s: the lookups differ from the export", s.Transform.Name, s.Name)
		}
		entries := records
		if s.Layout == backend.ByKey {
			entries = len(exported)
		}
		sum, err := s.Summarize()
		if p.must(err); sum.Entries != int64(entries) {
			p.Errorf("%s/%s: the summary has %d entries, and the export %d", s.Transform.Name, s.Name, sum.Entries, entries)
		}
		total += records
	}
	return total
}
