package s3_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// lines returns the numbers in [from, to), one per line.
func lines(from, to int) string {
	var b strings.Builder
	for n := from; n < to; n++ {
		fmt.Fprintln(&b, n)
	}
	return b.String()
}

func (p bucketDir) put(t testing.TB, name, content string) {
	t.Helper()
	if strings.HasSuffix(name, ".gz") {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		fmt.Fprint(z, content)
		check(t, z.Close())
		content = b.String()
	}
	check(t, p.Put(t.Context(), name, strings.NewReader(content)))
}

func collect[T any](t testing.TB, src source.Source[T]) ([]T, error) {
	var p model.Pipeline
	return direct.Collect(t.Context(), transforms.Read(&p, src))
}

func TestAPatternFindsObjectsAsItFindsFiles(t *testing.T) {
	p := newBucketDir(t)
	p.put(t, "in/a.txt", lines(0, 10))
	p.put(t, "in/2024/b c+d%20.txt.gz", lines(10, 100_000))
	p.put(t, "in/2024/02/large.txt", lines(100_000, 3_000_000))
	p.put(t, "in/empty.txt", "")
	for _, other := range []string{"in/.hidden.txt", "in/.tmp/c.txt", "in/c.csv", "inner/d.txt"} {
		p.put(t, other, "no\n")
	}
	var requests atomic.Int64
	counted := startFaultProxy(t, func(*http.Request) fault { requests.Add(1); return nil })
	got, err := collect(t, textio.Source(storeURL(counted, p.dir+"/in/**/*.tx?*"), textio.Options{}))
	if check(t, err); !slices.Equal(parsed(t, got), upTo(3_000_000)) {
		t.Errorf("got %d lines, want each of 3000000 once", len(got))
	}
	if t.Logf("23 MB in four objects took %d requests", requests.Load()); requests.Load() > 400 {
		t.Error("too many requests, want at most 400")
	}
}

func TestABadRowInABucketHasItsLine(t *testing.T) {
	p := newBucketDir(t)
	p.put(t, "a.csv", "n\n"+lines(0, 400_000)+"x\n")
	type row struct {
		N int `csv:"n"`
	}
	_, err := collect(t, csvio.Source(storeURL(address, p.dir+"/a.csv"), csvio.Options[row]{SingleLineRecords: true}))
	wantAdvice(t, err, tested.scheme+"://"+p.dir+"/a.csv:400002")
}

func TestErrorsOfReadingGiveARemedy(t *testing.T) {
	p := newBucketDir(t)
	p.put(t, "in/a", lines(0, 1_000_000))
	var downloads atomic.Int64
	disconnect := func(r *http.Request) fault {
		if isDownload(r) && downloads.Add(1) >= 3 {
			return loseRequest
		}
		return nil
	}
	// Only SeaweedFS has users with limited permissions, so the proxy imitates the denial.
	deny := func(r *http.Request) fault {
		if isDownload(r) {
			return respond(http.StatusForbidden, "AccessDenied")
		}
		return nil
	}
	for _, tt := range []struct {
		name, s3User    string
		faults          func(*http.Request) fault
		pattern, advice string
	}{
		{"no read permission", "stranger", nil, p.dir + "/in/*", "check the permissions"},
		{"an unknown user", "nobody", nil, p.dir + "/in/*", "check the credentials"},
		{"a denied download", "", deny, p.dir + "/in/*", "check the permissions"},
		{"no such bucket", "", nil, "misspelt/*", "check that the bucket exists"},
		{"no such object", "", nil, p.dir + "/out/*", "no file matches"},
		{"a directory", "", nil, p.dir + "/in", "use " + tested.scheme + "://" + p.dir + "/in/*"},
		{"a lost connection", "", disconnect, p.dir + "/in/*", "check the network"},
	} {
		if tt.s3User != "" && tested.scheme != "s3" {
			continue
		}
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("AWS_ACCESS_KEY_ID", cmp.Or(tt.s3User, "reader"))
			address := address
			if tt.faults != nil {
				address = startFaultProxy(t, tt.faults)
			}
			_, err := collect(t, textio.Source(storeURL(address, tt.pattern), textio.Options{}))
			wantAdvice(t, err, tt.advice)
		})
	}
}

// The Azure driver escapes some characters in names, so the object is uploaded as another tool would.
func TestAnObjectThatTheAzureDriverCannotNameIsNotSkipped(t *testing.T) {
	p := newBucketDir(t)
	if tested.scheme != "azblob" {
		t.Skip("only for Azure")
	}
	b, err := blob.OpenBucket(t.Context(), storeURL(address, "files"))
	check(t, err)
	defer b.Close()
	var client *container.Client
	b.As(&client)
	_, err = client.NewBlockBlobClient(strings.TrimPrefix(p.dir, "files/")+"/hour=10%3A00/a").UploadBuffer(t.Context(), []byte("1\n"), nil)
	check(t, err)
	p.put(t, "b", "2\n")
	for _, opts := range []textio.Options{{}, {Follow: &files.Follow{}}} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		var pipeline model.Pipeline
		transforms.ForEach(textio.Read(&pipeline, storeURL(address, p.dir+"/**/*"), opts), func(string) {})
		wantAdvice(t, direct.Run(ctx, &pipeline), "rename the object")
		cancel()
	}
}

func TestListingsHaveSeveralPages(t *testing.T) {
	p := newBucketDir(t)
	var want, listed, found []string
	for i := range 2100 {
		want = append(want, fmt.Sprintf("%d/%04d", i/700, i))
		p.put(t, want[i], "x")
	}
	var requests atomic.Int64
	b, err := objectstore.Open(t.Context(), storeURL(startFaultProxy(t, func(*http.Request) fault {
		if requests.Add(1)%3 == 2 {
			return truncateResponse
		}
		return nil
	}), p.dir))
	check(t, err)
	defer b.Close()
	for o, err := range b.List(t.Context(), "") {
		check(t, err)
		listed = append(listed, o.Name)
	}
	for f, err := range b.(objectstore.FileBucket).Files(t.Context(), "") {
		check(t, err)
		found = append(found, f.Name)
	}
	if !slices.Equal(listed, want) || !slices.Equal(found, want) || requests.Load() < 6 {
		t.Errorf("in %d requests, List returned %d and Files returned %d of %d objects", requests.Load(), len(listed), len(found), len(want))
	}
}

func TestObjectThatIsReplacedWhileItIsReadFailsTheJob(t *testing.T) {
	p := newBucketDir(t)
	p.put(t, "a", lines(1_000_000, 2_000_000))
	var pipeline model.Pipeline
	var others atomic.Int64
	transforms.ForEach(textio.Read(&pipeline, storeURL(address, p.dir+"/a"), textio.Options{MinSplitBytes: 1 << 30}), func(line string) {
		if line == "1000000" {
			p.put(t, "a", lines(2_000_000, 3_000_000))
		} else if line[0] != '1' {
			others.Add(1)
		}
	})
	if err := direct.Run(t.Context(), &pipeline); !errors.Is(err, source.ErrChanged) || others.Load() > 0 {
		t.Errorf("read %d lines of the replacement object, and the job returned %v", others.Load(), err)
	}
}

// copying starts a job that copies lines to a directory of the same bucket.
func (p bucketDir) copying(ctx context.Context, t *testing.T, state string, opts textio.Options) (done <-chan struct{}, err func() error) {
	var pipeline model.Pipeline
	in := textio.Read(&pipeline, storeURL(address, p.dir+"-in/*"), opts, model.Name("In"))
	textio.Write(in, storeURL(address, p.dir+"/out"), textio.WriteOptions{}, model.Name("Out"))
	job, failed := millrace.Start(ctx, &pipeline, millrace.Options{StateDir: state, CheckpointEvery: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
	check(t, failed)
	return job.Done(), func() error { _, err := job.Wait(); return err }
}

// Jobs are canceled at arbitrary times without a final checkpoint. With more than a thousand objects, checkpoints store
// the object names in compacted form.
func TestEachLineOfManyObjectsComesOnceThroughCrashes(t *testing.T) {
	p, state := newBucketDir(t), t.TempDir()
	in := openBucketDir(t, p.dir+"-in")
	for i := range 1200 {
		in.put(t, fmt.Sprintf("%04d", i), lines(10*i, 10*i+10))
	}
	crashes := 0
	for lasts := 200 * time.Millisecond; ; lasts += lasts / 2 {
		ctx, crash := context.WithTimeout(t.Context(), lasts)
		_, wait := p.copying(ctx, t, state, textio.Options{})
		err := wait()
		if crash(); !errors.Is(err, context.DeadlineExceeded) {
			check(t, err)
			break
		}
		crashes++
	}
	got, _ := p.read(t)
	if t.Logf("%d crashes", crashes); !slices.Equal(parsed(t, got), upTo(12_000)) {
		t.Errorf("got %d lines, want each of 12000 once", len(got))
	}
}

func TestABucketThatFillsUpIsFollowedThroughCrashes(t *testing.T) {
	p, state := newBucketDir(t), t.TempDir()
	in, opts := openBucketDir(t, p.dir+"-in"), textio.Options{Follow: &files.Follow{Every: 50 * time.Millisecond, Settle: time.Hour}}
	const rounds = 12
	for i := range rounds {
		ctx, crash := context.WithTimeout(t.Context(), time.Duration(100+50*i)*time.Millisecond)
		done, _ := p.copying(ctx, t, state, opts)
		in.put(t, fmt.Sprint(i, "-a"), strings.TrimSpace(lines(2000*i, 2000*i+900))) // no trailing newline
		in.put(t, fmt.Sprint(i, "-b.gz"), lines(2000*i+900, 2000*i+1900))
		in.put(t, fmt.Sprint(i, "-c"), lines(2000*i+1900, 2000*i+1950))
		time.Sleep(100 * time.Millisecond)
		in.put(t, fmt.Sprint(i, "-c"), lines(2000*i+1900, 2000*i+2000)) // it grows
		<-done
		crash()
	}
	ctx, end := context.WithTimeout(t.Context(), 5*time.Minute) // shorter than Follow.Settle, which must not apply to objects
	done, wait := p.copying(ctx, t, state, opts)
	var got []string
	for running := true; running && len(got) < 2000*rounds; got, _ = p.read(t) {
		select {
		case <-done:
			running = false
		case <-time.After(300 * time.Millisecond):
		}
	}
	end()
	if err := wait(); !slices.Equal(parsed(t, got), upTo(2000*rounds)) {
		t.Errorf("got %d lines, want each of %d once: %v", len(got), 2000*rounds, err)
	}
}
