package s3_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/objectstore"
)

// failOnce opens p through a proxy that injects a fault into the next request after each call of arm.
func (p bucketDir) failOnce(t *testing.T, inject fault) (b objectstore.FileBucket, arm func()) {
	var armed atomic.Bool
	proxy := startFaultProxy(t, func(r *http.Request) fault {
		// The Google client fetches bucket metadata in the background.
		if !strings.HasSuffix(r.URL.Path, "/b/files") && armed.Swap(false) {
			return inject
		}
		return nil
	})
	opened, err := objectstore.Open(t.Context(), storeURL(proxy, p.dir))
	check(t, err)
	t.Cleanup(func() { opened.Close() })
	return opened.(objectstore.FileBucket), func() { armed.Store(true) }
}

func readAll(r io.ReadCloser, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer r.Close()
	content, err := io.ReadAll(r)
	return string(content), err
}

func TestEachOperationSurvivesATransientFault(t *testing.T) {
	content := lines(0, 50_000)
	for _, f := range transientFaults {
		t.Run(f.name, func(t *testing.T) {
			ctx, p := t.Context(), newBucketDir(t)
			p.put(t, "a", content)
			p.put(t, "deleted", content)
			b, arm := p.failOnce(t, f.inject)
			want := func(operation string, ok bool, err error) {
				t.Helper()
				if !ok || err != nil {
					t.Errorf("%s: correct result: %v, error: %v", operation, ok, err)
				}
				arm()
			}
			arm()
			want("Put", true, b.Put(ctx, "put", strings.NewReader(content)))
			want("Copy", true, b.Copy(ctx, "copied", objectstore.Object{Name: "a", Size: int64(len(content))}))
			want("Delete", true, b.Delete(ctx, "deleted"))
			got, err := readAll(b.Open(ctx, "a"))
			want("Open", got == content, err)
			got, err = readAll(b.OpenRange(ctx, "a", 1000, 100_000))
			want("OpenRange", got == content[1000:101_000], err)
			_, there, err := b.Stat(ctx, "a")
			want("Stat", there, err)
			var names []string
			for o, err := range b.List(ctx, "") {
				check(t, err)
				got, err := readAll(p.Open(ctx, o.Name))
				if names = append(names, o.Name); got != content || err != nil {
					t.Errorf("%s has %d of %d bytes: %v", o.Name, len(got), len(content), err)
				}
			}
			want("List", slices.Equal(names, []string{"a", "copied", "put"}), nil)
		})
	}
}

func TestAFailedUploadLeavesNoObject(t *testing.T) {
	p, unreadable := newBucketDir(t), errors.New("unreadable")
	for _, size := range []int{100, 20 << 20} { // a single-request upload and a multipart upload
		partial := io.MultiReader(strings.NewReader(strings.Repeat("x", size)), iotest.ErrReader(unreadable))
		if err := p.Put(t.Context(), "a", partial); !errors.Is(err, unreadable) {
			t.Errorf("after %d bytes: %v", size, err)
		}
	}
	b, arm := p.failOnce(t, respond(http.StatusForbidden, "AccessDenied"))
	if arm(); b.Put(t.Context(), "a", strings.NewReader("x")) == nil {
		t.Error("a denied upload succeeded")
	}
	if lines, _ := p.read(t); lines != nil {
		t.Error("the object exists")
	}
}

// Fencing relies on only one concurrent Create succeeding.
func TestOnlyOneConcurrentCreateSucceeds(t *testing.T) {
	p := newBucketDir(t)
	for round := range 5 {
		name, created := fmt.Sprint("claims/", round), make(chan string, 8)
		var creators sync.WaitGroup
		for i := range cap(created) {
			creators.Go(func() {
				if err := p.Create(t.Context(), name, fmt.Append(nil, i)); err == nil {
					created <- fmt.Sprint(i)
				} else if !errors.Is(err, fs.ErrExist) {
					t.Error(err)
				}
			})
		}
		creators.Wait()
		got, err := readAll(p.Open(t.Context(), name))
		if n := len(created); err != nil || n != 1 || got != <-created {
			t.Fatalf("%d callers created %s, which contains %q: %v", n, name, got, err)
		}
	}
}

func TestAnOutageFailsTheJobWithARemedy(t *testing.T) {
	p := newBucketDir(t)
	proxy := startFaultProxy(t, func(*http.Request) fault { return throttle })
	_, err := collect(t, textio.Source(storeURL(proxy, p.dir+"/*"), textio.Options{}))
	wantAdvice(t, err, "throttling requests or is unavailable")
}
