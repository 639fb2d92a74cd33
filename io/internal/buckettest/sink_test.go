// Package buckettest tests packages filesink, filesource and remote on in-memory buckets. It is separate because the buckets
// import cloud SDKs, and go mod tidy downloads the test dependencies of every package that a user imports.
package buckettest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/objectstore"
	_ "github.com/millrace/millrace/objectstore/blobs"
	"github.com/millrace/millrace/testing/sinktest"
)

// lines returns a sink of lines, optionally with a directory for the first word of each.
func lines(path string, o filesink.Options, byKey bool) *filesink.Sink[string] {
	s := filesink.New(&filesink.Files{Name: "lines", Path: path, Options: o}, func() filesink.Encoder[string] {
		return func(dst []byte, v *string) ([]byte, error) { return append(append(dst, *v...), '\n'), nil }
	})
	if !byKey {
		return s
	}
	return s.By(folders.By[string]{{Name: "k", Key: func(line string) string { key, _, _ := strings.Cut(line, " "); return key }}})
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func opened(t *testing.T, s *filesink.Sink[string]) sink.Writer[string] {
	t.Helper()
	w, err := s.Open(t.Context(), sink.Shard{Of: 1, Owner: "0123456789abcdef"})
	check(t, err)
	t.Cleanup(func() { w.Close() })
	return w
}

// writeRoundRobin writes one row per key in each round.
func writeRoundRobin(t *testing.T, w sink.Writer[string], keys, rounds int) {
	t.Helper()
	for i := range keys * rounds {
		line := fmt.Sprint(i%keys, " ", i/keys)
		check(t, w.Write(t.Context(), &line, &model.Meta{}))
	}
}

func prepare(t *testing.T, w sink.Writer[string]) []sink.Committable {
	t.Helper()
	data, err := w.Prepare(t.Context())
	check(t, err)
	return []sink.Committable{{Data: data}}
}

// newMemoryBucket returns a new bucket, and its URL.
func newMemoryBucket(t testing.TB) (objectstore.FileBucket, string) {
	u := "mem://" + rand.Text()
	b, err := objectstore.Open(t.Context(), u)
	check(t, err)
	return b.(objectstore.FileBucket), u
}

func objects(t testing.TB, b objectstore.Bucket) map[string]string {
	all := map[string]string{}
	for o, err := range b.List(t.Context(), "") {
		check(t, err)
		r, err := b.Open(t.Context(), o.Name)
		check(t, err)
		content, err := io.ReadAll(r)
		check(t, errors.Join(err, r.Close()))
		all[o.Name] = string(content)
	}
	return all
}

func TestABucketHasEachLineOnce(t *testing.T) {
	places := 8
	if thorough.Quick() {
		places = 2
	}
	var all []string
	for i := range 200 {
		all = append(all, fmt.Sprint("../", i, " x"))
	}
	for _, byKey := range []bool{false, true} {
		for _, o := range []filesink.Options{{}, {Shards: 1, MaxFileBytes: 100}} {
			sinktest.Check(t, all, func(t testing.TB) sinktest.Place[string] {
				b, u := newMemoryBucket(t)
				return sinktest.Place[string]{
					Sink: func() sink.Sink[string] { return lines(u+"/a/out", o, byKey) },
					Read: func() (found []string, _ error) {
						for name, content := range objects(t, b) {
							for line := range strings.Lines(content) {
								if path.Base(name)[0] != '.' {
									found = append(found, strings.TrimSuffix(line, "\n"))
								}
							}
						}
						return found, nil
					},
				}
			}, sinktest.Zombies(), sinktest.Places(places))
		}
	}
}

// shaky is an in-memory object store that fails on demand. It is its own driver.
type shaky struct {
	objectstore.FileBucket
	scheme           string
	noDelete, noStat atomic.Bool
	copies           atomic.Int32
}

func (s *shaky) Schemes() []string { return []string{s.scheme} }

type shakyDriver struct{ *shaky }

func (d shakyDriver) Open(context.Context, *url.URL) (objectstore.Bucket, error) { return d.shaky, nil }

func (s *shaky) Delete(ctx context.Context, name string) error {
	if s.noDelete.Load() {
		return io.ErrUnexpectedEOF
	}
	return s.FileBucket.Delete(ctx, name)
}

func (s *shaky) Stat(ctx context.Context, name string) (objectstore.File, bool, error) {
	if s.noStat.Load() {
		return objectstore.File{}, false, fmt.Errorf("reading the credentials: %w", fs.ErrNotExist)
	}
	return s.FileBucket.Stat(ctx, name)
}

func (s *shaky) Copy(ctx context.Context, to string, from objectstore.Object) error {
	s.copies.Add(1)
	return s.FileBucket.Copy(ctx, to, from)
}

func TestInterruptedCommitInABucket(t *testing.T) {
	b, _ := newMemoryBucket(t)
	store := &shaky{FileBucket: b, scheme: "shaky" + strings.ToLower(rand.Text())}
	objectstore.Register(shakyDriver{store})
	s := lines(store.scheme+"://b/out", filesink.Options{Shards: 1}, false)
	w := opened(t, s)
	writeRoundRobin(t, w, 1, 1)
	prepared := prepare(t, w)
	fails := func(want string, gone bool) {
		t.Helper()
		if err := s.Commit(t.Context(), prepared); err == nil || !strings.Contains(err.Error(), want) || errors.As(err, new(*sink.MissingOutputError)) != gone {
			t.Fatalf("got %v, want %s", err, want)
		}
	}

	store.noStat.Store(true)
	fails("reading the credentials", false)
	store.noStat.Store(false)

	check(t, b.Put(t.Context(), "out", strings.NewReader("1 1\n")))
	fails("was created after the job started", false)
	check(t, b.Delete(t.Context(), "out"))

	store.noDelete.Store(true)
	fails("check the network", false)
	store.noDelete.Store(false)
	check(t, s.Commit(t.Context(), prepared))
	check(t, s.Commit(t.Context(), prepared))
	if got := fmt.Sprint(objects(t, b)); got != "map[out:0 0\n]" || store.copies.Load() != 1 {
		t.Errorf("after %d copies, the bucket has %q", store.copies.Load(), got)
	}

	check(t, b.Delete(t.Context(), "out")) // simulates a consumer that deletes the output
	fails("prepared, and not found now", true)
}

func TestOverwritingAndSweepingABucket(t *testing.T) {
	b, u := newMemoryBucket(t)
	for _, keys := range []int{3, 1} {
		s := lines(u+"/out", filesink.Options{Shards: 1, Overwrite: true}, true)
		w := opened(t, s)
		writeRoundRobin(t, w, keys, keys)
		check(t, s.Commit(t.Context(), prepare(t, w)))
		writeRoundRobin(t, w, 2, 1)
		prepare(t, w) // simulates a crash before the commit
		if n, err := s.Sweep(t.Context(), "0123456789abcdef"); n != 2 || err != nil {
			t.Errorf("%d files were swept: %v", n, err)
		}
	}
	if got := fmt.Sprint(objects(t, b)); got != "map[k=0/out:0 0\n]" {
		t.Errorf("the bucket has %q", got)
	}
}

func TestPathsInBuckets(t *testing.T) {
	if got := lines("mem://b/a/out?region=x&prefix=p/", filesink.Options{Suffix: ".gz"}, true).Describe(); got != "mem://b/a/out-*.gz?prefix=p/, gzip, in folders k=<key>/" {
		t.Error(got)
	}
	for path, want := range map[string]string{
		"mem://b": "no file name", "mem://b/a/?region=x": "no file name", "mem://b/a/../x": "remove it", "mem:///x": "has no bucket name",
		"mem://b/.x": "begins with a dot", "mem://b/\xff": "must be UTF-8", "s3://b/x": "gocloud.dev/blob/s3blob",
	} {
		if err := lines(path, filesink.Options{}, false).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", path, err, want)
		}
	}
}
