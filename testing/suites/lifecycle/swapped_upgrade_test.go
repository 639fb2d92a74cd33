package lifecycle_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func firstDigit(w string) string { return w[1:2] }
func lastDigit(w string) string  { return w[len(w)-1:] }

// A wordKeyTransform maps each word to the key by which it is counted.
type wordKeyTransform func(words model.PCollection[string]) model.PCollection[string]

func mapToKey(key func(string) string) wordKeyTransform {
	return func(words model.PCollection[string]) model.PCollection[string] { return transforms.Map(words, key) }
}

// unnamedCountsVersion returns a pipeline version with one unnamed Count transform per wordKeyTransform.
func unnamedCountsVersion(ways ...wordKeyTransform) version {
	return version{"", 2, func(folder string, words model.PCollection[string]) {
		var all []model.PCollection[model.KV[string, int64]]
		for _, key := range ways {
			hours := transforms.Window(key(words), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
			all = append(all, transforms.Count(hours))
		}
		put(folder, transforms.Flatten(all...))
	}}
}

// swappedLiteralKeyings returns the keyings of two program versions; the second has them in swapped order. Each function literal is
// written twice, because real versions are compiled separately.
func swappedLiteralKeyings() (before, after []wordKeyTransform) {
	before = []wordKeyTransform{mapToKey(func(w string) string { return w[:2] }), mapToKey(func(w string) string { return w[1:] })}
	after = []wordKeyTransform{mapToKey(func(w string) string { return w[1:] }), mapToKey(func(w string) string { return w[:2] })}
	return before, after
}

func partitionKeying(i int) wordKeyTransform {
	return func(words model.PCollection[string]) model.PCollection[string] {
		return transforms.Partition(words, 2, func(w string) int { return len(w) % 2 })[i]
	}
}

// Swapping two unnamed transforms also swaps their generated names. Neither may resume from the other's state.
func TestTransformsWithoutNamesThatChangePlacesAreRejected(t *testing.T) {
	before, after := swappedLiteralKeyings()
	first, last := mapToKey(firstDigit), mapToKey(lastDigit)
	trimmed := func(words model.PCollection[string]) model.PCollection[string] {
		return last(transforms.Map(words, strings.TrimSpace))
	}
	for name, c := range map[string]struct {
		before, after []wordKeyTransform
		refused       bool
	}{
		"functions":                       {[]wordKeyTransform{first, last}, []wordKeyTransform{last, first}, true},
		"function literals":               {before, after, true},
		"outputs of a transform":          {[]wordKeyTransform{partitionKeying(0), partitionKeying(1)}, []wordKeyTransform{partitionKeying(1), partitionKeying(0)}, true},
		"functions, with another change":  {[]wordKeyTransform{first, last}, []wordKeyTransform{trimmed, first}, true},
		"first removed, another appended": {[]wordKeyTransform{first, last}, []wordKeyTransform{last, mapToKey(strings.ToUpper)}, true},
		"unchanged":                       {[]wordKeyTransform{first, last}, []wordKeyTransform{first, last}, false},
		"a change without a swap":         {[]wordKeyTransform{first, last}, []wordKeyTransform{first, trimmed}, false},
	} {
		t.Run(name, func(t *testing.T) {
			folder := fixture(t, 5000)
			if err := unnamedCountsVersion(c.before...).run(t, folder, checkpointingOptions(folder), 2000); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			err := unnamedCountsVersion(c.after...).run(t, folder, checkpointingOptions(folder), -1)
			if !c.refused && err != nil {
				t.Fatal(err)
			}
			if c.refused && (err == nil || !strings.Contains(err.Error(), "belongs to another unnamed transform of this kind") || !strings.Contains(err.Error(), `model.FormerName("Count#2")`)) {
				t.Fatalf("got %v", err)
			}
		})
	}
}

// Checkpoints written by older releases contain no lineage information. A job can still resume from them.
func TestStateWithoutLineageIsKept(t *testing.T) {
	folder := fixture(t, 5000)
	first, last := mapToKey(firstDigit), mapToKey(lastDigit)
	if err := unnamedCountsVersion(first, last).run(t, folder, checkpointingOptions(folder), 2000); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	stripLineageFromManifests(t, filepath.Join(folder, "state"))
	if err := unnamedCountsVersion(last, first).run(t, folder, checkpointingOptions(folder), -1); err != nil {
		t.Fatal(err)
	}
}

// stripLineageFromManifests rewrites the manifests in a state directory without the fields that older releases did not write, and
// recomputes their checksums.
func stripLineageFromManifests(t *testing.T, dir string) {
	t.Helper()
	added := regexp.MustCompile(`(?s),\n      "(marks|inputs)": \[.*?\n      \]`)
	n := 0
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Base(path) != "manifest.json" {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		body, _, _ := strings.Cut(string(b), ",\n  \"sha256\": ")
		old := added.ReplaceAllString(body, "")
		n += len(body) - len(old)
		return os.WriteFile(path, fmt.Appendf(nil, "%s,\n  \"sha256\": \"%x\"\n}\n", old, sha256.Sum256([]byte(old))), 0o666)
	})
	if err != nil || n == 0 {
		t.Fatalf("%d bytes were removed, %v", n, err)
	}
}

// A discardingUpsertSink is an upsert sink that discards its input.
type discardingUpsertSink struct{}

func (discardingUpsertSink) Changelog() (sink.Changelog, string) { return sink.Upserts, "" }

func (discardingUpsertSink) AppendKey(dst []byte, kv *model.KV[string, string]) []byte {
	return append(dst, kv.Key...)
}

func (discardingUpsertSink) Open(context.Context, sink.Shard) (sink.Writer[model.KV[string, string]], error) {
	return discardingUpsertSink{}, nil
}

func (discardingUpsertSink) Write(context.Context, *model.KV[string, string], *model.Meta) error {
	return nil
}

func (discardingUpsertSink) Prepare(context.Context) ([]byte, error) { return nil, nil }

func (discardingUpsertSink) Commit(context.Context, []sink.Committable) error { return nil }

func (discardingUpsertSink) Abort(context.Context, []sink.Committable) error { return nil }

func (discardingUpsertSink) Close() error { return nil }

// A Write of a rekeyed table keeps the table's rows in its state. Two unnamed Writes must not resume from each other's
// state.
func TestWritesWithoutNamesThatChangePlacesAreRejected(t *testing.T) {
	type row = model.KV[string, string]
	byFirst := func(r row) row { return model.KVOf(firstDigit(r.Key), r.Key) }
	byLast := func(r row) row { return model.KVOf(lastDigit(r.Key), r.Key) }
	writing := func(keys ...func(row) row) version {
		return version{"", 2, func(folder string, words model.PCollection[string]) {
			put(folder, transforms.Count(hourly(words), model.Name("count")))
			table := transforms.Table(transforms.KeyBy(words, func(w string) string { return w }))
			for _, key := range keys {
				transforms.Write(transforms.Map(table, key), discardingUpsertSink{})
			}
		}}
	}
	folder := fixture(t, 5000)
	if err := writing(byFirst, byLast).run(t, folder, checkpointingOptions(folder), 2000); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	err := writing(byLast, byFirst).run(t, folder, checkpointingOptions(folder), -1)
	if err == nil || !strings.Contains(err.Error(), `model.FormerName("Write#3")`) {
		t.Fatalf("got %v", err)
	}
}
