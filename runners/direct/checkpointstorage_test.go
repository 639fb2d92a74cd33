package direct_test

import (
	"context"
	"errors"
	"io"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// uploadingRunner returns a runner that uploads checkpoints to url. It has its own file system, to simulate a separate
// machine.
func uploadingRunner(url string) direct.Runner {
	c := direct.Checkpoints{Dir: "/state", Every: 2 * time.Millisecond, Storage: url}
	return direct.Runner{Parallelism: 2, Logger: silentLogger, Checkpoints: c.On(vfs.NewMem()).ShippingEvery(time.Millisecond)}
}

func tempDirURL(t *testing.T) string {
	return "file://" + filepath.ToSlash(t.TempDir()) + "/shipped"
}

// commitCountingSink returns a book and a counter of its Commit calls.
func commitCountingSink() (*book, *atomic.Int64) {
	var commits atomic.Int64
	b := &book{}
	b.onCommit = func() error { commits.Add(1); return nil }
	return b, &commits
}

// wantOnce checks only committed output, because the prepared output of a lost machine is lost.
func wantOnce(t *testing.T, b *book, n int) {
	t.Helper()
	clear(b.open)
	b.want(t, n)
}

var errLost = errors.New("the machine is gone")

// Sinks commit only the output of uploaded checkpoints, so another machine can always resume, and each number is
// committed exactly once.
func TestMachineLossIsExactlyOnce(t *testing.T) {
	url, numbers := tempDirURL(t), 400
	b, commits := commitCountingSink()
	restore := ""
	for life := range int64(4) {
		c := &counter{n: numbers, pause: 100 * time.Microsecond}
		if life < 3 {
			from, first := commits.Load(), -1
			// The source waits for a commit after every 25 numbers, so the input does not end before the machine is lost.
			c.waits = func(next int) bool {
				if first < 0 {
					first = next
				}
				return next-first >= 25*int(1+commits.Load()-from)
			}
			c.onRead = func(context.Context, int) error {
				if commits.Load() > from+2 {
					return errLost
				}
				return nil
			}
		}
		r := uploadingRunner(url)
		r.Checkpoints.Restore = restore
		report, err := r.Run(t.Context(), copyPipeline(c, nil, b))
		if life < 3 && err == nil || err != nil && !errors.Is(err, errLost) {
			t.Fatalf("job %d: %v", life, err)
		}
		if s := report.Checkpoints.Shipping; s.Checkpoint == 0 || s.To != url || s.Ended || !strings.Contains(report.String(), "uploaded") {
			t.Errorf("job %d: the report is %v", life, s)
		}
		restore = url
	}
	wantOnce(t, b, numbers)
}

// A machine is wrongly presumed lost. It is fenced, and does not restart. Together, both machines commit each number
// once.
func TestReplacedMachineIsFenced(t *testing.T) {
	url, numbers := tempDirURL(t), 400
	b, commits := commitCountingSink()
	c := &counter{n: numbers, pause: time.Millisecond}
	slow := make(chan struct{})
	c.onRead = func(ctx context.Context, next int) error {
		if next < numbers-1 {
			return nil
		}
		select { // keep this job from finishing until the second machine has taken over
		case <-slow:
		case <-ctx.Done():
		}
		return nil
	}
	first := uploadingRunner(url)
	first.Restart = restart.FixedDelay{Delay: time.Millisecond}
	ended := make(chan error, 1)
	go func() {
		_, err := first.Run(context.Background(), copyPipeline(c, nil, b))
		ended <- err
	}()
	for commits.Load() < 3 {
		select {
		case err := <-ended:
			t.Fatal(err)
		case <-time.After(100 * time.Microsecond):
		}
	}
	second := uploadingRunner(url)
	second.Checkpoints.Restore = url
	if _, err := second.Run(t.Context(), copyPipeline(&counter{n: numbers}, nil, b)); err != nil {
		t.Fatal(err)
	}
	close(slow)
	if err := <-ended; !errors.Is(err, remote.ErrFenced) || strings.Contains(err.Error(), "failed 2 times in") {
		t.Errorf("the first one ends with %v", err)
	}
	wantOnce(t, b, numbers)
}

// patchy is an object store that fails every second call.
type patchy struct{ calls atomic.Int64 }

func (*patchy) Schemes() []string { return []string{"patchy"} }
func (p *patchy) Open(_ context.Context, u *url.URL) (objectstore.Bucket, error) {
	return flakyBucket{objectstore.Folder(u.Path), &p.calls}, nil
}

type flakyBucket struct {
	objectstore.Bucket
	calls *atomic.Int64
}

func (b flakyBucket) Put(ctx context.Context, name string, r io.Reader) error {
	if b.calls.Add(1)%2 == 1 {
		return errors.New("no answer")
	}
	return b.Bucket.Put(ctx, name, r)
}

// Intermittent object store failures fail neither checkpoints nor the job. The final checkpoint is eventually uploaded.
func TestUploadFailureFailsNoCheckpoint(t *testing.T) {
	objectstore.Register(&patchy{})
	folder := filepath.ToSlash(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		b, _ := commitCountingSink()
		r := uploadingRunner("patchy://" + folder)
		r.Checkpoints.CommitBeforeUpload = true
		report, err := r.Run(t.Context(), copyPipeline(&counter{n: 200, pause: 100 * time.Microsecond}, nil, b))
		if err != nil {
			t.Fatal(err)
		}
		b.want(t, 200)
		s := report.Checkpoints.Shipping
		if report.Checkpoints.Failed > 0 || s.Failed == 0 || s.Checkpoint == 0 || s.Lag > 0 || s.InARow > 0 {
			t.Errorf("%d checkpoints failed; the upload report is %+v", report.Checkpoints.Failed, s)
		}
		// The uploaded checkpoint records that the pipeline has finished and its sinks have committed.
		again := uploadingRunner("file://" + folder)
		again.Checkpoints.Restore = "file://" + folder
		b.onCommit = func() error { return errors.New("committed again") }
		if _, err := again.Run(t.Context(), copyPipeline(&counter{n: 200}, nil, b)); err != nil {
			t.Error(err)
		}
	})
}

// outage is an object store that rejects writes while it is down.
type outage struct{ down atomic.Bool }

func (*outage) Schemes() []string { return []string{"outage"} }
func (o *outage) Open(_ context.Context, u *url.URL) (objectstore.Bucket, error) {
	return outageBucket{objectstore.Folder(u.Path), &o.down}, nil
}

type outageBucket struct {
	objectstore.Bucket
	down *atomic.Bool
}

func (b outageBucket) Put(ctx context.Context, name string, r io.Reader) error {
	if b.down.Load() {
		return errors.New("no answer")
	}
	return b.Bucket.Put(ctx, name, r)
}

// While the object store is down, a savepoint that awaits upload is deleted. Newer checkpoints are still uploaded.
func TestMissingSavepointDoesNotStopUploads(t *testing.T) {
	store := &outage{}
	objectstore.Register(store)
	folder := filepath.ToSlash(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		store.down.Store(true)
		fs, log := vfs.NewMem(), newCapturingLogger()
		r := checkpointingRunner(fs)
		r.Logger, r.Checkpoints.Storage = log.Logger, "outage://"+folder
		r.Checkpoints.CommitBeforeUpload = true
		job := r.Start(t.Context(), copyPipeline(&counter{n: 200, pause: 100 * time.Millisecond}, nil, &book{}))
		time.Sleep(2500 * time.Millisecond) // instant under synctest's fake clock
		path, err := job.Checkpoint(t.Context(), "v1")
		if err != nil {
			t.Fatal(err)
		}
		if err := fs.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
		store.down.Store(false)
		report, err := job.Wait()
		if err != nil {
			t.Fatal(err)
		}
		if s := report.Checkpoints.Shipping; s.Checkpoint == 0 || s.Lag > 0 || s.InARow > 0 || log.count("skipping it and uploading newer ones") == 0 {
			t.Errorf("the upload report is %+v; log:\n%s", s, log.lines.String())
		}
	})
}

func TestRejectedUpload(t *testing.T) {
	url := tempDirURL(t)
	b, _ := commitCountingSink()
	if _, err := uploadingRunner(url).Run(t.Context(), copyPipeline(&counter{n: 10}, nil, b)); err != nil {
		t.Fatal(err)
	}
	run := func(change func(*direct.Checkpoints)) error {
		r := uploadingRunner(url)
		change(&r.Checkpoints)
		_, err := r.Run(t.Context(), copyPipeline(&counter{n: 10}, nil, &book{}))
		return err
	}
	for _, tt := range []struct {
		says   string
		change func(*direct.Checkpoints)
	}{
		{"the prefix holds the checkpoints of another state directory", func(*direct.Checkpoints) {}},
		{"needs a state directory", func(c *direct.Checkpoints) { c.Dir = "" }},
		{"no driver for this URL scheme", func(c *direct.Checkpoints) { c.Storage = "s3://bucket" }},
		{"no driver for this URL scheme", func(c *direct.Checkpoints) { c.Restore = "s3://bucket" }},
		{"no checkpoints found: the prefix is empty", func(c *direct.Checkpoints) { c.Restore = tempDirURL(t) }},
		{"there is no checkpoint v2", func(c *direct.Checkpoints) { c.Restore = url + "#v2" }},
	} {
		if err := run(tt.change); err == nil || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("the job ends with %v, want %q", err, tt.says)
		}
	}
	// An incompatible pipeline does not take over, so the old owner may still upload.
	files, err := filepath.Glob(strings.TrimPrefix(url, "file://") + "/claims/*")
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	var p model.Pipeline
	transforms.Write(transforms.Read(&p, &counter{n: 10}, model.Name("Another")), &book{}, model.Name("Book"))
	r := uploadingRunner(url)
	r.Checkpoints.Restore = url
	if _, err := r.Run(t.Context(), &p); err == nil || !strings.Contains(err.Error(), "matches no transform name in this pipeline") {
		t.Errorf("another pipeline: %v", err)
	}
	if after, err := filepath.Glob(strings.TrimPrefix(url, "file://") + "/claims/*"); err != nil || !slices.Equal(after, files) {
		t.Errorf("the claims were %v, and are %v (%v)", files, after, err)
	}
}

// Output disappears before it is committed. A machine that takes over does not treat it as committed either.
func TestLostOutputStaysLostOnAnotherMachine(t *testing.T) {
	for _, commitShipped := range []bool{true, false} {
		url, out, restore := tempDirURL(t), &book{}, ""
		out.onCommit = func() error { return &sink.MissingOutputError{Things: []string{"part 7"}} }
		for range 2 {
			r := uploadingRunner(url)
			r.Checkpoints.Restore, r.Checkpoints.CommitBeforeUpload = restore, !commitShipped
			_, err := r.Run(t.Context(), copyPipeline(&counter{n: 100}, nil, out))
			if err == nil || !strings.Contains(err.Error(), "removed before it was committed") {
				t.Errorf("restored from %q, the job returned %v", restore, err)
			}
			restore = url
		}
	}
}
